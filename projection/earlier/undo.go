package earlier

import (
	"math"
	"slices"
)

// A retry tries the failures again that have ended the agent. It also tries another failed step again, unless the agent has
// gone on without it: a later step has built on the failure, or the step has lost a race against a deadline. A step has built
// on a failure if it was called after it, in the same scope, and it or a step inside it has finished. Cancels and interruptions
// count as failures. A step whose function has returned is never tried again.

// never is after all records.
var never = moment{math.MaxInt, math.MaxInt}

// undoing sets undone and optional in the records of failed runs.
type undoing struct {
	byCause bool     // see [event.RetryNote]
	lost    bool     // the run has only lacked a host, so its waits go on
	outrun  []string // the result: the steps without an end that have lost a race against a deadline
}

// undo decides about the steps of a scope whose function runs again. causes are those whose failures have ended it.
func (u *undoing) undo(s *scope, causes []*call) {
	built, outrun := s.lastBuilt(causes, u.byCause), s.outrun()
	first := never // of the failures that are tried again
	var again []*call
	for _, c := range s.calls {
		var inner []*call
		switch {
		case slices.ContainsFunc(c.failures, func(m *mark) bool { return m.final }):
			continue
		case slices.Contains(causes, c):
			inner = c.inner.causes(c.thrown())
		case c.inherited, c.failed() && built.after(c.ended), c.result != nil && !c.failed():
			continue
		case u.byCause && outrun(c) && c.failed():
			continue
		case u.byCause && outrun(c):
			u.outrun = append(u.outrun, c.name)
		}
		for _, m := range c.failures {
			m.undone = true
		}
		if c.failed() && c.ended.place < first.place {
			first = c.ended
		}
		again = append(again, c)
		u.undo(&c.inner, inner)
	}
	for _, c := range s.calls {
		if c.begun && (u.byCause || !c.built) && c.called.after(first) {
			for _, m := range c.marks {
				m.optional = true
			}
		}
		// A deadline that has passed meanwhile must not win against the step that is tried again.
		if c.timer && c.result != nil && c.result.empty && c.ended.place > first.place && u.byCause {
			c.forget()
		}
	}
	for _, c := range again {
		if c.timer && c.result == nil && (!u.lost || first != never) && u.byCause {
			c.forget()
		}
	}
}

// forget removes the records of a wait, so that its time starts again.
func (c *call) forget() {
	for _, m := range c.marks {
		m.undone = m.undone || m.name == c.name && (m.kind != success || m.empty)
	}
}

// lastBuilt returns the latest call that has led to a finished step. What began after the end of the function does not count.
func (s *scope) lastBuilt(causes []*call, byCause bool) (built moment) {
	for _, c := range s.calls {
		if c.built && !(byCause && c.late) && (len(causes) == 0 || !c.called.after(causes[0].ended)) {
			built = built.orLater(c.called)
		}
	}
	return built
}

// outrun returns a test for steps that have lost a race against a deadline: a wait that was called together with the step
// has come to its time first, and the function has then called a further step.
func (s *scope) outrun() func(*call) bool {
	var last moment
	deadlines := map[int]moment{} // the first one, by the number of results before its call
	for _, c := range s.calls {
		if c.ordered && !c.late {
			last = last.orLater(c.called)
		}
		if old, ok := deadlines[c.called.results]; c.timer && c.result != nil && c.result.empty && (!ok || c.ended.place < old.place) {
			deadlines[c.called.results] = c.ended
		}
	}
	return func(c *call) bool {
		deadline, ok := deadlines[c.called.results]
		return ok && c.ordered && !c.timer && last.after(deadline) && (c.open() || c.ended.place > deadline.place)
	}
}
