package continuation

import "slices"

// A retry arranges the step records of the failed runs in a tree: see scope_tree.go. This file has one node of that tree, a step,
// and updates it record by record. Its terms:
//
//   - A scope is the agent's function, or that of a step.
//   - An outcome is a step's result or failure.
//   - A moment is a point in a scope: a position among all records, and how many outcomes the scope's function had got by then.
//   - A record is optional if its step began after a failure that a retry tries again. The agent need not call that step again.

// stepCall is a step in its scope.
type stepCall struct {
	name    string
	records []*retryRecord // its own, and those of the steps inside it
	parent  *scope         // the scope that has called it
	inner   scope          // the scope of its own function

	called     moment // when the scope's function has called it
	begun      bool   // it has a begin record
	isRequired bool   // it has a begin record that is not optional
	afterThrow bool   // the function that has called it had thrown already
	isWait     bool   // it waits until a time

	ended           moment
	failures        []*retryRecord // cancels and interruptions count, too
	result          *retryRecord   // it has finished with this record
	hasFinishedStep bool           // it or a step inside it has finished
	inherited       bool           // it is a tool that has failed in an earlier attempt of its scope: see resetForAttempt

	// These are set only if the retry has [retries.Note.ByCancel], and so looks at cancels and races. cancelled_steps.go
	// sets the first two, and scope_tree.go the others.
	cancel         *retryRecord // the record that says that the program has cancelled it
	cancelledAfter *stepCall    // the step whose outcome the function had got last before the cancel, or nil
	lostTo         *stepCall    // the step to which it has lost a race
	awaitable      bool         // the program can still wait for it, although it has lost
}

// apply updates the step with its next record. position is the index of that record among all.
func (c *stepCall) apply(rec *retryRecord, position int) {
	switch {
	case rec.isRetry: // the step's function begins another attempt
		c.inner.resetForAttempt()
	case rec.kind == begin:
		c.applyBegin(rec, position)
	default:
		c.applyEnd(rec, position)
	}
}

func (c *stepCall) applyBegin(rec *retryRecord, position int) {
	c.begun = true
	c.isWait = c.isWait || rec.isWait
	if c.isRequired {
		return // this is a further attempt, so an earlier begin record has the moment of the call
	}
	c.called = c.parent.momentAt(position)
	// The record can say itself how many outcomes the scope's function had got. Otherwise seen is -1.
	if rec.seen >= 0 {
		c.called.results = rec.seen
	}
	c.isRequired = !rec.optional
	c.afterThrow = rec.afterThrow
}

func (c *stepCall) applyEnd(rec *retryRecord, position int) {
	// List the step among the outcomes that the scope's function has got.
	if c.begun && rec.kind != cancel && !rec.optional {
		c.parent.outcomes = append(c.parent.outcomes, c)
	}
	if rec.kind == success {
		c.result = rec
		if c.failed() {
			return // the step has ended with its earlier failure
		}
	} else {
		c.failures = append(c.failures, rec)
	}
	c.ended = c.parent.momentAt(position)
}

// inferCall marks the step as called if only its outcome shows that. A retry continues a child's call or a wait without a new
// begin record. So the step can have just an optional begin record, from the failed run, followed by an outcome that is not
// optional.
func (c *stepCall) inferCall(rec *retryRecord, position int) {
	if c.begun && !c.isRequired && rec.kind.isOutcome() && !rec.optional {
		c.called, c.isRequired = c.parent.momentAt(position), true
	}
}

func (c *stepCall) failed() bool { return len(c.failures) > 0 }

// hasSucceeded reports whether the function has got a result from the step. c can be nil.
func (c *stepCall) hasSucceeded() bool { return c != nil && c.result != nil && !c.failed() }

// isGivenUp reports whether the step has lost a race, and the program cannot get its outcome any more.
func (c *stepCall) isGivenUp() bool { return c.lostTo.hasSucceeded() && !c.awaitable }

// isElapsedWait reports whether the step is a wait whose time has run out. The value of its result is then null or [].
func (c *stepCall) isElapsedWait() bool { return c.isWait && c.result != nil && c.result.hasEmptyValue }

// isOpen reports whether the step has no end.
func (c *stepCall) isOpen() bool { return c.result == nil && !c.failed() }

func (c *stepCall) isOpenAt(at moment) bool { return c.isOpen() || c.ended.position > at.position }

// hasFinalFailure reports whether the step's function has succeeded, but its result could not be stored. The function has had its
// effect, so such a step never runs again.
func (c *stepCall) hasFinalFailure() bool {
	return slices.ContainsFunc(c.failures, func(rec *retryRecord) bool { return rec.isFinal })
}
