package raftlog

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/lease"
)

// lessor is the leader's loop that expires leases. Its core, a [lease.Lessor], makes the decisions, and has neither a clock nor
// I/O. The lessor tells the core how much time has passed and what was applied. It serves renewals (lease_lessor_renewal.go)
// and claims (claim.go), and proposes the core's verdicts (lease_lessor_verdicts.go).
//
// A verdict is a command that the leader proposes when a time is over, such as the expiry of a lease.
//
// At each tick, the lessor probes whether a majority still follows this leader. The time from one probe to the next counts
// against leases only if this node was able to receive renewals in it ([stallDetector]). So a host does not lose its lease
// because the cluster has stalled.
type lessor struct {
	leadership  *leadership
	splitBrain  *splitBrain
	raft        *raft.Raft
	quorumCheck *quorumCheck
	queue       *queue
	changes     *leaseChanges
	state       interface {
		Applied() uint64
		Leases() (views []event.LeaseView, unreadable []error)
		RunHead(ctx context.Context, id event.RunID) (event.Run, error)
		ClosingBytes(ctx context.Context, run event.RunID, status event.Status) (uint64, error)
	}
	abort   <-chan struct{} // closed when the closing node stops waiting for open work
	metrics *metrics
	logger  *slog.Logger

	tick time.Duration

	mu          sync.Mutex // guards the core and the fields that belong to it
	core        *lease.Lessor
	servedTerm  *leaderTerm // the leader term whose leases the core knows. nil: none
	last        time.Time   // the time up to which the core has counted
	verdictDone signal      // a verdict has got its result, or the leader term ended

	stalls  stallDetector  // only for the loop
	waiting sync.WaitGroup // for results of verdicts
	pending atomic.Int64   // verdicts without a result
}

// The limits of the lessor's tick. Between them, it is a twentieth of the shortest lease.
const (
	minTick = 5 * time.Millisecond
	maxTick = 50 * time.Millisecond
)

// lessorTick returns how often leases are checked if none is shorter than minLease.
func lessorTick(minLease time.Duration) time.Duration { return min(max(minLease/20, minTick), maxTick) }

// maxProbeGap is the longest time between two probes that counts against leases. A longer gap is a stall.
func (l *lessor) maxProbeGap() time.Duration { return 10 * l.tick }

