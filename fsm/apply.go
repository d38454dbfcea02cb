package fsm

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
)

var _ raft.BatchingFSM = (*Machine)(nil)

// ApplyBatch applies entries in order. Raft's FSM goroutine calls it. The answer to a command entry is a []event.Result
// with one result for each command. It is nil if the entry was already applied before a restart: then nobody waits for
// the answer. If an entry cannot be decoded, or stored state cannot be read, ApplyBatch panics with index and term. If
// a node skipped the entry, its state would differ from that of the other nodes.
func (m *Machine) ApplyBatch(logs []*raft.Log) []any {
	answers := make([]any, len(logs))
	for i, l := range logs {
		if l.Type == raft.LogCommand {
			answers[i] = m.Apply(l)
		} else {
			m.advance(l)
		}
	}
	return answers
}

// Apply applies one command entry; see [Machine.ApplyBatch].
func (m *Machine) Apply(l *raft.Log) any {
	if l.Index <= m.applied.get() {
		return nil
	}
	entry, err := event.DecodeEntry(l.Data)
	if err != nil {
		panic(fmt.Sprintf("fsm: entry at index %d, term %d: %v", l.Index, l.Term, err))
	}
	start := m.metrics.applyStart()
	m.mu.Lock()
	m.waitForRoom()
	tx := begin(m.state, l.Index, m.onLease != nil)
	m.applying = true
	results := applyEntry(tx, l, entry)
	m.applying = false
	m.appliedAt = time.Now() // only for views: see clocksNow
	cut := m.active.WantsCut()
	// The lessor learns of a change before a reader can see it. Otherwise a claim could miss a run that was shown as ready.
	m.applied.set(l.Index)
	if len(tx.leaseViews) > 0 && m.onLease != nil {
		m.onLease(l.Term, tx.leaseViews)
	}
	m.mu.Unlock()

	m.watches.wake(tx.touched, tx.touchedThreads, tx.announced)
	if len(tx.leaseViews) > 0 && m.afterLease != nil {
		m.afterLease(l.Term, tx.leaseViews)
	}
	if cut {
		m.flusher.hurry()
	}
	m.metrics.applied(start, len(results))
	return results
}

// leaveTime is the time that the owner of a failed machine needs to leave the cluster.
const leaveTime = 3 * time.Second

// waitForRoom blocks Apply while the active overlay is full and the frozen one is not yet flushed. This limits the
// changes that are only in memory.
func (m *Machine) waitForRoom() {
	for m.stopped == nil && m.active.Full() {
		if m.frozen == nil {
			m.cut()
			m.flusher.hurry()
			return
		}
		m.metrics.stalls.Inc()
		m.changed.Wait()
	}
	if m.stopped != nil {
		// The owner knows about the failure. It leaves the cluster, closes the clients' connections and then ends the
		// process. If Apply panicked before that, peers and clients would keep waiting: while the disk hangs, the
		// kernel keeps the sockets of a dead process open.
		m.mu.Unlock()
		time.Sleep(min(m.cfg.FlushTimeout, leaveTime))
		m.mu.Lock()
		panic(fmt.Errorf("fsm: stopped: %w", m.stopped))
	}
}

// advance records an entry that contains no command.
func (m *Machine) advance(l *raft.Log) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l.Index <= m.active.Meta.Index {
		return
	}
	m.active.Meta.Index, m.active.Meta.Term = l.Index, l.Term
	m.applied.set(l.Index)
}
