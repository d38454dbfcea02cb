package earlier

import (
	"slices"

	"github.com/runlog/runlog/event"
)

// A retry runs failed steps again. But it must not repeat a failed step that the program has handled, because the program could then
// take another path than its stored steps. This file classifies the steps of one scope, which is the agent's function or the function
// of a step. Here a "call" is the call of a step, a "wait" is a step that waits until a time, and a "branch" is one of several parallel
// tasks. A [moment] is a point in the scope's history.
//
// The function has continued without a step in three cases:
//
//   - A later step has built on the failure. That step was called after the failure, and it or a step inside it has finished.
//   - The program has said that the step has lost a race. Python's run.race stores this. A cancel says it, too, if it came after
//     the result of another step, and a further step has followed.
//   - A wait has come to its time while the step was open, and a further step has followed.
//
// The records do not say which branch has called a step. So the last case is a guess. The first one is a guess, too, unless the
// step ran alone and the next call came directly after it. Otherwise the later step can belong to another branch, or be the next
// item of a worker, and the failure may still end the agent.

// stepClass says what a retry does with a step.
type stepClass uint8

const (
	stepDone        stepClass = iota // it has finished, or can never run again
	failureHandled                   // its failure stays, because a later step has built on it
	lostRace                         // it has lost a race, and does not run again
	probablyHandled                  // it seems to be handled, or to have lost a race. It runs again only with [event.RetryNote.RetryKept]
	runAgain                         // it runs again, or goes on
)

// handling is what the function of a scope has done after the ends of its steps.
type handling struct {
	note            event.RetryNote
	causes          []*stepCall
	lastProductive  moment             // the latest call that has led to a finished step
	last            moment             // the latest call before the function's end
	deadlines       map[int]moment     // the first wait that is over, by the number of results before its call
	followed        map[*stepCall]bool // a call came directly after the outcome of this step
	parallel        map[*stepCall]bool // this step has overlapped with another one
	passedDeadlines []int              // the positions at which waits were over and a call directly followed, in their order
	stopped         map[*stepCall]bool // another step was cancelled directly after the outcome of this one, or has lost to it
}

// handling collects what the scope's function has done. causes are the steps whose failures have ended that function.
func (s *scope) handling(causes []*stepCall, note event.RetryNote) *handling {
	h := &handling{note: note, causes: causes, deadlines: map[int]moment{}, followed: map[*stepCall]bool{}, stopped: map[*stepCall]bool{}}
	h.parallel = s.overlapping()
	for _, c := range s.calls {
		if c.hasFinishedStep && !(note.ByCause && c.afterThrow) && (len(causes) == 0 || !c.called.after(causes[0].ended)) {
			h.lastProductive = h.lastProductive.orLater(c.called)
		}
		if c.ordered && !c.afterThrow {
			h.last = h.last.orLater(c.called)
			h.followed[s.outcomeBefore(c.called)] = true
		}
		if old, ok := h.deadlines[c.called.results]; c.isOver() && (!ok || c.ended.position < old.position) {
			h.deadlines[c.called.results] = c.ended
		}
		h.stopped[c.lostTo], h.stopped[c.cancelledAfter] = true, true
	}
	for _, c := range s.outcomes {
		if c.isOver() && h.followed[c] {
			h.passedDeadlines = append(h.passedDeadlines, c.ended.position)
		}
	}
	slices.Sort(h.passedDeadlines)
	return h
}

// overlapping returns the steps that were open together with another one. Waits for a time do not count.
func (s *scope) overlapping() map[*stepCall]bool {
	calls := slices.DeleteFunc(slices.Clone(s.calls), func(c *stepCall) bool { return !c.ordered || c.timer })
	slices.SortFunc(calls, func(a, b *stepCall) int { return a.called.position - b.called.position })
	overlaps := map[*stepCall]bool{}
	var longest *stepCall // of the earlier calls, the one that ends last
	for _, c := range calls {
		if longest != nil && longest.isOpenAt(c.called) {
			overlaps[longest], overlaps[c] = true, true
		}
		if longest == nil || !longest.open() && c.isOpenAt(longest.ended) {
			longest = c
		}
	}
	return overlaps
}

func (c *stepCall) isOpenAt(m moment) bool { return c.open() || c.ended.position > m.position }

// classify decides what a retry does with a step of the scope.
func (h *handling) classify(c *stepCall) stepClass {
	switch {
	case slices.ContainsFunc(c.failures, func(m *retryRecord) bool { return m.final }):
		return stepDone
	case slices.Contains(h.causes, c):
		return runAgain
	case c.inherited, c.result != nil && !c.failed():
		return stepDone
	case c.isGivenUp():
		return lostRace
	case c.failed() && h.lastProductive.after(c.ended):
		return h.classifyBuiltOn(c)
	case c.isCancelled():
		return h.classifyCancelled(c)
	case h.note.ByCause && h.isOutrun(c), h.note.ByCancel && h.hasMissedDeadline(c), c.lostTo.hasSucceeded():
		return probablyHandled
	}
	return runAgain
}

// classifyBuiltOn classifies a failed step after which the function has called another step that has finished.
func (h *handling) classifyBuiltOn(c *stepCall) stepClass {
	_, isTool := callOf(c.name) // a model has got its failure as a result
	switch {
	case c.isCancelled() && h.classifyCancelled(c) == lostRace:
		return lostRace
	case h.followed[c] && !h.parallel[c], c.isCancelled(), isTool, isPackageStep(c.name):
		return failureHandled
	}
	return probablyHandled
}

// classifyCancelled classifies a cancelled step. It can have lost a race to the step whose outcome came before the cancel.
func (h *handling) classifyCancelled(c *stepCall) stepClass {
	winner := c.cancelledAfter
	switch {
	case !winner.hasSucceeded() || c.called.after(winner.ended):
		return runAgain
	case c.hasCancel() && h.last.after(c.ended):
		return lostRace
	case !c.hasCancel() && h.last.after(winner.ended): // its record does not say whether that call came after the cancel
		return probablyHandled
	}
	return runAgain
}

// hasReactedTo reports whether the function is known to have acted on the outcome of a step.
func (h *handling) hasReactedTo(c *stepCall) bool {
	return h.note.ByCancel && (h.followed[c] || h.stopped[c])
}

// isOutrun reports whether a step seems to have lost a race against a timeout: a wait began together with it, ended first, and the
// function then called another step.
func (h *handling) isOutrun(c *stepCall) bool {
	deadline, ok := h.deadlines[c.called.results]
	return ok && c.ordered && !c.timer && h.last.after(deadline) && (c.open() || c.ended.position > deadline.position)
}

// hasMissedDeadline is like isOutrun for a step that began before or after the wait, such as the second step of a branch.
func (h *handling) hasMissedDeadline(c *stepCall) bool {
	next, _ := slices.BinarySearch(h.passedDeadlines, c.called.position)
	return c.ordered && !c.timer && next < len(h.passedDeadlines) && c.isOpenAt(moment{position: h.passedDeadlines[next]})
}
