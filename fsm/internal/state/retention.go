package state

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// This file decides which ended runs are kept. The leader uses it to find runs to purge, and Apply uses it to check them.
// The caller must hold the state's lock.
//
// A run with the status waiting has ended with an interrupt. In a stored interrupt, Asked and AskedBy are the id and the internal
// id (SID) of that run. Answerer and Answered are the same for the run that resumes it. Internal ids sort in order of creation.
// A child is a run that another run, its caller, has created.
//
// If the run that resumes an interrupt does not succeed, the interrupt usually opens again: that run has "reopened" it. The run
// may have begun the approved tool, so it is kept as "evidence". Without it, the next decision could execute the tool twice.

// Retained returns the number of ended runs to which the cluster's retention applies: those without their own retention
// time.
func (s *State) Retained() uint64 {
	meta := &s.Active.Meta
	return meta.Runs - uint64(len(s.OpenRuns.BySID)) - meta.Retention.Own
}

// RetentionExpired reports whether a run's retention time is over at the time now. newer is the number of runs without their
// own retention time that ended later.
//
// If a run has its own retention time, only this counts. Otherwise a run is purged because of its age or because of the
// number of runs. A run with a pending interrupt is not purged because of the number, but it is purged because of
// its age. Whatever its time is, a run stays while a retry, an interrupt or a caller needs it.
func (s *State) RetentionExpired(r *stored.Run, now event.Time, newer uint64, interrupts interruptReader) (bool, error) {
	meta := &s.Active.Meta
	// Interrupts expire by the time of day, which can be behind the log's time.
	policy, n := &meta.Retention, retentionCheck{s, interrupts, now - event.Time(meta.AheadMs)}
	// old: the run's time is over. surplus: the cluster has more ended runs than it keeps, and this is one of the oldest.
	old, surplus := false, false
	switch {
	// The run stays: it is open, retention is suspended, or an open retry can need its steps.
	case !r.Ended(), policy.Suspended, s.OpenRuns.MayContinue(r):
	// A negative time keeps the run for ever.
	case r.RetainMs != nil:
		old = *r.RetainMs >= 0 && r.EndedAt+event.Time(*r.RetainMs) <= now
	default:
		old = policy.MaxAgeMs != nil && r.EndedAt+event.Time(*policy.MaxAgeMs) <= now
		surplus = policy.MaxRuns != nil && newer >= uint64(*policy.MaxRuns) && s.Retained() > uint64(*policy.MaxRuns)
	}
	if !old && !surplus {
		return false, nil
	}
	stays := n.stays
	if s.Roster.Load().Level < event.LevelEndings {
		stays = n.stayedBeforeEndings
	}
	needed, err := stays(r, old)
	return !needed, err
}

// interruptReader is [threadLookup.InterruptsOf], or a function that returns what the leader's search has already read.
type interruptReader func(*stored.ThreadHead, event.ThreadID) (map[stored.Fingerprint]*stored.Interrupt, error)

// hasPendingInterrupt reports whether the run has a pending interrupt.
func (l *threadLookup) hasPendingInterrupt(r *stored.Run, interrupts interruptReader) (bool, error) {
	if r.Status != event.StatusWaiting {
		return false, nil
	}
	t, err := l.FindThread(r.Thread)
	if err != nil {
		return false, err
	}
	all, err := interrupts(&t, r.Thread)
	for _, i := range all {
		if i.AskedBy == r.SID && i.Status == event.InterruptPending {
			return true, nil
		}
	}
	return false, err
}

// retentionCheck decides whether an interrupt, a later run or a caller still needs an ended run. The caller must hold the
// state's lock.
type retentionCheck struct {
	state      *State
	interrupts interruptReader // must be able to read the threads that [ThreadsOf] returns for the run
	timeOfDay  event.Time
}

// ThreadsOf returns the threads whose interrupts can need a run.
func ThreadsOf(r *stored.Run) []event.ThreadID {
	if r.Caller() == "" {
		return []event.ThreadID{r.Thread}
	}
	return []event.ThreadID{r.Thread, event.CallerThread(r.Thread)}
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
	// A queued run can bring an approval of one of r's interrupts, which it has not used yet: see [WaitingApproval].
	if needed, err := ProtectsApproval(n.state, r, n.interrupts); needed || err != nil {
		return true, err
	}
	return n.neededByCaller(r)
}

// neededByWork reports whether r is the first run of a work that is not finished. A work is a run together with the runs
// that resume or retry it. Only its first run has the original input, so r must stay while a later run of the work is open
// or waits for a decision.
func (n retentionCheck) neededByWork(r *stored.Run) (bool, error) {
	// Only a run that has ended with an interrupt or has failed can be continued. Work returns the id of a work's first run. A
	// cluster below LevelChanges does not have this rule.
	if n.state.Roster.Load().Level < event.LevelChanges || r.Work() != r.ID || r.Status != event.StatusWaiting && !r.Failed() {
		return false, nil
	}
	unfinished, err := n.unfinished(r.Thread)
	return slices.ContainsFunc(unfinished, func(later *stored.Run) bool { return later.SID != r.SID && later.Work() == r.ID }), err
}

