package state

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// Which ended runs are kept. The leader asks this to find runs to purge, and Apply asks it to check them. The caller must
// hold the state's lock.

// Retained returns the number of ended runs to which the cluster's retention applies: those without their own retention
// time.
func (s *State) Retained() uint64 {
	mt := &s.Active.Meta
	return mt.Runs - uint64(len(s.OpenRuns.BySID)) - mt.Retention.Own
}

// Outlived reports whether a run's retention time is over at the time now. newer is the number of runs without their
// own retention time that ended later.
//
// If a run has its own retention time, only this counts. Otherwise a run is purged because of its age or because of the
// number of runs. A run with an unanswered question is not purged because of the number, but it is purged because of
// its age. Whatever its time is, a run stays while a retry, a question or a caller needs it.
func (s *State) Outlived(r *stored.Run, now event.Time, newer uint64, interrupts interruptReader) (bool, error) {
	mt := &s.Active.Meta
	rt, n := &mt.Retention, needs{s, interrupts, now - event.Time(mt.AheadMs)}
	old, surplus := false, false
	switch {
	case !r.Ended(), rt.Suspended, s.OpenRuns.MayContinue(r):
	case r.RetainMs != nil:
		old = *r.RetainMs >= 0 && r.EndedAt+event.Time(*r.RetainMs) <= now
	default:
		old = rt.MaxAgeMs != nil && r.EndedAt+event.Time(*rt.MaxAgeMs) <= now
		surplus = rt.MaxRuns != nil && newer >= uint64(*rt.MaxRuns) && s.Retained() > uint64(*rt.MaxRuns)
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

// asks reports whether the run has a pending question.
func (l *threadLookup) asks(r *stored.Run, interrupts interruptReader) (bool, error) {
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

// needs decides whether a question or a caller still needs an ended run. The caller must hold the state's lock.
type needs struct {
	state      *State
	interrupts interruptReader // of [ThreadsOf] the run
	timeOfDay  event.Time
}

// ThreadsOf returns the threads whose questions can need a run.
func ThreadsOf(r *stored.Run) []event.ThreadID {
	if r.Caller() == "" {
		return []event.ThreadID{r.Thread}
	}
	return []event.ThreadID{r.Thread, event.CallerThread(r.Thread)}
}

// stays reports whether a run must not be purged. If it is old, its own pending questions end with it.
func (n needs) stays(r *stored.Run, old bool) (bool, error) {
	if needed, err := n.byQuestion(r, !old); needed || err != nil {
		return true, err
	}
	if needed, err := n.byWork(r); needed || err != nil {
		return true, err
	}
	if needed, err := ProtectsApproval(n.state, r, n.interrupts); needed || err != nil {
		return true, err
	}
	return n.byCaller(r)
}

// byWork reports whether the run has the first input of a later run that is open or waits for an answer.
func (n needs) byWork(r *stored.Run) (bool, error) {
	if n.state.Roster.Load().Level < event.LevelChanges || r.Work() != r.ID || r.Status != event.StatusWaiting && !r.Failed() {
		return false, nil
	}
	unfinished, err := n.unfinished(r.Thread)
	return slices.ContainsFunc(unfinished, func(later *stored.Run) bool { return later.SID != r.SID && later.Work() == r.ID }), err
}

// stayedBeforeEndings is stays before [event.LevelEndings].
func (n needs) stayedBeforeEndings(r *stored.Run, old bool) (bool, error) {
	if r.Caller() != "" && len(n.state.OpenRuns.InThread(event.CallerThread(r.Thread))) > 0 {
		return true, nil
	}
	if old {
		return false, nil
	}
	return n.state.asks(r, n.interrupts)
}

// byCaller reports whether the run is a child whose call can still be continued.
func (n needs) byCaller(r *stored.Run) (bool, error) {
	if r.Caller() == "" {
		return false, nil
	}
	caller, err := FindCaller(n.state, r)
	if err != nil || caller != nil && caller.Status == event.StatusCompleted {
		return false, err
	}
	unfinished, err := n.unfinished(event.CallerThread(r.Thread))
	for _, u := range unfinished { // by their order, because the caller itself can be purged
		if before, err := BeganBefore(n.state, u.Work(), r.SID); before || err != nil {
			return true, err
		}
	}
	for err == nil && caller != nil && caller.Failed() {
		var after Sequel
		if after, err = FindSequel(n.state, caller, event.LevelEndings, nil); after.Retry == nil {
			return !after.MovedOn, err
		}
		caller = after.Retry
	}
	return false, err
}

// unfinished returns the runs of a thread that are open or wait for an answer.
func (n needs) unfinished(thread event.ThreadID) (runs []*stored.Run, err error) {
	questions, err := n.undecided(thread)
	if err != nil {
		return nil, err
	}
	var ids []event.RunID
	for _, o := range n.state.OpenRuns.InThread(thread) {
		ids = append(ids, o.ID)
	}
	for _, i := range questions {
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

// byQuestion reports whether an open question needs the run. The run's own pending questions count only with own.
func (n needs) byQuestion(r *stored.Run, own bool) (bool, error) {
	questions, err := n.concerning(r)
	for _, i := range questions {
		switch {
		case !n.isOpen(i):
		case i.AskedBy != r.SID:
			if needed, err := n.isEvidence(r, i); needed || err != nil {
				return true, err
			}
		case own || n.atWork(i):
			return true, nil
		}
	}
	return false, err
}

// QuestionsThatNeed returns the questions whose answers could repeat an effect without the run. atWork is an open
// run that has answered one of them, or empty. Only the FSM goroutine can call it.
func QuestionsThatNeed(s *State, r *stored.Run) (questions []*stored.Interrupt, atWork event.RunID, err error) {
	n := needs{state: s, interrupts: s.InterruptsOf}
	all, err := n.concerning(r)
	for _, i := range all {
		needed, err := n.isEvidence(r, i)
		if err != nil {
			return nil, "", err
		}
		if needed {
			questions = append(questions, i)
		}
	}
	if at := slices.IndexFunc(questions, n.atWork); at >= 0 {
		atWork = questions[at].Answerer
	}
	return questions, atWork, err
}

// atWork reports whether the run that has answered a question is open. It can still give the answer back.
func (n needs) atWork(i *stored.Interrupt) bool { return n.state.OpenRuns.BySID[i.Answered] != nil }

// isOpen reports whether retention keeps runs for a question.
func (n needs) isOpen(i *stored.Interrupt) bool {
	return n.atWork(i) || StatusAt(i, n.timeOfDay) == event.InterruptPending
}

// concerning returns the questions that can need a run. No later run continues a completed one. But without an answer, it
// can have run the tool of a question that is still pending.
func (n needs) concerning(r *stored.Run) ([]*stored.Interrupt, error) {
	if hasResults := r.Used > 0 || !r.Strict && r.Tail > startAndEnd; r.Status == event.StatusCompleted && !hasResults {
		return nil, nil
	}
	return n.undecided(r.Thread)
}

// undecided returns the questions of a thread that can still get an answer, if only from a retry: see takesBack in
// package rules. They are sorted, so that each node reads the same runs.
func (n needs) undecided(thread event.ThreadID) (questions []*stored.Interrupt, err error) {
	t, err := n.state.FindThread(thread)
	if err != nil || t.Interrupts == 0 {
		return nil, err
	}
	all, err := n.interrupts(&t, thread)
	for _, i := range all {
		open := i.Status == event.InterruptPending || n.atWork(i)
		if !open && i.Answerer != "" && i.Answered == (stored.StreamID{}) {
			by, err := findNamed(n.state, i.Answerer)
			if err != nil {
				return nil, err
			}
			open = by != nil && by.Thread == thread && Unseen(by)
		}
		if open {
			questions = append(questions, i)
		}
	}
	slices.SortFunc(questions, CompareInterrupts)
	return questions, err
}

// isEvidence reports whether the run that answers a question needs r to learn what has been done already; see
// earlierRunsBegin in package project.
//
// An interrupt keeps these runs:
//
//   - Each run since the interrupt that did not succeed.
//   - The first completed run since the interrupt, if it has a tool result.
//   - If a retry has raised the interrupt, the runs that this retry continues.
//   - If it repeats an older interrupt, the failed runs before it, back to the last completed one.
func (n needs) isEvidence(r *stored.Run, i *stored.Interrupt) (bool, error) {
	if r.Status == event.StatusCompleted {
		return n.mayHaveClosed(r, i)
	}
	if r.SID.Order() > i.AskedBy.Order() { // an agent can also begin a tool without an answer
		return GivesBackAnswers(r) || r.Status != event.StatusWaiting && r.Tail > startAndEnd, nil
	}
	if r.SID == i.AskedBy { // a pending question ends with its run
		answerer := n.state.OpenRuns.BySID[i.Answered]
		if answerer == nil {
			return false, nil
		}
		gaveBack, _, err := n.lookBetween(r, answerer.Ordinal)
		return gaveBack, err
	}
	asker, err := findNamed(n.state, i.Asked)
	switch {
	case asker == nil: // the search reads questions before it takes the lock
		return false, err
	case r.Failed() && asker.First() == cmp.Or(r.First(), r.ID):
		return true, nil
	}
	// Until a run completes, a question can be the repetition of an older one.
	gaveBack, completed, err := n.lookBetween(r, asker.Ordinal)
	return gaveBack && !completed, err
}

// mayHaveClosed reports whether a completed run can have the result of a question's tool. Only the first one after the question
// can, because later ones have found the call as that one has left it.
func (n needs) mayHaveClosed(r *stored.Run, i *stored.Interrupt) (bool, error) {
	asker, err := findNamed(n.state, i.Asked)
	if asker == nil || asker.Ordinal > r.Ordinal || r.Ordinal-asker.Ordinal > mostBetween {
		return false, err
	}
	_, completed, err := n.lookBetween(asker, r.Ordinal)
	return !completed, err
}

// startAndEnd is the number of events of a run in which nothing has happened.
const startAndEnd = 2

// mostBetween limits how many places of a thread one decision reads.
const mostBetween = 100

// lookBetween reports whether one of the runs from r up to that place has given back an answer, and whether one has completed.
func (n needs) lookBetween(r *stored.Run, end event.Ordinal) (gaveBack, completed bool, err error) {
	for at := r.Ordinal; at < min(end, r.Ordinal+mostBetween); at++ {
		p, err := n.state.FindPlace(stored.Place{Thread: stored.FingerprintOf(r.Thread), Ordinal: at})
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
		gaveBack, completed = gaveBack || GivesBackAnswers(next), completed || next.Status == event.StatusCompleted
	}
	return gaveBack, completed, nil
}
