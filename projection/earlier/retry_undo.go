package earlier

import (
	"math"
	"slices"

	"github.com/runlog/runlog/event"
)

// A retry replays the step records of the failed runs. To "undo" a record means to leave it out, so that its step runs again. This file
// decides which records are undone, one scope at a time. A scope is the agent's function, or the function of one step.
//
// The steps whose failures have ended the agent run again. Any other failed step runs again too, unless the agent has continued without
// it: see handled_failures.go. Cancels and interruptions count as failures. A step whose function has returned never runs again.
//
// Steps that were called after an undone failure become "optional": the retry need not call them, because it may take another path.

// never is a moment after all records. As the moment of a failure, it means that there is none.
var never = moment{math.MaxInt, math.MaxInt}

// undoPlan sets undone and optional in the records of failed runs.
type undoPlan struct {
	note event.RetryNote
	lost bool // the run has only lacked a host, so its waits go on

	// These are the result.
	outrun    []string          // the steps without an outcome that have lost a race, or may have
	doubts    event.RetryDoubts // the steps that stay only by a guess
	continued []string          // the steps that run again, or go on
}

// undo marks the records of a scope whose function runs again, and recurses into the steps that run again. causes are the steps whose
// failures have ended the function. If the step around the scope was cancelled, since is the position of the failure that may have
// caused that cancel. Otherwise it is never.position.
func (u *undoPlan) undo(s *scope, causes []*stepCall, since int) {
	h := s.handling(causes, u.note)
	again, first := u.choose(s, h, causes, since)
	for _, c := range s.calls {
		if !again[c] {
			continue
		}
		for _, m := range c.failures {
			m.undone = true
		}
		var inner []*stepCall
		if slices.Contains(causes, c) {
			inner = c.inner.causes(c.thrown())
		}
		if c.isCancelled() {
			u.undo(&c.inner, inner, min(since, first.position))
		} else {
			u.undo(&c.inner, inner, never.position)
		}
	}
	for _, c := range s.calls {
		if c.begun && (u.note.ByCause || !c.hasFinishedStep) && c.called.after(first) {
			for _, m := range c.records {
				m.optional = true
			}
		}
		// A deadline that has passed meanwhile must not win against the step that is tried again.
		hasPassed := c.isOver() && c.ended.position > first.position && !h.hasReactedTo(c)
		isOpen := again[c] && c.timer && c.result == nil && (!u.lost || first != never)
		if (hasPassed || isOpen) && u.note.ByCause {
			c.restartWait()
		}
	}
}

// choose returns the steps that run again or go on, and the first of their failures.
func (u *undoPlan) choose(s *scope, h *handling, causes []*stepCall, since int) (again map[*stepCall]bool, first moment) {
	again, first = map[*stepCall]bool{}, never
	add := func(c *stepCall) {
		again[c] = true
		if c.failed() && c.ended.position < first.position {
			first = c.ended
		}
	}
	classes := make(map[*stepCall]stepClass, len(s.calls))
	for _, c := range s.calls {
		class := h.classify(c)
		classes[c] = class
		if class == runAgain || c.open() || class == probablyHandled && u.note.RetryKept {
			add(c)
		}
	}
	// A cancel that stays must happen again, or the run diverges. So each cancel is undone that a failure can have caused. If the
	// step has lost a race after all, the replay lets the program cancel it before it starts.
	for _, c := range s.calls {
		if u.note.ByCancel && classes[c] != stepDone && c.mayBeCancelledBy(first, since) {
			add(c)
		}
	}
	firstGuess := never
	for _, c := range s.calls {
		if classes[c] == probablyHandled && !again[c] && c.ended.position < firstGuess.position {
			firstGuess = c.ended
		}
	}
	for _, c := range s.calls {
		u.report(c, classes[c], again[c])
		// With retryKept, these cancels would be undone, too. So they are reported to the user.
		if class := classes[c]; !again[c] && (class == failureHandled || class == lostRace) && !c.timer && c.mayBeCancelledBy(firstGuess, never.position) {
			u.doubts.Failed = append(u.doubts.Failed, c.name)
		}
	}
	return again, first
}

// report adds a step to the plan's lists outrun, doubts and continued, as far as they apply. again says that [undoPlan.choose] chose it.
func (u *undoPlan) report(c *stepCall, class stepClass, again bool) {
	hasOutcome := c.failed() && !c.hasCancel()
	mayBeCancelledAgain := class == lostRace && again && c.hasCancel() // only the replay shows that
	isGuess := class == probablyHandled || mayBeCancelledAgain
	isSureToRun := again && (hasOutcome || class == runAgain || class == failureHandled)
	switch {
	case isSureToRun, isGuess && u.note.RetryKept:
		u.continued = append(u.continued, c.name)
	case isGuess && hasOutcome:
		u.doubts.Failed = append(u.doubts.Failed, c.name)
	case isGuess:
		u.outrun, u.doubts.Open = append(u.outrun, c.name), append(u.doubts.Open, c.name)
	case class == lostRace && c.open():
		u.outrun = append(u.outrun, c.name)
	}
}

// restartWait removes the records of a wait, so that its time starts again.
func (c *stepCall) restartWait() {
	for _, m := range c.records {
		m.undone = m.undone || m.name == c.name && (m.kind != success || m.empty)
	}
}
