package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
)

// This file has the [Error] that an agent gets from a failed step, and builds it from the step's record.

// ErrInterrupted matches the [Error] of a step with [NoRepeat] that was cut off: its host was lost, or its time was over.
var ErrInterrupted = errors.New("the step was cut off, and must not run again")

// Error is the stored failure of a step. Each host gets the same.
//
// It does not wrap the error that the step's function has returned, because the next host would not have that error. So
// errors.As does not find it: read Cause instead.
//
// But errors.Is works on every host. The record stores a hash of the type and the text of the function's error, and of the first
// 32 errors that it wraps. A target with the same type and text matches. For example, if the function returns
// fmt.Errorf("pay: %w", ErrNoFunds), then errors.Is(err, ErrNoFunds) is true. A match that needs an error's own method Is works
// only if the target is a common error of the packages context, errors, io/fs or os, such as fs.ErrNotExist.
//
// Any other error of a step means that the agent must stop and return it.
type Error struct {
	// Step is the numbered name of the step, such as "model#2".
	Step string
	// Text is the text of the function's error. For a tool, it is what the model gets as the call's result.
	Text string
	// Code is "step_timeout" after a timeout, or "result_not_stored". For a [Call], it can also be "question_expired", or
	// the code with which the child has failed. Otherwise it is empty.
	Code string
	// RunID is the child of a [Call] that has failed.
	RunID event.RunID
	// Cause describes the error of the function, or of the child's agent. Steps can be nested: if the function only returns or
	// wraps the Error of an inner step, then Cause, Code and RunID are those of the inner step.
	Cause Cause

	interrupted bool
	stored      string // the JSON of Cause, with the fields that only one language knows
}

// Cause is what every host knows of an error.
type Cause struct {
	// Name is the type of the error without the wrappers of fmt, such as "fs.PathError". It is "panic" after a panic or a
	// runtime.Goexit. Hosts in other languages store the name of a class.
	Name string
	// Message is the text of the error.
	Message string
	// Code comes from the first error in the tree that has a field or a method Code or ErrorCode. A number becomes digits.
	Code string
	// Status comes from a field or a method StatusCode, HTTPStatusCode or Status in the same way. 0 means none.
	Status int
}

// Error returns e.Text.
func (e *Error) Error() string { return e.Text }

// Is reports whether the step has failed with target. It also knows [ErrInterrupted], [ErrResultNotStored] and [ErrTimeout].
// A timeout matches [context.DeadlineExceeded], too.
func (e *Error) Is(target error) bool {
	switch {
	case target == ErrInterrupted:
		return e.interrupted
	case target == ErrResultNotStored:
		return e.Code == event.CodeResultNotStored
	case e.Code == event.CodeStepTimeout && (target == ErrTimeout || target == context.DeadlineExceeded):
		return true
	}
	return slices.Contains(e.marks(), markOf(target))
}

// marks returns the stored hashes of the errors that the step has failed with. [markOf] computes such a hash from an
// error's type and text.
func (e *Error) marks() (marks []string) {
	for _, m := range gjson.Get(e.stored, marksField).Array() {
		marks = append(marks, m.Str)
	}
	return marks
}

// The results of a tool that has no result of its own. The cluster writes the same after a cancel.
const (
	hostLostResult  = `{"status":"interrupted","reason":"host_lost"}`
	timeoutResult   = `{"status":"interrupted","reason":"timeout"}`
	cancelledResult = `{"status":"interrupted","reason":"cancelled"}`
)

// failed returns the error of a step whose record has an error, or says that the step was interrupted.
func (r record) failed(isTool bool) *Error {
	e := &Error{Step: r.Step, Code: r.Code, RunID: r.RunID, interrupted: r.Interrupted, stored: string(r.Cause)}
	switch timedOut := r.Code == event.CodeStepTimeout; {
	case !r.Interrupted:
		e.Text = *r.Error
	case isTool && timedOut:
		e.Text = timeoutResult
	case isTool:
		e.Text = hostLostResult
	case timedOut:
		e.Text = fmt.Sprintf("the step %s has timed out, and must not run again", r.Step)
	default:
		e.Text = fmt.Sprintf("the step %s was cut off, and must not run again", r.Step)
	}
	if !gjson.Parse(e.stored).IsObject() { // an older host has stored only the text
		e.stored = string(cause{Name: "Error", Message: clipped(e.Text)}.encode())
	}
	c := gjson.Parse(e.stored)
	e.Cause = Cause{cmp.Or(c.Get("name").Str, "Error"), c.Get("message").Str, c.Get("code").String(), int(c.Get("status").Int())}
	return e
}

// causeWith returns the cause to store for a step or an agent that fails with an error that wraps e. outer describes that error.
// The result is the stored cause of e, with two fields from outer: the hashes for errors.Is (Marks), and the text that the
// program has chosen to show to the run's readers (Public).
func (e *Error) causeWith(outer cause) json.RawMessage {
	var all map[string]json.RawMessage
	if json.Unmarshal([]byte(e.stored), &all) != nil { // nothing is stored: the program has made this Error itself
		return cause{Name: cmp.Or(clipped(e.Cause.Name), "Error"), Message: clipped(cmp.Or(e.Cause.Message, e.Text)), Marks: outer.Marks, Public: outer.Public}.encode()
	}
	if len(outer.Marks) > 0 {
		all[marksField] = encode(outer.Marks).Raw
	}
	if outer.Public != nil {
		all[publicField] = encode(outer.Public).Raw
	}
	return encode(all).Raw
}
