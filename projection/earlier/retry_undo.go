package earlier

import (
	"math"
	"slices"

	"github.com/runlog/runlog/event"
)

// A retry tries the failures again that have ended the agent. It also tries another failed step again, unless the agent has
// gone on without it: see handled_failures.go. Cancels and interruptions count as failures. A step whose function has returned is
// never tried again.

// never is after all records.
var never = moment{math.MaxInt, math.MaxInt}

// undoing sets undone and optional in the records of failed runs.
type undoing struct {
	note event.RetryNote
	lost bool // the run has only lacked a host, so its waits go on

	// These are the result.
	outrun    []string // the steps without an outcome that have lost a race, or may have
	doubts    event.RetryDoubts
	continued []string // the steps that run again, or go on
}

// undo decides about the steps of a scope whose function runs again. causes are those whose failures have ended it. If the
// step around it was cancelled, since is the place of the failure that may have caused this.
func (u *undoing) undo(s *scope, causes []*call, since int) {
	h := s.handling(causes, u.note)
	again, first := u.choose(s, h, causes, since)
	for _, c := range s.calls {
		if !again[c] {
			continue
		}
		for _, m := range c.failures {
			m.undone = true
		}
		var inner []*call
		if slices.Contains(causes, c) {
			inner = c.inner.causes(c.thrown())
		}
		if c.isCancelled() {
			u.undo(&c.inner, inner, min(since, first.place))
		} else {
			u.undo(&c.inner, inner, never.place)
		}
	}
	for _, c := range s.calls {
		if c.begun && (u.note.ByCause || !c.built) && c.called.after(first) {
			for _, m := range c.marks {
				m.optional = true
			}
		}
		// A deadline that has passed meanwhile must not win against the step that is tried again.
		hasPassed := c.isOver() && c.ended.place > first.place && !h.hasReactedTo(c)
		isOpen := again[c] && c.timer && c.result == nil && (!u.lost || first != never)
		if (hasPassed || isOpen) && u.note.ByCause {
			c.forget()
		}
	}
}

// choose returns the steps that run again or go on, and the first of their failures.
func (u *undoing) choose(s *scope, h *handling, causes []*call, since int) (again map[*call]bool, first moment) {
	again, first = map[*call]bool{}, never
	add := func(c *call) {
		if again[c] = true; c.failed() && c.ended.place < first.place {
			first = c.ended
		}
	}
	verdicts := make(map[*call]verdict, len(s.calls))
	for _, c := range s.calls {
		if verdicts[c] = h.verdict(c); verdicts[c] == repeat || c.open() || verdicts[c] == doubt && u.note.RetryKept {
			add(c)
		}
	}
	// A cancel that stays must happen again, or the run diverges. So each cancel goes that a failure can have caused. If the
	// step has lost a race after all, the replay lets the program cancel it before it starts.
	for _, c := range s.calls {
		if u.note.ByCancel && verdicts[c] != settled && c.mayBeCancelledBy(first, since) {
			add(c)
		}
	}
	firstDoubt := never
	for _, c := range s.calls {
		if verdicts[c] == doubt && !again[c] && c.ended.place < firstDoubt.place {
			firstDoubt = c.ended
		}
	}
	for _, c := range s.calls {
		u.report(c, verdicts[c], again[c])
		// With retryKept, these cancels would go, too. So the user must hear of them.
		if v := verdicts[c]; !again[c] && (v == handled || v == loser) && !c.timer && c.mayBeCancelledBy(firstDoubt, never.place) {
			u.doubts.Failed = append(u.doubts.Failed, c.name)
		}
	}
	return again, first
}

// report adds a step to the result.
func (u *undoing) report(c *call, v verdict, again bool) {
	hasOutcome := c.failed() && !c.hasCancel()
	mayBeCancelledAgain := v == loser && again && c.hasCancel() // only the replay shows that
	isDoubt := v == doubt || mayBeCancelledAgain
	isSureToRun := again && (hasOutcome || v == repeat || v == handled)
	switch {
	case isSureToRun, isDoubt && u.note.RetryKept:
		u.continued = append(u.continued, c.name)
	case isDoubt && hasOutcome:
		u.doubts.Failed = append(u.doubts.Failed, c.name)
	case isDoubt:
		u.outrun, u.doubts.Open = append(u.outrun, c.name), append(u.doubts.Open, c.name)
	case v == loser && c.open():
		u.outrun = append(u.outrun, c.name)
	}
}

// forget removes the records of a wait, so that its time starts again.
func (c *call) forget() {
	for _, m := range c.marks {
		m.undone = m.undone || m.name == c.name && (m.kind != success || m.empty)
	}
}
