package steps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// Option changes how a step runs: [NoRepeat] or [WithTimeout]. Its number is either NoRepeat, or a timeout in nanoseconds.
type Option int64

// NoRepeat says that a step must not run again if its host was lost in it. The step then fails with an [Error] that
// matches [ErrInterrupted]. Use it for an effect that has no idempotency key.
const NoRepeat Option = 1

// Do runs fn as a step and stores its result. If an earlier host has finished the step, Do returns the stored result
// and does not call fn.
//
// A step is found by its name and by how often this name was used before. The name of a step inside another step counts
// only there. Steps that run at the same time need different names; see [ErrUnordered]. After a takeover, fn starts only when
// the code that calls Do has again called all steps that it called on the earlier hosts; see [ErrDiverged].
//
// The result is stored with encoding/json. A field that this drops, such as an unexported one, must be zero. The caller gets the
// decoded value, also the first time.
//
// A number in an interface is a float64, unless that would change an integer. Then it is an int64, a uint64
// or a [json.Number].
//
// If fn returns an error, that failure is stored and returned as an [*Error]. To try again, use [WithRetry]. If the result or
// the events cannot be stored, the error matches [ErrResultNotStored]. fn runs in a goroutine of its own, where a panic or a
// runtime.Goexit counts as an error.
func Do[T any](ctx context.Context, name string, fn func(context.Context, *Step) (T, error), options ...Option) (T, error) {
	return performNext(ctx, name, "", fn, options)
}

// Tool is like [Do] for a step whose result is also the TOOL_CALL_RESULT of a call; see [Step.ToolCall]. Readers get a
// string as it is, and any other result as JSON. A result may have up to 16 MiB.
//
// If the step fails or is interrupted, give the model the text of the [*Error]. [Prompt] does that in later turns. Readers get
// only "The tool failed." for an error of the program, unless it is a [PublicError].
//
// A tool's effect belongs to its call, also across runs. Suppose that a user approves a call, and the run begins the tool and
// then fails. The user is asked again, and a new run reaches the same call. If the tool had finished, Tool returns its result
// and does not call fn. If the tool was cut off and the user has decided as before, it runs again with the same idempotency key.
// After another decision, it fails with [ErrInterrupted].
func Tool[T any](ctx context.Context, callID string, fn func(context.Context, *Step) (T, error), options ...Option) (T, error) {
	if callID == "" {
		return *new(T), errors.New("steps: a tool needs the id of its call")
	}
	return performNext(ctx, toolPrefix+callID, callID, fn, options)
}

// toolPrefix is the beginning of the name of a tool's step.
const toolPrefix = "tool:"

// performNext numbers the name, applies the options, and performs the step. callID is empty unless the step is a tool.
func performNext[T any](ctx context.Context, name, callID string, fn func(context.Context, *Step) (T, error), options []Option) (T, error) {
	step, err := nextStepCall(ctx, name)
	if err != nil {
		return *new(T), err
	}
	step.callID, step.mayRepeat, step.timeout = callID, !slices.Contains(options, NoRepeat), timeoutOf(options)
	return perform(ctx, step, fn)
}

// perform returns the result of a step that has a function. It runs fn unless the step has a stored outcome.
func perform[T any](ctx context.Context, step stepCall, fn func(context.Context, *Step) (T, error)) (T, error) {
	return resultOf[T](ctx, step, func(ctx context.Context, step stepCall, begin record) (record, error) {
		return step.attempts(ctx, begin, encoded(fn))
	})
}

// resultOf returns the decoded outcome of a step of any kind. It calls do only if no outcome is stored. do gets the record that
// marks the start of the step, and returns the record with its outcome.
func resultOf[T any](ctx context.Context, step stepCall, do body) (result T, err error) {
	r, err := step.finish(ctx, do)
	if err != nil {
		return result, err
	}
	r.Step = step.name() // the record can come from an earlier run, in which the step had another name
	// The calling scope notes which step has returned to it last, for the reasons of cancels (cancel_reasons.go).
	step.outer.recordOutcome(r.Step)
	value, err := r.outcome(step.callID != "")
	if err != nil {
		return result, err
	}
	if err := decodeResult(value, &result); err != nil {
		return *new(T), fmt.Errorf("steps: the stored result of %s has another type: %w", step.name(), err)
	}
	return result, nil
}

// work is the function of a step with an encoded result.
type work func(context.Context, *Step) (json.RawMessage, error)

// encoded wraps fn so that it returns JSON. If the result cannot be encoded, or no host could decode it, the wrapper returns
// no error, because fn has had its effect and must not be retried. It records a fault with Step.add instead, and the step
// then fails with [ErrResultNotStored].
func encoded[T any](fn func(context.Context, *Step) (T, error)) work {
	return func(ctx context.Context, s *Step) (json.RawMessage, error) {
		result, err := fn(ctx, s)
		if err != nil {
			return nil, err
		}
		value, err := encodeResult(result)
		if err != nil {
			s.add(fmt.Errorf("the result cannot be stored as JSON: %w", err))
		}
		return value, nil
	}
}
