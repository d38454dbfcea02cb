package rules

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// transaction applies one committed entry, under the state's lock. The rules for the commands are plain functions that take it.
// They read state, write to changes, and record who must learn of that afterwards (transaction_notifications.go).
type transaction struct {
	state   *state.State
	changes *stored.Overlay // the active overlay, which takes every change
	effects xxhash.Digest   // a hash of all changes: the next state hash

	// The entry.
	index  uint64
	now    event.Time              // log time
	level  event.Level             // the cluster's feature level when the entry began; rules that have changed check it
	frames map[*event.Event][]byte // for each event that arrived compressed: its compressed form

	// freePosition is for a command that creates several runs. A run's internal id contains the position of its command in the
	// entry, so each further run takes the next position after the entry's commands.
	freePosition int

	// A call is a run's request for a child run, and is named by the child's thread. Rules list here the calls to check afterwards.
	calls       []event.ThreadID // those with a new child or changed interrupts
	shrunkCalls []event.ThreadID // those that can have lost a run or an interrupt

	interruptIndex map[event.ThreadID]interruptsByRun // interrupts of threads from which this entry has deleted runs

	// Who must learn of the entry. The lessor is the loop on the leader that expires leases and assigns runs.
	wake       state.WakeList      // the waiting readers
	lessor     bool                // this node has a lessor
	leaseViews []command.LeaseView // the changes for it
}

// begin returns the transaction of the entry at index. lessor says that there is a lessor to notify.
func begin(s *state.State, index uint64, lessor bool) *transaction {
	return &transaction{state: s, changes: s.Active, index: index, level: s.Roster.Load().Level, lessor: lessor}
}

// effect adds numbers that describe a change to the state hash.
func (tx *transaction) effect(numbers ...uint64) {
	var b [8]byte
	for _, n := range numbers {
		binary.BigEndian.PutUint64(b[:], n)
		tx.effects.Write(b[:])
	}
}

// clock converts between the log's time and the time of day, at this entry.
func (tx *transaction) clock() command.Clock { return state.ClockOf(&tx.changes.Meta) }

// clocks returns the log's time and the cluster's uptime at this entry. Streams, and the deadlines of subscriptions, expire by
// these two clocks.
func (tx *transaction) clocks() stored.Clocks { return tx.changes.Meta.Clocks() }
