package continuation

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/failedstep"
)

// A retry must run the step again whose failure has ended the agent: the "cause". This file finds it among the steps that the agent
// has called, which are its [scope]. The same works for the function of a step. If "charge" fails with "card declined", it is the
// cause in three cases, of which the first that applies wins:
//
//  1. The agent's exception wraps that error, so its record has "by":["charge#1"].
//  2. The text of the exception quotes the error, as in "no order: card declined".
//  3. The agent throws an exception of its own, and no step has failed after "charge". This is a guess.
//
// An empty "by" rules out only the first case. A saga catches the error of a step, and throws one of its own that has no link to it.
// No step's error has then ended the run, but a retry that kept that failure could never succeed.

// exception is what the function of a scope has thrown.
type exception struct {
	text       string
	by         []string // the names of the steps whose errors it wraps. Older hosts do not store them
	deliberate bool     // it is neither one of [codeFaults] nor an error of runlog itself, such as steps_diverged
}

// codeFaults are the names of the exceptions with which the three languages report a fault in the code.
var codeFaults = []string{
	"TypeError", "ReferenceError", "RangeError", "SyntaxError",
	"AttributeError", "NameError", "UnboundLocalError", "KeyError", "IndexError", "ZeroDivisionError", "ImportError", "ModuleNotFoundError",
	"panic",
}

// parseException reads the record of an agent's failure. ok is false for other records.
func parseException(content []byte) (e exception, ok bool) {
	failure := scan.Field(content, "failure")
	if !scan.IsObject(failure) {
		return e, false
	}
	by, isRecorded := failedstep.NamedBy(content)
	isFault := slices.Contains(codeFaults, textOf(failure, "name"))
	if isRecorded && len(by) == 0 && isFault {
		return exception{}, true // it quotes no step, even if its words are the same, such as "fetch failed"
	}
	return exception{text: textOf(failure, "message"), by: by, deliberate: !isFault}, true
}

// causes returns the steps that the exception names, in the order of their ends, or else the last one that it quotes.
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
	isQuoted := func(c *stepCall) bool { return c.thrown().text != "" && strings.Contains(e.text, c.thrown().text) }
	return s.lastFailed(isQuoted)
}

// guessCause returns the last failure that the agent has probably caught before it threw e, or nothing.
func (s *scope) guessCause(e exception) []*stepCall {
	if !e.deliberate {
		return nil
	}
	// The failure of a tool has gone to the model as a result. A package step is the bookkeeping of a client library.
	return s.lastFailed(func(c *stepCall) bool { return c.failureWasSeen() && !isToolStep(c.name) && !isPackageStep(c.name) })
}

// lastSeenFailure is a bolder guess than guessCause: it takes a step of any kind, after any exception.
func (s *scope) lastSeenFailure() []*stepCall { return s.lastFailed((*stepCall).failureWasSeen) }

// failureWasSeen reports whether the caller of a failed step has got the failure. It has not if it had cancelled the step, or had
// given it up after a lost race.
func (c *stepCall) failureWasSeen() bool {
	// A step's failures also include its cancels and interruptions, the oldest first.
	endedByCancel := c.failures[0].kind == cancel // retries under older rules do not set isCancelled
	return !endedByCancel && !c.isCancelled() && !c.isGivenUp()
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
