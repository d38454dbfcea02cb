package state

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// This file decides when an ended run can be purged: the retention policy must allow it, and nothing may need the run any more.
// The leader uses it to find such runs, and Apply to check them. The caller must hold the state's lock.
//
// A "work" is a run together with the runs that resume or retry it. Run.Work returns the id of its first run.

// RetentionExpired reports whether r can be purged at the time now. newer is the number of runs without their own retention time
// that ended later.
func (s *State) RetentionExpired(r *stored.Run, now event.Time, newer uint64, interrupts interruptReader) (bool, error) {
	meta := &s.Active.Meta
	if !r.Ended() || meta.Retention.Suspended {
		return false, nil
	}
	if s.OpenRuns.MayContinue(r) { // an open retry can need its steps
		return false, nil
	}
	old, surplus := s.exceedsRetention(r, now, newer)
	if !old && !surplus {
		return false, nil
	}
	n := retentionCheck{state: s, interrupts: interrupts, now: now, timeOfDay: now - event.Time(meta.AheadMs)}
	stays := n.stays
	if s.Roster.Load().Level < command.LevelEndings {
		stays = n.stayedBeforeEndings
	}
	needed, err := stays(r, old)
	return !needed, err
}

// exceedsRetention applies the policy. old says that r's time is over. surplus says that the cluster has more ended runs than it
// keeps, and that r is one of the oldest. If r has its own retention time, only that counts, and a negative one means for ever.
func (s *State) exceedsRetention(r *stored.Run, now event.Time, newer uint64) (old, surplus bool) {
	policy := &s.Active.Meta.Retention.Retention
	surplus = r.RetainMs == nil && policy.MaxRuns != nil && newer >= uint64(*policy.MaxRuns) && s.Retained() > uint64(*policy.MaxRuns)
	return isOld(policy, r, now), surplus
}

// isOld reports whether the time of an ended run is over.
func isOld(policy *event.Retention, r *stored.Run, now event.Time) bool {
	if r.RetainMs != nil {
		return *r.RetainMs >= 0 && r.EndedAt+event.Time(*r.RetainMs) <= now
	}
	return policy.MaxAgeMs != nil && r.EndedAt+event.Time(*policy.MaxAgeMs) <= now
}

// Retained returns the number of ended runs to which the cluster's retention applies: those without their own retention
// time.
func (s *State) Retained() uint64 {
	meta := &s.Active.Meta
	return meta.Runs - uint64(len(s.OpenRuns.BySID)) - meta.Retention.Own
}

// retentionCheck decides whether an interrupt, a later run or a caller still needs an ended run.
type retentionCheck struct {
	state      *State
	interrupts interruptReader // must be able to read the threads that [ThreadsOf] returns for the run
	now        event.Time
	timeOfDay  event.Time // interrupts expire by this time, which can be behind the log's
}

// ThreadsOf returns the threads whose interrupts can need a run.
func ThreadsOf(r *stored.Run) []event.ThreadID {
	if r.Caller() == "" {
		return []event.ThreadID{r.Thread}
	}
	return []event.ThreadID{r.Thread, childrun.CallerThread(r.Thread)}
}

// stays reports whether a run must not be purged, although its time or the number of runs would allow it. old says that its
// time is over. Then its own pending interrupts do not keep it, and end with it.
func (n retentionCheck) stays(r *stored.Run, old bool) (bool, error) {
	if needed, err := n.neededByInterrupt(r, !old); needed || err != nil {
		return true, err
	}
	if needed, err := n.neededByWork(r); needed || err != nil {
		return true, err
	}
	if needed, err := n.neededByDependent(r); needed || err != nil {
		return true, err
	}
	// A queued run can bring an approval of one of r's interrupts, which it has not used yet.
	if needed, err := ProtectsApproval(n.state, r, n.interrupts); needed || err != nil {
		return true, err
	}
	return n.neededByCaller(r)
}

// stayedBeforeEndings is the older rule of stays, for a cluster below [command.LevelEndings]. It keeps a child while its
// caller's thread has an open run, and a run with a pending interrupt until it is old.
func (n retentionCheck) stayedBeforeEndings(r *stored.Run, old bool) (bool, error) {
	if r.Caller() != "" && len(n.state.OpenRuns.InThread(childrun.CallerThread(r.Thread))) > 0 {
		return true, nil
	}
	if old {
		return false, nil
	}
	return n.state.hasPendingInterrupt(r, n.interrupts)
}

// neededByWork reports whether r is the first run of a work that is not finished. Only that run has the original input.
func (n retentionCheck) neededByWork(r *stored.Run) (bool, error) {
	if n.state.Roster.Load().Level < command.LevelChanges { // older clusters do not have this rule
		return false, nil
	}
	canBeContinued := r.Status == event.StatusWaiting || r.Failed() // by a resume, or by a retry
	if r.Work() != r.ID || !canBeContinued {
		return false, nil
	}
	// The unfinished runs of a thread are those that are open, or have raised an open interrupt.
	unfinished, err := n.unfinished(r.Thread)
	return slices.ContainsFunc(unfinished, func(later *stored.Run) bool { return later.SID != r.SID && later.Work() == r.ID }), err
}

// neededByCaller reports whether r is a child whose result its caller, or a run that continues the caller, can still need.
func (n retentionCheck) neededByCaller(r *stored.Run) (bool, error) {
	if r.Caller() == "" {
		return false, nil
	}
	caller, err := FindCaller(n.state, r)
	// A caller that has completed needs no result any more.
	if err != nil || caller != nil && caller.Status == event.StatusCompleted {
		return false, err
	}
	// An unfinished run in the caller's thread can still need the child's result, if its work began before the child. The
	// runs are compared by their order of creation, because the caller itself can be purged.
	unfinished, err := n.unfinished(childrun.CallerThread(r.Thread))
	for _, u := range unfinished {
		if before, err := BeganBefore(n.state, u.Work(), r.SID); before || err != nil {
			return true, err
		}
	}
	// A failed caller can be retried, and the retry continues its calls. Follow the retries to the last one. If that has
	// failed too, the child stays until the thread has moved on, which means that another turn has begun in it.
	for err == nil && caller != nil && caller.Failed() {
		var after AfterFailure
		// Without a function that finds idle runs (nil), each later turn counts.
		if after, err = FindAfterFailure(n.state, caller, command.LevelEndings, nil); after.Retry == nil {
			return !after.MovedOn, err
		}
		caller = after.Retry
	}
	return false, err
}