// stayedBeforeEndings is the older rule of stays, for a cluster below [event.LevelEndings]. It keeps a child while its
// caller's thread has an open run, and a run with a pending interrupt until it is old.
func (n retentionCheck) stayedBeforeEndings(r *stored.Run, old bool) (bool, error) {
	if r.Caller() != "" && len(n.state.OpenRuns.InThread(event.CallerThread(r.Thread))) > 0 {
		return true, nil
	}
	if old {
		return false, nil
	}
	return n.state.hasPendingInterrupt(r, n.interrupts)
}

// neededByCaller reports whether the run is a child whose call can still be continued.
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
	unfinished, err := n.unfinished(event.CallerThread(r.Thread))
	for _, u := range unfinished {
		if before, err := BeganBefore(n.state, u.Work(), r.SID); before || err != nil {
			return true, err
		}
	}
	// A failed caller can be retried, and the retry continues its calls. Follow the retries to the last one. If that has
	// failed too, the child stays until the thread has moved on, which means that another turn has begun in it.
	for err == nil && caller != nil && caller.Failed() {
		var after AfterFailure
		// nil: each later run of the thread counts, also one that has done nothing.
		if after, err = FindAfterFailure(n.state, caller, event.LevelEndings, nil); after.Retry == nil {
			return !after.MovedOn, err
		}
		caller = after.Retry
	}
	return false, err
}

// unfinished returns the runs of a thread that are open or wait for a decision.
func (n retentionCheck) unfinished(thread event.ThreadID) (runs []*stored.Run, err error) {
	interrupts, err := n.undecided(thread)
	if err != nil {
		return nil, err
	}
	var ids []event.RunID
	for _, o := range n.state.OpenRuns.InThread(thread) {
		ids = append(ids, o.ID)
	}
	for _, i := range interrupts {
		if n.isOpen(i) {
			ids = append(ids, i.Asked)
		}
	}
	for _, id := range ids {
		r, err := findNamed(n.state, id)
		if err != nil {
			return nil, err
		}
		if r != nil {
			runs = append(runs, r)
		}
	}
	return runs, nil
}

// neededByInterrupt reports whether an open interrupt needs the run. The run's own pending interrupts count only with countOwn.
func (n retentionCheck) neededByInterrupt(r *stored.Run, countOwn bool) (bool, error) {
	interrupts, err := n.interruptsConcerning(r)
	for _, i := range interrupts {
		switch {
		case !n.isOpen(i):
		// Another run has raised the interrupt. The run that resumes it may have to read r.
		case i.AskedBy != r.SID:
			if needed, err := n.isEvidence(r, i); needed || err != nil {
				return true, err
			}
		// r has raised the interrupt itself. While an open run resumes it, r stays even if its time is over.
		case countOwn || n.isBeingResumed(i):
			return true, nil
		}
	}
	return false, err
}

// InterruptsThatNeed returns the interrupts on which a decision could repeat an effect if the run were deleted. resuming is an
// open run that has resumed one of them, or empty. Only the FSM goroutine can call it.
func InterruptsThatNeed(s *State, r *stored.Run) (interrupts []*stored.Interrupt, resuming event.RunID, err error) {
	// timeOfDay stays 0: only isOpen reads it, so an interrupt counts here even if it has expired.
	n := retentionCheck{state: s, interrupts: s.InterruptsOf}
	all, err := n.interruptsConcerning(r)
	for _, i := range all {
		needed, err := n.isEvidence(r, i)
		if err != nil {
			return nil, "", err
		}
		if needed {
			interrupts = append(interrupts, i)
		}
	}
	if at := slices.IndexFunc(interrupts, n.isBeingResumed); at >= 0 {
		resuming = interrupts[at].Answerer
	}
	return interrupts, resuming, err
}

// isBeingResumed reports whether the run that has resumed an interrupt is open. If that run fails, the interrupt opens again.
func (n retentionCheck) isBeingResumed(i *stored.Interrupt) bool {
	return n.state.OpenRuns.BySID[i.Answered] != nil
}

// isOpen reports whether an interrupt is being resumed, or is pending and has not expired. Retention keeps runs only for these.
func (n retentionCheck) isOpen(i *stored.Interrupt) bool {
	return n.isBeingResumed(i) || StatusAt(i, n.timeOfDay) == event.InterruptPending
}

// interruptsConcerning returns the interrupts that can need a run. No later run continues a completed one, so a completed run normally
// gets none. The exception is a completed run that may have tool results, because it can have run the tool of a pending
// interrupt without a decision.
func (n retentionCheck) interruptsConcerning(r *stored.Run) ([]*stored.Interrupt, error) {
	// A strict run counts its tool results in Used. A lenient run does not, so any event between its start and end could be
	// one.
	if hasResults := r.Used > 0 || !r.Strict && r.Tail > startAndEnd; r.Status == event.StatusCompleted && !hasResults {
		return nil, nil
	}
	return n.undecided(r.Thread)
}

