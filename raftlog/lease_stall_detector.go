package raftlog

import "time"

// stallDetector decides whether the time until a probe counts for leases. It counts if both are true:
//
//   - A majority confirmed this node's leadership in this probe, in time. The caller checks this. Then renewals could
//     be confirmed, the process was not paused, the loop was not late, and Raft's main loop, which writes the log,
//     does not wait for its disk.
//   - The entries that were in the log at the last check have been applied. Then appends, which also renew leases, are
//     processed, so neither the disks of a majority nor the state machine hang.
//
// An append that was rejected because of overload does not stop the time for all leases. It only renews the lease of
// its own run (lessor.renewRejected). Otherwise a cluster with a long overload would never end a run.
type stallDetector struct {
	index  uint64    // the watched entry: the last index in the log at since
	since  time.Time // when the detector began to watch that entry
	streak int       // number of good probes in a row
}

// observe evaluates a probe. contact is the result of the caller's check. bound is how long entries may wait until they
// are applied. applied was read before last, the last index in the log.
func (s *stallDetector) observe(now time.Time, contact bool, bound time.Duration, applied, last uint64) bool {
	counts := contact
	switch {
	case applied >= s.index:
		// The watched entry is applied. Watch the present end of the log.
		s.index, s.since = last, now
	case now.Sub(s.since) > bound:
		// The watched entry has waited too long, so appends are stuck.
		counts = false
	}
	s.streak++
	if !counts {
		s.streak = 0
	}
	return counts
}

// stable reports whether verdicts can be proposed. After a stall, the first good probe is not enough, because renewals
// may still wait in the network.
func (s *stallDetector) stable() bool { return s.streak >= 2 }
