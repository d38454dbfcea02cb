package lease

import (
	"container/heap"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// When a deadline has passed, the Lessor returns a verdict, such as the command to let a lease expire. The leader proposes it, and
// then calls [Lessor.Settled]. In between, the item of that run or lock is pending, and gets no other verdict.
//
// l.deadlines is a heap of these items. An item's key is the time of its next verdict on l.now, the Lessor's own clock of
// "counted" time. l.undecided counts the verdicts without a result, so that [Lessor.Idle] is false until they have one.

// Due returns at most limit verdicts that are due now, earliest first: [command.ExpireLease], [command.ExpireRun],
// [command.EnforceCancel] and [command.ExpireLock], and then [command.FailGivenBack]. The caller must set the field MaxBytes in those
// that have it. A verdict is not returned again before Settled is called for it.
func (l *Lessor) Due(limit int) []command.Command { return l.due(limit, l.now) }

// DueAnyway is like Due, but returns only verdicts that need no counted time: cancels of runs without a holder. These have the
// deadline 0.
func (l *Lessor) DueAnyway(limit int) []command.Command { return l.due(limit, 0) }

// due returns verdicts whose time is not after now.
func (l *Lessor) due(limit int, now time.Duration) []command.Command {
	var due []command.Command
	for len(due) < limit && len(l.deadlines) > 0 && l.deadlines[0].key <= now {
		it := l.deadlines[0]
		verdict, at, ok := it.nextVerdict()
		at = max(at, it.notBefore)
		switch {
		case !ok:
			heap.Pop(&l.deadlines)
		case at > now: // the lease was renewed after it was queued
			it.key = at
			heap.Fix(&l.deadlines, 0)
		case l.putOff(it, verdict): // the item has changed, so the loop looks at the heap again
		default:
			// A held run with a takeover window of 0 normally ends as soon as its lease expires. But if its window would be
			// paused, for example because a host for it is alive, only the lease expires, and the run can be taken over.
			if verdict == command.KindExpireRun && it.state == event.LeaseStateHeld && l.wouldPause(it) {
				verdict = command.KindExpireLease
			}
			heap.Pop(&l.deadlines)
			it.pending = true
			due = append(due, it.command(verdict))
		}
	}
	// Add the verdicts about ready runs that a host could not continue.
	due = l.dueGivenBack(due, limit, now)
	l.undecided += len(due)
	return due
}

// putOff delays a verdict that is due, if there is a reason. It reports whether it has done so.
func (l *Lessor) putOff(it *leaseItem, verdict command.Kind) bool {
	switch verdict {
	case command.KindExpireRun: // the takeover window can be paused
		return l.postpone(it)
	case command.KindExpireLease: // runs that are more likely to have crashed the same host go first
		return l.readyRuns.holders.deferExpiry(it)
	}
	return false
}

// Starts is [Lessor.Due] for sleeping runs. It returns at most limit [command.StartRun] verdicts, for the runs whose time has come at
// the log time now.
func (l *Lessor) Starts(now event.Time, limit int) (due []command.Command) {
	for len(due) < limit && len(l.sleepers) > 0 && l.sleepers[0].key <= ms(int64(now)) {
		it := heap.Pop(&l.sleepers).(*leaseItem)
		it.pending = true
		due = append(due, it.command(command.KindStartRun))
	}
	l.undecided += len(due)
	return due
}

// NextStart returns the earliest time for which a run waits.
func (l *Lessor) NextStart() (event.Time, bool) {
	if len(l.sleepers) == 0 {
		return 0, false
	}
	return event.Time(l.sleepers[0].key / time.Millisecond), true
}

// Settled says that a verdict has been applied or has failed. Call Changed with its changes first. If nothing
// has changed, the verdict is due again after the given time.
func (l *Lessor) Settled(verdict command.Command, again time.Duration) {
	l.undecided = max(0, l.undecided-1)
	it := l.items[nameOf(verdict)]
	if it == nil || !it.pending {
		return
	}
	it.pending = false
	if !it.changedWhilePending {
		it.notBefore = l.now + again
	}
	it.changedWhilePending = false
	l.schedule(it)
}

// Pending reports whether a verdict about the run has no result yet.
func (l *Lessor) Pending(run event.RunID) bool {
	it := l.items[name{id: run}]
	return it != nil && it.pending
}
