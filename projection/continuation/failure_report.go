package continuation

import "slices"

// This file describes the failure of a run for the user who wants to retry it.
//
// For example, "deliver" fails inside the step "order", so "order" fails too. The agent calls "refund", and then throws. The cause
// is the innermost step, "deliver". "refund" is a "later step": it may have undone earlier work, so the user must force the retry.

// scopeFailure says how a function has failed: that of the agent, or that of a step.
type scopeFailure struct {
	causes    []string // the innermost steps whose failures have ended it, or that a timeout has cut off
	laterStep string   // or ""
}

// describeFailure fills in a scopeFailure. causes are the steps of s whose failures have ended its function, the earliest first.
func (s *scope) describeFailure(into *scopeFailure, causes []*stepCall) {
	for _, c := range causes {
		if inner := c.inner.causes(c.thrown()); len(inner) > 0 {
			c.inner.describeFailure(into, inner)
		} else {
			into.causes = append(into.causes, c.name)
		}
	}
	if into.laterStep == "" && len(causes) > 0 {
		into.laterStep = s.firstLaterStep(causes)
	}
}

// firstLaterStep returns a step that the function has called after the first cause had ended and before it threw, or "".
func (s *scope) firstLaterStep(causes []*stepCall) string {
	for _, c := range s.calls {
		switch {
		case !c.isRequired: // it has never begun, or an earlier retry has made it optional
		case isPackageStep(c.name): // the bookkeeping of a client library has no effect
		case slices.Contains(causes, c):
		case c.called.after(causes[0].ended) && !c.afterThrow:
			return c.name
		}
	}
	return ""
}

// openSteps returns the innermost steps of a scope that have no end. It leaves out sleeps and optional steps.
func (s *scope) openSteps() (names []string) {
	for _, c := range s.calls {
		if !c.isOpen() {
			continue
		}
		if inner := c.inner.openSteps(); len(inner) > 0 {
			names = append(names, inner...)
		} else if c.isRequired && !c.isWait {
			names = append(names, c.name)
		}
	}
	return names
}
