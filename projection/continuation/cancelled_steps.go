package continuation

import "slices"

// When one of several parallel steps fails, a program often cancels the others. A retry of the failed run must run those steps again,
// but not a step that was cancelled for another reason. This file records when each step was cancelled, so that the retry can tell
// whether a failure can have caused the cancel.
//
// A scope is the agent's function, or the function of one step. A [stepCall] is one step that a scope has called, and its outcome is
// its result or failure. A position is an index among the step records. A [moment] is a position together with results, the
// number of outcomes that the scope's function had got by then. A step's field ended is the moment of its outcome or its cancel.
//
// A program cancels a step in two ways:
//
//   - Python cancels its task, and JavaScript and Go cancel a wait. The step gets a record of the cancel, and never returns.
//   - Go cancels the context of a function. The step fails, and its record has cancelledAfter.
//
// All of this needs [retries.Note.ByCancel]. Without it, each cancel counts as a failure at the position of its record.

// applyWithCancels updates the step with its next record, as [stepCall.apply] does, and also tracks cancels.
func (c *stepCall) applyWithCancels(rec *retryRecord, position int) {
	switch {
	case rec.kind == cancel:
		c.applyCancel(rec, position)
	// An outcome that is stored after the cancel is kept. But the function of the scope has never got it, so it does not go
	// through apply, which would add it to the scope's outcomes.
	case c.hasCancelRecord() && rec.kind == success:
		c.result = rec
	case c.hasCancelRecord() && rec.kind.isOutcome():
		c.failures = append(c.failures, rec)
	default:
		c.apply(rec, position)
		if rec.cancelled { // the second way: this failure came after the cancel of a Go context
			c.cancel, c.cancelledAfter = rec, c.parent.byName[rec.cancelledAfter]
		}
	}
}

// applyCancel applies the record of a cancel. The function of the scope never gets the step's outcome, even if that was stored.
func (c *stepCall) applyCancel(rec *retryRecord, position int) {
	s := c.parent
	// If the step has an outcome already, take it out of the scope's outcomes. Each later outcome then has one less before it.
	if at := slices.Index(s.outcomes, c); at >= 0 {
		s.outcomes = slices.Delete(s.outcomes, at, at+1)
		for _, later := range s.outcomes[at:] {
			later.ended.results--
		}
	}
	c.failures, c.cancel, c.ended = append(c.failures, rec), rec, moment{position, len(s.outcomes)}
	// seen is the host's own count of the outcomes that the function had got at the cancel, or -1 if the record has none.
	if rec.seen >= 0 {
		c.ended.results = min(rec.seen, len(s.outcomes))
	}
	c.cancelledAfter = s.outcomeBefore(c.ended)
}

// outcomeBefore returns the step whose outcome the function had got last at a moment, or nil. The failure of a cancelled
// function does not count, because it only follows from the cancel.
func (s *scope) outcomeBefore(m moment) *stepCall {
	for _, c := range slices.Backward(s.outcomes[:min(m.results, len(s.outcomes))]) {
		if !c.isCancelled() {
			return c
		}
	}
	return nil
}

// isCancelled reports whether the step was cancelled in either way.
func (c *stepCall) isCancelled() bool { return c.cancel != nil }

// hasCancelRecord reports whether the step was cancelled in the first way, with a record of the cancel. A host that replays this record waits
// until the program cancels the step again.
func (c *stepCall) hasCancelRecord() bool { return c.cancel != nil && c.cancel.kind == cancel }

// mayBeCancelledBy reports whether a failure can have caused the cancel of the step. firstFailure is the first failure in the
// step's own scope. outerFailure is the position of a failure in a scope around it.
func (c *stepCall) mayBeCancelledBy(firstFailure moment, outerFailure int) bool {
	switch {
	case !c.isCancelled():
		return false
	case c.ended.position > outerFailure: // the step ended after the outer failure
		return true
	case c.hasCancelRecord(): // the record of the cancel says when it came
		return c.ended.after(firstFailure)
	}
	// A Go context was cancelled. The failure of the step can be stored much later, so its position does not say when. Look at
	// the last outcome that the function had got before the cancel instead: it must be a failure, the first one or a later one.
	before := c.cancelledAfter
	return before != nil && before.failed() && before.ended.position >= firstFailure.position
}
