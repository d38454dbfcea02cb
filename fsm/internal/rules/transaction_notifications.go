package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A change can concern waiting readers, the change feed, and the lessor, which is the loop on the leader that expires leases and
// assigns runs. The rules only record what these must learn. Nobody is woken before the whole entry is applied.

// touch wakes the readers that wait on a name, such as a run's id.
func (tx *transaction) touch(name event.RunID) { tx.wake.Names = append(tx.wake.Names, name) }

// touchRun wakes the readers of the run and of its thread.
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
	isEdit := kind.IsEdit() // a deletion, a purge or a patch
	if isEdit && tx.level < command.LevelChanges {
		return
	}
	if !isEdit {
		change.Status = r.Status // not for edits, because a reader that counts ends by their status would count them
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

// reportLease notifies the lessor of a change, if the lessor may have to act on the run.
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

// notifyLessor notifies the lessor of a change, whatever the run is like. tx.lessor says that this node has a lessor.
func (tx *transaction) notifyLessor(r *stored.Run, renewed bool) {
	if tx.lessor {
		v := state.LeaseView(r)
		v.Renewed = renewed
		tx.leaseViews = append(tx.leaseViews, v)
	}
}