// run serves one leader term after the other until ctx ends.
func (l *lessor) run(ctx context.Context) {
	defer l.waiting.Wait()
	for {
		changed := l.leadership.changed.C()
		if lt := l.leadership.leaderTerm.Load(); lt != nil {
			l.serve(ctx, lt)
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// serve decides about leases during one leader term.
func (l *lessor) serve(ctx context.Context, lt *leaderTerm) {
	l.begin(lt)
	defer l.end()
	timer := time.NewTimer(l.tick)
	defer timer.Stop()
	// timer gives the ticks. alarm fires at the next start time of a waiting run.
	alarm := time.NewTimer(0)
	defer alarm.Stop()
	for {
		changed := l.leadership.changed.C()
		if l.leadership.leaderTerm.Load() != lt {
			return
		}
		due := timer.C
		if l.checkIdle() {
			// An idle lessor does not tick: a nil channel is never ready.
			due = nil
		}
		l.startRuns(lt, alarm)
		select {
		case <-alarm.C:
		// The next turn of the loop starts the runs.
		case <-due:
			l.step(lt)
			timer.Reset(l.tick)
		case <-l.changes.wake:
			l.proposeUrgent(lt)
			// The lessor was idle, so its ticks begin again.
			if due == nil {
				timer.Reset(l.tick)
			}
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// begin gives every lease its full time. It starts to collect changes before it reads the state, so that none is
// missed. A change that the state already includes does no harm.
func (l *lessor) begin(lt *leaderTerm) {
	l.changes.start()
	views, unreadable := l.state.Leases()
	for _, err := range unreadable {
		l.metrics.unreadable.Inc()
		l.logger.Error("a run cannot be read, so its lease is not checked", "error", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.core.Restart(views)
	l.servedTerm, l.last = lt, time.Now()
	l.stalls = stallDetector{}
}

// end makes the core forget the leases of the leader term, and wakes those who wait for a verdict.
func (l *lessor) end() {
	l.changes.stop()
	l.mu.Lock()
	l.servedTerm = nil
	l.core.Restart(nil)
	l.mu.Unlock()
	l.verdictDone.Notify()
}

// checkIdle updates the core, and sets l.changes.idle if no time must be counted. It returns that flag. An idle lessor sends no
// probes until something changes.
func (l *lessor) checkIdle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes.idle.Store(true) // before the check, so that any later change wakes the loop through l.changes.wake
	l.updateCore()
	if !l.core.Idle() {
		l.changes.idle.Store(false)
	}
	return l.changes.idle.Load()
}

// wakeIfNeeded wakes an idle lessor if the core has got something to do. The caller has l.mu.
func (l *lessor) wakeIfNeeded() {
	if l.changes.idle.Load() && !l.core.Idle() {
		l.changes.wakeLessor()
	}
}

// updateCore tells the core how much time has passed since the last probe, and what was applied. The caller has l.mu. Time
// beyond maxProbeGap does not count, and neither does time in which the core is idle.
//
// No lease gets older here. The core uses the time from Passed only as the start of the leases that begin now. Leases get older
// when [lessor.step] calls Advance, after a probe.
func (l *lessor) updateCore() {
	if l.core.Idle() {
		l.last = time.Now()
	}
	l.core.Passed(min(time.Since(l.last), l.maxProbeGap()))
	l.core.Changed(l.changes.drain())
	// l.changes needs the agents' settings to see whether the end of a run frees a slot, and so must wake the lessor.
	l.changes.agents.Store(l.core.Agents())
}

// step is one tick. It probes, counts the time until now, and proposes the verdicts that are due.
func (l *lessor) step(lt *leaderTerm) {
	err := l.probe()
	l.mu.Lock()
	now := time.Now()
	elapsed := now.Sub(l.last)
	// The probe has succeeded in time, and in the same leader term.
	contact := err == nil && elapsed <= l.maxProbeGap() && l.leadership.leaderTerm.Load() == lt
	counts := l.stalls.observe(now, contact, l.maxProbeGap(), l.state.Applied(), l.raft.LastIndex())
	// Everything that was applied until here was applied before now. The core learns of it before the time advances,
	// so that no lease begins too early.
	l.updateCore()
	l.core.Advance(elapsed, counts)
	l.last = now
	l.mu.Unlock()
	if !counts {
		l.metrics.leaseStall.Add(elapsed.Seconds())
	}
	if l.stalls.stable() {
		l.propose(lt, l.core.Due)
	}
}

// proposeUrgent proposes the verdicts that wait for no time, and so need no probe: the cancels of runs without a holder.
func (l *lessor) proposeUrgent(lt *leaderTerm) {
	l.mu.Lock()
	l.updateCore()
	l.mu.Unlock()
	l.propose(lt, l.core.DueAnyway)
}

// probe asks a majority whether this node is still the leader. It fails if this node lost its network. It uses the thorough
// check, which also waits for Raft's main loop, and so returns late if the disk hangs. It also fails while this node rejects
// writes because a node of its bootstrap list belongs to another cluster ([splitBrain]).
func (l *lessor) probe() error {
	if err := l.splitBrain.err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), l.maxProbeGap())
	defer cancel()
	_, err := l.quorumCheck.thorough.await(ctx)
	return err
}

// renewRejected renews the leases of hosts whose appends this node rejected because of overload.
func (l *lessor) renewRejected(commands ...[]byte) {
	if l.leadership.leaderTerm.Load() == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.updateCore()
	for _, c := range commands {
		if run, epoch, ok := event.AppendTarget(c); ok {
			l.core.Heard(run, epoch)
		}
	}
}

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
// Only one entry is watched at a time: s.index, the end of the log at s.since.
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
