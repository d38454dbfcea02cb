package earlier

import (
	"slices"

	"github.com/runlog/runlog/event"
)

// The function of a scope has gone on without a step in three cases.
//
//   - A later step has built on its failure: it was called after it, and it or a step inside it has finished.
//   - The program has said that the step has lost a race. Python's run.race stores this. A cancel says it, too, if it came after
//     the result of another step, and a further step has followed.
//   - A wait has come to its time while the step was open, and a further step has followed.
//
// The records do not say which branch has called a step. So the last case is a guess. So is the first one, unless the step ran
// alone and the next call came directly after it. Otherwise the later step can belong to another branch, or be the next item
// of a worker, and the failure may still end the agent.

// verdict says what a retry does with a step.
type verdict uint8

const (
	settled verdict = iota // it has finished, or can never run again
	handled                // its failure stays, because a later step has built on it
	loser                  // it has lost a race, and does not run again
	doubt                  // it looks handled, or like a loser. It runs again only with [event.RetryNote.RetryKept]
	repeat                 // it runs again, or goes on
)

// handling is what the function of a scope has done after the ends of its steps.
type handling struct {
	note      event.RetryNote
	causes    []*call
	built     moment         // the latest call that has led to a finished step
	last      moment         // the latest call before the function's end
	deadlines map[int]moment // the first wait that is over, by the number of results before its call
	followed  map[*call]bool // a call came directly after the outcome of this step
	parallel  map[*call]bool // this step has overlapped with another one
	passed    []int          // the places at which waits were over and a call directly followed, in their order
	stopped   map[*call]bool // another step was cancelled directly after the outcome of this one, or has lost to it
}

// handling takes the steps whose failures have ended the function.
func (s *scope) handling(causes []*call, note event.RetryNote) *handling {
	h := &handling{note: note, causes: causes, deadlines: map[int]moment{}, followed: map[*call]bool{}, stopped: map[*call]bool{}}
	h.parallel = s.overlapping()
	for _, c := range s.calls {
		if c.built && !(note.ByCause && c.late) && (len(causes) == 0 || !c.called.after(causes[0].ended)) {
			h.built = h.built.orLater(c.called)
		}
		if c.ordered && !c.late {
			h.last = h.last.orLater(c.called)
			h.followed[s.outcomeBefore(c.called)] = true
		}
		if old, ok := h.deadlines[c.called.results]; c.isOver() && (!ok || c.ended.place < old.place) {
			h.deadlines[c.called.results] = c.ended
		}
		h.stopped[c.lostTo], h.stopped[c.cancelledAfter] = true, true
	}
	for _, c := range s.outcomes {
		if c.isOver() && h.followed[c] {
			h.passed = append(h.passed, c.ended.place)
		}
	}
	slices.Sort(h.passed)
	return h
}

// overlapping returns the steps that were open together with another one. Waits for a time do not count.
func (s *scope) overlapping() map[*call]bool {
	calls := slices.DeleteFunc(slices.Clone(s.calls), func(c *call) bool { return !c.ordered || c.timer })
	slices.SortFunc(calls, func(a, b *call) int { return a.called.place - b.called.place })
	overlaps := map[*call]bool{}
	var longest *call // of the earlier calls, the one that ends last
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

func (c *call) isOpenAt(m moment) bool { return c.open() || c.ended.place > m.place }

func (h *handling) verdict(c *call) verdict {
	switch {
	case slices.ContainsFunc(c.failures, func(m *mark) bool { return m.final }):
		return settled
	case slices.Contains(h.causes, c):
		return repeat
	case c.inherited, c.result != nil && !c.failed():
		return settled
	case c.isGivenUp():
		return loser
	case c.failed() && h.built.after(c.ended):
		return h.ofBuiltOn(c)
	case c.isCancelled():
		return h.ofCancelled(c)
	case h.note.ByCause && h.isOutrun(c), h.note.ByCancel && h.hasMissedDeadline(c), c.lostTo.hasSucceeded():
		return doubt
	}
	return repeat
}

// ofBuiltOn judges a failed step after which another one has been called, and has finished.
func (h *handling) ofBuiltOn(c *call) verdict {
	_, isTool := callOf(c.name) // a model has got its failure as a result
	switch {
	case c.isCancelled() && h.ofCancelled(c) == loser:
		return loser
	case h.followed[c] && !h.parallel[c], c.isCancelled(), isTool, ofPackage(c.name):
		return handled
	}
	return doubt
}

func (h *handling) ofCancelled(c *call) verdict {
	winner := c.cancelledAfter
	switch {
	case !winner.hasSucceeded() || c.called.after(winner.ended):
		return repeat
	case c.hasCancel() && h.last.after(c.ended):
		return loser
	case !c.hasCancel() && h.last.after(winner.ended): // its record does not say whether that call came after the cancel
		return doubt
	}
	return repeat
}

// hasReactedTo reports whether the function is known to have acted on the outcome of a step.
func (h *handling) hasReactedTo(c *call) bool {
	return h.note.ByCancel && (h.followed[c] || h.stopped[c])
}

// isOutrun reports whether a step looks as if it has lost a race against a deadline.
func (h *handling) isOutrun(c *call) bool {
	deadline, ok := h.deadlines[c.called.results]
	return ok && c.ordered && !c.timer && h.last.after(deadline) && (c.open() || c.ended.place > deadline.place)
}

// hasMissedDeadline is like isOutrun for a step that began before or after the wait, such as the second step of a branch.
func (h *handling) hasMissedDeadline(c *call) bool {
	next, _ := slices.BinarySearch(h.passed, c.called.place)
	return c.ordered && !c.timer && next < len(h.passed) && c.isOpenAt(moment{place: h.passed[next]})
}
