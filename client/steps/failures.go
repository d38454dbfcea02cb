package steps

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// This file turns the error of a step or of an agent into the fields of its record.
//
// The "tree" of an error is the error itself and all that it wraps. A failed step returns an [*Error], so the tree shows which
// steps have led to a failure. A [cause] is the stored description of one error: its name, message and code.

const (
	// maxErrorChars limits the stored text of a step's error, so that its record always fits into an append.
	maxErrorChars = 100_000
	// maxFailureBytes limits a stack, and each text of a cause or of an agent's failure.
	maxFailureBytes = 32 << 10
	// maxFailedSteps limits the length of a record's field By, which names the failed steps that the error wraps.
	maxFailedSteps = 100
)

// clipped returns a text as valid UTF-8 of at most maxFailureBytes.
func clipped(text string) string {
	text = validText(text)
	return strings.ToValidUTF8(text[:min(len(text), maxFailureBytes)], "")
}

// failure is all that records keep of an error.
type failure struct {
	err   error // its methods do not panic
	text  string
	stack string
	own   cause    // the stored description of err itself
	inner *Error   // the first failed step in the tree of err, or nil
	by    []string // the names of all failed steps in that tree

	outdated outdatedInterrupt // the interrupt's id if err wraps an [ErrInterruptOutdated], and otherwise empty
}

// failureOf reads an error. The methods of an error are user code, and can panic, for example if the error is a nil pointer.
// So they run in [isolated], which returns a panic as an error.
func failureOf(err error) (f failure) {
	panicErr := isolated(func() error {
		tree := treeOf(err)
		f = failure{err: err, text: validText(fmt.Sprintf("%.*s", maxErrorChars, err.Error())), stack: stackOf(tree), own: causeOf(tree)}
		for _, e := range tree {
			if id, ok := e.(outdatedInterrupt); ok {
				f.outdated = id
			}
			if failed, ok := e.(*Error); ok && len(f.by) < maxFailedSteps && !slices.Contains(f.by, failed.Step) {
				f.by = append(f.by, failed.Step)
				if f.inner == nil {
					f.inner = failed
				}
			}
		}
		return nil
	})
	// A method of err has panicked. Describe that panic instead.
	if p, ok := panicErr.(*panicked); ok {
		return failureOf(&panicked{text: fmt.Sprintf("%s, in a method of the error %T", p.text, err), stack: p.stack})
	}
	return f
}

// refusal returns the message of runlog if one of its own limits or rejections has caused the failure, also inside a step
// or a child. Otherwise it returns "". Unlike the text of a program's error, this message may be shown to the run's readers.
func (f failure) refusal() string {
	if f.inner != nil {
		return gjson.Get(f.inner.stored, "refusal").Str
	}
	return f.own.Refusal
}

// ofStep returns the step record r with the fields that describe this failure.
func (f failure) ofStep(r record) record {
	r.Error, r.Stack, r.Cause, r.By = &f.text, f.stack, f.own.encode(), f.by
	if f.inner != nil {
		// The step has failed because an inner step has. Pass on the cause of that step.
		r.Cause, r.Code, r.RunID = f.inner.causeWith(f.own), f.inner.Code, f.inner.RunID
	}
	return r
}

// agentFailure is the stored form of the error with which an agent has ended. Only clients that may write to the run get it.
type agentFailure struct {
	cause
	Stack string          `json:"stack,omitempty"`
	Inner json.RawMessage `json:"cause,omitempty"` // of the step that has made the agent fail
}

// ofAgent returns the record of an agent that has failed. An empty By says that its error comes from no step.
func (f failure) ofAgent() record {
	r := record{Failure: &agentFailure{cause: f.own, Stack: f.stack}, By: append([]string{}, f.by...)}
	if f.inner != nil {
		r.Failure.Inner = f.inner.causeWith(f.own)
		if f.own.Code == nil && f.inner.Code != "" {
			r.Failure.Code = f.inner.Code
		}
	}
	return r
}

// stackOf returns the text that a record has instead of a stack trace, or "". Errors in Go have no stack, but some libraries
// print one for %+v. For other errors, stackOf lists the wrapped errors with their types.
func stackOf(tree []error) string {
	if detailed := fmt.Sprintf("%+v", tree[0]); detailed != tree[0].Error() {
		return clipped(detailed)
	}
	var lines strings.Builder
	for i := 0; i < len(tree) && lines.Len() < maxFailureBytes; i++ {
		if i > 0 {
			fmt.Fprintf(&lines, "caused by %s: %+v\n", typeOf(tree[i]), tree[i])
		}
		if failed, ok := tree[i].(*Error); ok {
			fmt.Fprintf(&lines, "in the step %s\n", failed.Step)
		}
	}
	return clipped(strings.TrimSuffix(lines.String(), "\n"))
}
