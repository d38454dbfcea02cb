package earlier

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// A retry must run the step again whose failure has ended the agent. That step is the "cause". The agent's exception usually names it.
// If it does not, this file guesses the step from the text of the exception, or from the order of the failures.
//
// Steps can be nested. A scope is the agent's function or the function of one step, and a [stepCall] is one step that a scope has called.

// exception is what the function of a scope has thrown.
type exception struct {
	text string
	by   []string // the names of the steps whose errors it wraps. Older hosts do not store them
	// deliberate says that the agent has thrown the exception on purpose: it is not one of [codeFaults]. failed_run_events.go
	// clears it later if the run's RUN_ERROR shows an error of runlog itself, such as steps_diverged.
	deliberate bool
}

// codeFaults are the names of the exceptions with which the three languages report a fault in the code.
var codeFaults = []string{
	"TypeError", "ReferenceError", "RangeError", "SyntaxError",
	"AttributeError", "NameError", "UnboundLocalError", "KeyError", "IndexError", "ZeroDivisionError", "ImportError", "ModuleNotFoundError",
	"panic",
}

// parseException reads the record of an agent's failure. ok is false for other records.
func parseException(content []byte) (e exception, ok bool) {
	failure := scan.Member(content, "failure")
	if !scan.IsObject(failure) {
		return e, false
	}
	return exception{text: textOf(failure, "message"), by: causeNamesOf(content), deliberate: !slices.Contains(codeFaults, textOf(failure, "name"))}, true
}

// maxCauses limits the work for one record. runlog's client libraries never name more steps than this.
const maxCauses = 100

// causeNamesOf returns the steps that the field "by" of a record names.
func causeNamesOf(content []byte) (names []string) {
	by := scan.Elements(scan.Member(content, "by"))
	for name, ok := by.Next(); ok && len(names) < maxCauses; name, ok = by.Next() {
		names = append(names, text(name))
	}
	return names
}

// causes returns the steps whose failures have ended the scope's function, in the order of their ends. If the exception
// names none, this is the last step whose error it quotes.
func (s *scope) causes(e exception) (causes []*stepCall) {
	for _, name := range e.by {
		if c := s.byName[name]; c != nil && c.failed() && !slices.Contains(causes, c) {
			causes = append(causes, c)
		}
	}
	if len(causes) > 0 {
		slices.SortFunc(causes, func(a, b *stepCall) int { return a.ended.position - b.ended.position })
		return causes
	}
	return s.lastFailed(func(c *stepCall) bool { return c.thrown().text != "" && strings.Contains(e.text, c.thrown().text) })
}

// guessCause guesses the cause if the exception neither names nor quotes a step: the agent has probably caught the last failure, and
// thrown its own exception. So it guesses only for a deliberate exception. A failed tool does not count, because the model got
// that failure as a result. The result has at most one step.
//
// With anyFailure, every failure counts that the agent has seen. That is for a forced retry, if the retry before it has
// stored no step.
func (s *scope) guessCause(e exception, anyFailure bool) []*stepCall {
	return s.lastFailed(func(c *stepCall) bool {
		// c.failures has the records of the step's failures, cancels and interruptions, and is not empty here.
		// The agent has not seen the failure of a step that it has cancelled, or that it has given up after a lost race.
		wasSeen := c.failures[0].kind != cancel && !c.isCancelled() && !c.isGivenUp()
		// A "package step" is one that a client library makes for its own bookkeeping.
		return wasSeen && (anyFailure || e.deliberate && !isToolStep(c.name) && !isPackageStep(c.name))
	})
}

// lastFailed returns the step that has failed last among those that match, or nothing.
func (s *scope) lastFailed(matches func(*stepCall) bool) (last []*stepCall) {
	for _, c := range s.calls {
		if c.failed() && matches(c) && (last == nil || c.ended.position > last[0].ended.position) {
			last = []*stepCall{c}
		}
	}
	return last
}

// thrown returns what the function of a failed step has thrown.
func (c *stepCall) thrown() exception {
	for _, rec := range slices.Backward(c.failures) {
		if rec.kind == failure {
			return rec.thrown
		}
	}
	return exception{}
}

// scopeFailure says how the function of a scope has failed.
type scopeFailure struct {
	// causes has the innermost steps whose failures have ended it, or that a timeout has cut off.
	causes []string
	// laterStep is a step that began between such a failure and the throw, or "". It may have undone earlier work, as a refund
	// after a failed delivery does. So the run can then be retried only with the option force.
	laterStep string
}

// describeFailure fills in a scopeFailure from the causes of a scope. It follows each cause down to the innermost failed step.
func (s *scope) describeFailure(into *scopeFailure, causes []*stepCall) {
	for _, c := range causes {
		if inner := c.inner.causes(c.thrown()); len(inner) > 0 {
			c.inner.describeFailure(into, inner)
		} else {
			into.causes = append(into.causes, c.name)
		}
	}
	for _, c := range s.calls {
		if into.laterStep != "" || len(causes) == 0 {
			return
		}
		// Look for a step that the function has called after the first cause had ended, and before it threw (!afterThrow). A step
		// that a retry need not call (!isRequired) does not count. Nor does a cause, or the bookkeeping of a client library.
		if c.isRequired && !c.afterThrow && c.called.after(causes[0].ended) && !slices.Contains(causes, c) && !isPackageStep(c.name) {
			into.laterStep = c.name
		}
	}
}

// openSteps returns the innermost steps of a scope that have no end. It leaves out sleeps, and steps that a retry need not call.
func (s *scope) openSteps() (names []string) {
	for _, c := range s.calls {
		if inner := c.inner.openSteps(); c.isOpen() && len(inner) > 0 {
			names = append(names, inner...)
		} else if c.isOpen() && c.isRequired && !c.isWait {
			names = append(names, c.name)
		}
	}
	return names
}