// undecided returns the interrupts of a thread that can still get a decision. These are the pending ones, those whose
// resuming run is open and can fail, and those that a queued message has cancelled before any host saw it. A retry can
// override such a cancel: see overridesDismissal in package rules. The result is sorted, so that each node reads the same
// runs.
func (n retentionCheck) undecided(thread event.ThreadID) (interrupts []*stored.Interrupt, err error) {
	t, err := n.state.FindThread(thread)
	if err != nil || t.Interrupts == 0 {
		return nil, err
	}
	all, err := n.interrupts(&t, thread)
	for _, i := range all {
		// Here, open means undecided. That is more than isOpen allows: an expired interrupt counts, too.
		open := i.Status == event.InterruptPending || n.isBeingResumed(i)
		// An Answerer without a stream id means that the cluster has cancelled the interrupt for that queued run.
		if !open && i.Answerer != "" && i.Answered == (stored.StreamID{}) {
			by, err := findNamed(n.state, i.Answerer)
			if err != nil {
				return nil, err
			}
			open = by != nil && by.Thread == thread && IsUnclaimedMessage(by)
		}
		if open {
			interrupts = append(interrupts, i)
		}
	}
	slices.SortFunc(interrupts, CompareInterrupts)
	return interrupts, err
}

// isEvidence reports whether the run that resumes an interrupt needs r to learn what has been done already; see
// earlierRunsBegin in package project.
//
// An interrupt keeps these runs:
//
//   - Each run since the interrupt that did not succeed.
//   - The first completed run since the interrupt, if it has a tool result.
//   - If a retry has raised the interrupt, the runs that this retry continues.
//   - If it repeats an older interrupt, the failed runs before it, back to the last completed one.
func (n retentionCheck) isEvidence(r *stored.Run, i *stored.Interrupt) (bool, error) {
	if r.Status == event.StatusCompleted {
		return n.mayHaveToolResult(r, i)
	}
	// r is newer than the interrupt. It counts if it has resumed an interrupt and did not succeed. It also counts if it did
	// anything else and did not end with an interrupt, because an agent can begin a tool without a decision.
	if r.SID.Order() > i.AskedBy.Order() {
		return ReopensInterrupts(r) || r.Status != event.StatusWaiting && r.Tail > startAndEnd, nil
	}
	// r has raised the interrupt. A pending interrupt is purged together with its run, so it does not keep r. While a run
	// resumes the interrupt, r stays if an earlier attempt to resume did not succeed.
	if r.SID == i.AskedBy {
		resuming := n.state.OpenRuns.BySID[i.Answered]
		if resuming == nil {
			return false, nil
		}
		reopened, _, err := n.scanBetween(r, resuming.Ordinal)
		return reopened, err
	}
	interrupted, err := findNamed(n.state, i.Asked)
	switch {
	// The leader's search reads the interrupts before it takes the lock, so the interrupted run can be deleted by now.
	case interrupted == nil:
		return false, err
	// r is older than the interrupt, and the interrupted run is a retry in the same chain of retries. First is the run with which
	// such a chain began, and is empty in a run that is no retry.
	case r.Failed() && interrupted.First() == cmp.Or(r.First(), r.ID):
		return true, nil
	}
	// r is older than the interrupt. The interrupt can repeat an older one, whose tool a failed run may have begun. So r counts if
	// a run from r on has reopened an interrupt, and no run between them has completed.
	reopened, completed, err := n.scanBetween(r, interrupted.Ordinal)
	return reopened && !completed, err
}

// mayHaveToolResult reports whether the completed run r can have the result of an interrupt's tool. Only the first completed run
// after the interrupt can. A later one has found the tool call in the state in which that first run has left it.
func (n retentionCheck) mayHaveToolResult(r *stored.Run, i *stored.Interrupt) (bool, error) {
	interrupted, err := findNamed(n.state, i.Asked)
	if interrupted == nil || interrupted.Ordinal > r.Ordinal || r.Ordinal-interrupted.Ordinal > maxScannedRuns {
		return false, err
	}
	_, completed, err := n.scanBetween(interrupted, r.Ordinal)
	return !completed, err
}

// startAndEnd is the number of events of a run in which nothing has happened.
const startAndEnd = 2

// maxScannedRuns limits how many runs of a thread scanBetween reads.
const maxScannedRuns = 100

// scanBetween scans the runs of r's thread from r on, and stops before the ordinal end. An ordinal is the position of a run in
// its thread. It reports whether one of these runs has reopened an interrupt, and whether one has completed.
func (n retentionCheck) scanBetween(r *stored.Run, end event.Ordinal) (reopened, completed bool, err error) {
	for at := r.Ordinal; at < min(end, r.Ordinal+maxScannedRuns); at++ {
		p, err := n.state.FindPosition(stored.Place{Thread: stored.FingerprintOf(r.Thread), Ordinal: at})
		if err != nil {
			return false, false, err
		}
		if p.Gone() {
			continue
		}
		next, err := n.state.RunOf(p.SID)
		if err != nil {
			return false, false, err
		}
		reopened, completed = reopened || ReopensInterrupts(next), completed || next.Status == event.StatusCompleted
	}
	return reopened, completed, nil
}
