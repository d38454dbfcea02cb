package fsm

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/fsm/internal/rules"
	"github.com/runlog/runlog/fsm/internal/state"
)

// How Raft applies committed entries to the machine. The rules decide what an entry changes. This file locks the state
// for them, and afterwards wakes the readers and the flusher.
//
// Apply writes only to memory, into the active overlay: the changes that lie on top of the state in Badger. A cut freezes that
// overlay and begins a new one. The flusher, a goroutine of its own, then writes the frozen overlay to Badger.

var _ raft.BatchingFSM = (*Machine)(nil)

// ApplyBatch applies entries in order. Raft's FSM goroutine calls it. The result of a command entry is a []command.Result
// with one element for each command. It is nil if the entry was already applied before a restart, because nobody waits
// for it then. If an entry cannot be decoded, or stored state cannot be read, ApplyBatch panics with index and term. If
// a node skipped the entry, its state would differ from that of the other nodes.
func (m *Machine) ApplyBatch(logs []*raft.Log) []any {
	results := make([]any, len(logs))
	for i, l := range logs {
		if l.Type == raft.LogCommand {
			results[i] = m.Apply(l)
		} else {
			advance(m.state, &m.applied, l)
		}
	}
	return results
}

// Apply applies one command entry; see [Machine.ApplyBatch].
func (m *Machine) Apply(l *raft.Log) any {
	// After a restart, Raft can replay entries that the state in Badger includes already.
	if l.Index <= m.applied.get() {
		return nil
	}
	entry, err := m.entries.decode(l)
	if err != nil {
		panic(fmt.Sprintf("fsm: entry at index %d, term %d: %v", l.Index, l.Term, err))
	}
	start := m.metrics.applyStart()
	m.state.Mu.Lock()
	m.waitForRoom()
	var out rules.Outcome
	before := m.state.Active.Bytes
	// Within Change, a lookup that misses the cache reads Badger directly. The rules report changes of leases only if a lessor
	// listens (onLease is set).
	m.state.Change(func() {
		out = rules.Apply(m.state, entry, m.onLease != nil)
	})
	// Frames are the compressed events of the entry, which the overlay can keep. They are slices of l.Data, so a single frame
	// keeps the whole entry in memory, also its refused commands. Therefore the overlay grows by at least the entry's size.
	if entry.Frames != nil {
		m.state.Active.Bytes = max(m.state.Active.Bytes, before+len(l.Data))
	}
	m.hashes.add(l.Index, m.state.Active.Meta.StateHash)
	wantsCut := m.state.Active.WantsCut()
	// The lessor (the leader's loop that expires leases) learns of a change before a reader can see it. Otherwise a claim
	// could miss a run that a reader has seen as ready.
	m.applied.set(l.Index)
	if len(out.Leases) > 0 && m.onLease != nil {
		m.onLease(l.Term, out.Leases)
	}
	m.state.Mu.Unlock()

	m.watches.Wake(out.Wake)
	// afterLease gets the same changes as onLease, but outside the lock, when readers can see them. So it may block.
	if len(out.Leases) > 0 && m.afterLease != nil {
		m.afterLease(l.Term, out.Leases)
	}
	if wantsCut {
		m.flusher.requestFlush()
	}
	m.metrics.applied(start, len(out.Results))
	return out.Results
}

// leaveTime is the time that the owner of a failed machine needs to leave the cluster.
const leaveTime = 3 * time.Second

// waitForRoom blocks Apply while the active overlay is full and the frozen one is not yet flushed. This limits the
// changes that are only in memory. If the machine has stopped because of a failure, waitForRoom panics. The caller must
// hold the state's lock.
func (m *Machine) waitForRoom() {
	for m.state.Stopped == nil && m.state.Active.Full() {
		if m.state.Frozen == nil {
			m.state.Cut()
			m.flusher.requestFlush()
			return
		}
		m.metrics.stalls.Inc()
		m.state.Changed.Wait()
	}
	if m.state.Stopped != nil {
		// The owner of the machine has learned of the failure through Config.Fatal. It leaves the cluster, closes the clients'
		// connections and then ends the process. If Apply panicked before that, peers and clients would keep waiting: while
		// the disk hangs, the kernel keeps the sockets of a dead process open.
		m.state.Mu.Unlock()
		time.Sleep(min(m.cfg.FlushTimeout, leaveTime))
		m.state.Mu.Lock()
		panic(fmt.Errorf("fsm: stopped: %w", m.state.Stopped))
	}
}

// advance records an entry that contains no command.
func advance(s *state.State, applied *waitIndex, l *raft.Log) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if l.Index <= s.Active.Meta.Index {
		return
	}
	s.Active.Meta.Index, s.Active.Meta.Term = l.Index, l.Term
	applied.set(l.Index)
}
