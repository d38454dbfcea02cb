package rules

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// transaction applies one committed entry. It contains what the entry reads, the overlay for its changes, and who must
// be notified of them afterwards. It runs under the state's lock.
//
// The rules for the commands are plain functions that take a transaction. The overlay holds the changes that are not on disk
// yet. A watch is what a waiting reader has registered. The lessor is the loop on the leader that expires leases and assigns runs.
type transaction struct {
	state   *state.State
	changes *stored.Overlay // the active overlay, which takes every change
	index   uint64
	now     event.Time  // log time
	level   event.Level // the cluster's feature level when the entry began; rules that have changed check it

	frames map[*event.Event][]byte // the compressed form of the events that the entry has compressed; see [Entry]

	effects xxhash.Digest // a hash of all changes: the next state hash

	interruptIndex map[event.ThreadID]interruptsByRun // interrupts of threads from which this entry has deleted runs

	// A call is a run's request for a child run. Each call has a thread of its own, whose id names the call here.
	calls       []event.ThreadID // the calls with a new child or changed interrupts: see [callChanged]
	shrunkCalls []event.ThreadID // the calls that can have lost a run or an interrupt: see [endAbandoned]

	// freePosition is for a command that creates several runs. A run's internal id contains the position of its command in the
	// entry, so each further run takes the next position after the entry's commands.
	freePosition int

	wake state.WakeList

	lessor     bool              // there is a lessor to notify
	leaseViews []event.LeaseView // the changes for the lessor: see fsm.Machine.OnLease
}

// begin returns the transaction of the entry at index. lessor says that there is a lessor to notify.
func begin(s *state.State, index uint64, lessor bool) *transaction {
	return &transaction{state: s, changes: s.Active, index: index, level: s.Roster.Load().Level, lessor: lessor}
}

// effect changes the state hash: it adds numbers that describe a change of the state.
func (tx *transaction) effect(numbers ...uint64) {
	var b [8]byte
	for _, n := range numbers {
		binary.BigEndian.PutUint64(b[:], n)
		tx.effects.Write(b[:])
	}
}

// clocks returns the log's time and the cluster's uptime at this entry. Streams, and the deadlines of subscriptions, expire by
// these two clocks.
func (tx *transaction) clocks() stored.Clocks { return tx.changes.Meta.Clocks() }

// touch marks the watches of that name, such as a run's id. They are woken after the entry is applied.
func (tx *transaction) touch(name event.RunID) { tx.wake.Names = append(tx.wake.Names, name) }

// touchRun wakes the watches of the run and of its thread.
func (tx *transaction) touchRun(r *stored.Run) {
	tx.touch(r.ID)
	tx.wake.Threads = append(tx.wake.Threads, r.Thread)
}

// touchAppended is touchRun after an append of these events. Readers do not get the content of step records. So if the append
// has nothing else, they are woken after a short delay, or with the next event.
func (tx *transaction) touchAppended(r *stored.Run, events []event.Event) {
	for i := range events {
		if events[i].Header.Type != event.TypeRaw || !event.IsStepRecord(events[i].Raw) {
			tx.touchRun(r)
			return
		}
	}
	tx.wake.Delayed = append(tx.wake.Delayed, state.ThreadRun{Thread: r.Thread, Run: r.ID})
}

// announce adds a message to the change feed. It describes the run directly after the change.
func (tx *transaction) announce(kind event.ChangeKind, r *stored.Run) {
	change := event.Change{Change: kind, RunID: r.ID, ThreadID: r.Thread, Epoch: r.Epoch, Holder: r.Holder, Tail: r.Tail, Time: tx.now}
	// An edit is a deletion, a purge or a patch. It has no status, because a reader that counts ends by their status must not
	// count it. Clusters below LevelChanges report no edits.
	if !kind.IsEdit() {
		change.Status = r.Status
	} else if tx.level < event.LevelChanges {
		return
	}
	raw := appendChange(nil, &change)
	// The feed is stored like the log of a run, but its tail and its rolling hash (Chain) are in Meta. AddRecord advances them in
	// a temporary head, from which they are copied back. The feed has no leases, so its records have the epoch 0.
	feed := &tx.changes.Meta.Changes
	feed.Trim(tx.now)
	log := &stored.LogHead{SID: stored.ChangesID, Tail: feed.Tail, Chain: feed.Chain}
	tx.changes.AddRecord(log, 0, tx.now, raw)
	feed.Tail, feed.Chain = log.Tail, log.Chain
	tx.wake.Changes = true
}

// reportLease notifies the lessor of a change, if the lessor may have to act on the run. renewed says that the lease time
// begins again.
func (tx *transaction) reportLease(r *stored.Run, renewed bool) {
	if concernsLessor(r) {
		tx.notifyLessor(r, renewed)
	}
}

// concernsLessor reports whether the lessor may have to act on the run. That is so if the run has had a lease, has a limited
// time in which a host must take it over (TakeoverMs), has a requested cancel, or was created for a host to claim (Offered).
func concernsLessor(r *stored.Run) bool {
	return r.Lease != "" || r.TakeoverMs != nil || r.CancelRequested || r.Offered()
}

// notifyLessor notifies the lessor of a change, whatever the run is like.
func (tx *transaction) notifyLessor(r *stored.Run, renewed bool) {
	if tx.lessor {
		v := state.LeaseView(r)
		v.Renewed = renewed
		tx.leaseViews = append(tx.leaseViews, v)
	}
}

// clock returns the log's time at this entry, together with its distance to the time of day. It serves to convert between the
// two. For expiry, see [transaction.clocks].
func (tx *transaction) clock() event.Clock { return state.ClockOf(&tx.changes.Meta) }
