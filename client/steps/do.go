package steps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// Option changes how a step runs: [NoRepeat] or [WithTimeout].
type Option int64

// NoRepeat says that a step must not run again if its host was lost in it. The step then fails with an [Error] that
// matches [ErrInterrupted]. Use it for an effect that has no idempotency key.
const NoRepeat Option = 1

// Do runs fn as a step and stores its result. If an earlier host has finished the step, Do returns the stored result
// and does not call fn.
//
// A step is found by its name and by how often this name was used before. The name of a step inside another step counts
// only there. Steps that run at the same time need different names. On a new host, fn starts only when the caller has
// repeated all calls of the earlier hosts; see [ErrDiverged].
//
// The result is stored with encoding/json, which drops unexported fields. The caller gets the decoded value, also the
// first time. A number in an interface is a float64, unless that would change an integer. Then it is an int64, a uint64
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
// If the step fails or is interrupted, the call gets the text of the [*Error] as its result. Give the model that text.
//
// An effect belongs to the call, not to the run. If a run has begun this tool after an approval and then failed, the user
// is asked again. In the next run, a tool that has finished returns its result, and fn is not called. A tool that was
// cut off runs again with the same key if the decision is the same. After another decision, it fails with [ErrInterrupted].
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
	t, err := nextStepCall(ctx, name)
	if err != nil {
		return *new(T), err
	}
	t.callID, t.mayRepeat, t.timeout = callID, !slices.Contains(options, NoRepeat), timeoutOf(options)
	return perform(ctx, t, fn)
}

// perform returns the result of a step that has a function. It runs fn unless the step has a stored outcome.
func perform[T any](ctx context.Context, t stepCall, fn func(context.Context, *Step) (T, error)) (T, error) {
	return resultOf[T](ctx, t, func(ctx context.Context, t stepCall, begin record) (record, error) {
		return t.attempts(ctx, begin, encoded(t, fn))
	})
}

// resultOf returns the decoded outcome of a step of any kind. It calls do only if no outcome is stored.
func resultOf[T any](ctx context.Context, t stepCall, do body) (result T, err error) {
	defer watchName(ctx, t)()
	r, err := t.finish(ctx, do)
	if err != nil {
		return result, err
	}
	r.Step = t.name() // an earlier run can have had another name for it
	t.outer.recordOutcome(r.Step)
	value, err := r.outcome(t.callID != "")
	if err != nil {
		return result, err
	}
	if err := decodeResult(value, &result); err != nil {
		return *new(T), fmt.Errorf("steps: the stored result of %s has another type: %w", t.name(), err)
	}
	return result, nil
}

// work is the function of a step with an encoded result.
type work func(context.Context, *Step) (json.RawMessage, error)

// encoded wraps fn so that it returns JSON. If the result cannot be encoded, or no host could decode it, the wrapper returns
// no error, because fn has had its effect and must not be retried. It records a fault in the Step instead, and the step
// then fails with [ErrResultNotStored].
func encoded[T any](t stepCall, fn func(context.Context, *Step) (T, error)) work {
	return func(ctx context.Context, s *Step) (json.RawMessage, error) {
		result, err := fn(ctx, s)
		if err != nil {
			return nil, err
		}
		value, err := encodeResult(result)
		if err != nil {
			s.add(fmt.Errorf("the result cannot be stored as JSON: %w", err))
		}
		checkFields(t, reflect.TypeOf(result), value)
		return value, nil
	}
}
