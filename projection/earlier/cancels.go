package earlier

import "slices"

// A program cancels a step in two ways. Python cancels its task, and JavaScript and Go cancel a wait: the step gets a record
// of the cancel, and never returns. Or Go cancels the context of a function: the step fails, and its record has cancelledAfter.
//
// All of this needs [event.RetryNote.ByCancel]. Without it, each cancel counts as a failure at the place of its record.

// takeByCancel is [call.take] with the knowledge of cancels.
func (c *call) takeByCancel(m *mark, place int) {
	switch {
	case m.kind == cancel:
		c.takeCancel(m, place)
	case c.hasCancel() && m.kind == success: // the function has not got it
		c.result = m
	case c.hasCancel() && m.kind.isOutcome():
		c.failures = append(c.failures, m)
	default:
		c.take(m, place)
		if m.cancelled {
			c.cancel, c.cancelledAfter = m, c.in.byName[m.cancelledAfter]
		}
	}
}

// takeCancel notes the record of a cancel. The function never gets the step's outcome, also if that was stored.
func (c *call) takeCancel(m *mark, place int) {
	s := c.in
	if at := slices.Index(s.outcomes, c); at >= 0 {
		s.outcomes = slices.Delete(s.outcomes, at, at+1)
		for _, later := range s.outcomes[at:] {
			later.ended.results--
		}
	}
	c.failures, c.cancel, c.ended = append(c.failures, m), m, moment{place, len(s.outcomes)}
	if m.seen >= 0 {
		c.ended.results = min(m.seen, len(s.outcomes))
	}
	c.cancelledAfter = s.outcomeBefore(c.ended)
}

// outcomeBefore returns the step whose outcome the function had got last at a moment, or nil. The failure of a cancelled
// function does not count, because it only follows from the cancel.
func (s *scope) outcomeBefore(m moment) *call {
	for _, c := range slices.Backward(s.outcomes[:min(m.results, len(s.outcomes))]) {
		if !c.isCancelled() {
			return c
		}
	}
	return nil
}

func (c *call) isCancelled() bool { return c.cancel != nil }

// hasCancel reports whether the step has the record of a cancel, which a host waits for.
func (c *call) hasCancel() bool { return c.cancel != nil && c.cancel.kind == cancel }

// mayBeCancelledBy reports whether a failure can have caused the cancel of the step: first in its own scope, or the one at the
// place since in a scope around it.
func (c *call) mayBeCancelledBy(first moment, since int) bool {
	switch {
	case !c.isCancelled():
		return false
	case c.ended.place > since:
		return true
	case c.hasCancel():
		return c.ended.after(first)
	}
	before := c.cancelledAfter
	return before != nil && before.failed() && before.ended.place >= first.place
}
