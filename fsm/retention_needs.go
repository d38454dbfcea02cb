package fsm

import (
	"cmp"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// needs decides whether a question or a caller still needs an ended run. The caller must hold the state's lock.
type needs struct {
	state      *state
	interrupts interruptReader // of [threadsOf] the run
	timeOfDay  event.Time
}

// threadsOf returns the threads whose questions can need a run.
func threadsOf(r *stored.Run) []event.ThreadID {
	if r.Dispatch.OrZero().Caller == "" {
		return []event.ThreadID{r.Thread}
	}
	return []event.ThreadID{r.Thread, event.CallerThread(r.Thread)}
}

// stays reports whether a run must not be purged. If it is old, its own pending questions end with it.
func (n needs) stays(r *stored.Run, old bool) (bool, error) {
	if needed, err := n.byQuestion(r, !old); needed || err != nil {
		return true, err
	}
	return n.byCaller(r)
}

// stayedBeforeEndings is stays before [event.LevelEndings].
func (n needs) stayedBeforeEndings(r *stored.Run, old bool) (bool, error) {
	if r.Dispatch.OrZero().Caller != "" && len(n.state.openRuns.InThread(event.CallerThread(r.Thread))) > 0 {
		return true, nil
	}
	if old {
		return false, nil
	}
	return n.state.asks(r, n.interrupts)
}

// byCaller reports whether the run is a child whose call can still be continued: by its caller, by a retry of the caller, or by
// the run that answers a question.
func (n needs) byCaller(r *stored.Run) (bool, error) {
	id := r.Dispatch.OrZero().Caller
	if id == "" {
		return false, nil
	}
	caller, err := n.state.find(id)
	switch {
	case errors.Is(err, event.ErrRunDeleted):
		return false, nil
	case err != nil || !caller.Ended() || n.state.openRuns.MayContinue(caller):
		return true, err
	}
	if needed, err := n.byQuestion(caller, true); needed || err != nil {
		return true, err
	}
	for caller.Failed() {
		after, err := findSequel(n.state, caller, event.LevelEndings)
		if after.retry == nil || err != nil {
			return !after.movedOn, err
		}
		caller = after.retry
	}
	return false, nil
}

// byQuestion reports whether an open question needs the run. The run's own pending questions count only with own.
func (n needs) byQuestion(r *stored.Run, own bool) (bool, error) {
	questions, err := n.undecided(r)
	for _, i := range questions {
		answered := n.atWork(i)
		switch {
		case !answered && statusAt(i, n.timeOfDay) != event.InterruptPending:
		case i.AskedBy != r.SID:
			if needed, err := n.isEvidence(r, i); needed || err != nil {
				return true, err
			}
		case own || answered:
			return true, nil
		}
	}
	return false, err
}

// questionsFor returns the questions whose answers could repeat an effect without the run.
func (n needs) questionsFor(r *stored.Run) (questions []*stored.Interrupt, err error) {
	all, err := n.undecided(r)
	for _, i := range all {
		needed, err := n.isEvidence(r, i)
		if err != nil {
			return nil, err
		}
		if needed {
			questions = append(questions, i)
		}
	}
	return questions, err
}

// atWork reports whether the run that has answered a question is open. It can still give the answer back.
func (n needs) atWork(i *stored.Interrupt) bool { return n.state.openRuns.BySID[i.Answered] != nil }

// undecided returns the questions of the run's thread that can still get an answer, if only from a retry: see [takesBack]. They
// are sorted, so that each node reads the same runs. A completed run matters to none of them.
func (n needs) undecided(r *stored.Run) (questions []*stored.Interrupt, err error) {
	if r.Status == event.StatusCompleted {
		return nil, nil
	}
	t, err := n.state.findThread(r.Thread)
	if err != nil || t.Interrupts == 0 {
		return nil, err
	}
	all, err := n.interrupts(&t, r.Thread)
	for _, i := range all {
		open := i.Status == event.InterruptPending || n.atWork(i)
		if !open && i.Answerer != "" && i.Answered == (stored.StreamID{}) {
			by, err := n.state.find(i.Answerer)
			if err != nil && !errors.Is(err, event.ErrRunDeleted) {
				return nil, err
			}
			open = err == nil && unseen(by)
		}
		if open {
			questions = append(questions, i)
		}
	}
	slices.SortFunc(questions, compareInterrupts)
	return questions, err
}

// isEvidence reports whether the run that answers a question needs r to learn what has been done already; see
// [earlierRunsBegin].
func (n needs) isEvidence(r *stored.Run, i *stored.Interrupt) (bool, error) {
	if r.SID.Order() > i.AskedBy.Order() { // an agent can also begin a tool without an answer
		return givesBackAnswers(r) || r.Status != event.StatusWaiting && r.Tail > startAndEnd, nil
	}
	if r.SID == i.AskedBy { // a pending question ends with its run
		answerer := n.state.openRuns.BySID[i.Answered]
		if answerer == nil {
			return false, nil
		}
		gaveBack, _, err := n.lookBetween(r, answerer.Ordinal)
		return gaveBack, err
	}
	asker, err := n.state.find(i.Asked)
	switch {
	case errors.Is(err, event.ErrRunDeleted): // since the search has read the question
		return false, nil
	case err != nil || r.Failed() && asker.First() == cmp.Or(r.First(), r.ID):
		return true, err
	}
	// Until a run completes, a question can be the repetition of an older one.
	gaveBack, completed, err := n.lookBetween(r, asker.Ordinal)
	return gaveBack && !completed, err
}

// startAndEnd is the number of events of a run in which nothing has happened.
const startAndEnd = 2

// mostBetween limits how many places of a thread one decision reads.
const mostBetween = 100

// lookBetween reports whether one of the runs from r up to that place has given back an answer, and whether one has completed.
func (n needs) lookBetween(r *stored.Run, end event.Ordinal) (gaveBack, completed bool, err error) {
	for at := r.Ordinal; at < min(end, r.Ordinal+mostBetween); at++ {
		p, err := n.state.findPlace(stored.Place{Thread: stored.FingerprintOf(r.Thread), Ordinal: at})
		if err != nil {
			return false, false, err
		}
		if p.Gone() {
			continue
		}
		next, err := n.state.findRun(p.SID)
		if err != nil {
			return false, false, err
		}
		gaveBack, completed = gaveBack || givesBackAnswers(next), completed || next.Status == event.StatusCompleted
	}
	return gaveBack, completed, nil
}
