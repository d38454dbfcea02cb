package steps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// Option changes how a step runs.
type Option int

// NoRepeat says that a step must not run again if its host was lost in it. The step then fails with an [Error] that
// matches [ErrInterrupted]. Use it for an effect that has no idempotency key.
const NoRepeat Option = 1

// Do runs fn as a step and stores its result. If an earlier host has finished the step, Do returns the stored result
// and does not call fn.
//
// A step is found by its name and by how often this name was used before. The name of a step inside another step counts
// only there. Steps that run at the same time need different names.
//
// The result is stored with encoding/json. The caller gets the decoded value, also the first time. If fn returns an
// error, or the cluster rejects the step's result or events, that failure is stored and returned as an [*Error]. To try
// again, call Do again.
func Do[T any](ctx context.Context, name string, fn func(context.Context, *Step) (T, error), options ...Option) (T, error) {
	if name == "" {
		return *new(T), errors.New("steps: a step needs a name")
	}
	return perform(ctx, task{name: name, repeat: !slices.Contains(options, NoRepeat)}, fn)
}

// Tool is like [Do] for a step whose result is also the TOOL_CALL_RESULT of a call; see [Step.ToolCall]. Readers get a
// string as it is, and any other result as JSON. A result may have up to 16 MiB.
//
// If the step fails or is interrupted, the call gets the text of the [*Error] as its result. Give the model that text.
//
// If an earlier run has begun this tool after an approval, Tool does not call fn; see [History]. It returns what the tool
// returned there, or an [*Error] that matches [ErrInterrupted].
func Tool[T any](ctx context.Context, callID string, fn func(context.Context, *Step) (T, error), options ...Option) (T, error) {
	if callID == "" {
		return *new(T), errors.New("steps: a tool needs the id of its call")
	}
	return perform(ctx, task{name: toolPrefix + callID, callID: callID, repeat: !slices.Contains(options, NoRepeat)}, fn)
}

// toolPrefix is the beginning of the name of a tool's step.
const toolPrefix = "tool:"

// task is one call of Do or Tool.
type task struct {
	outer  *scope
	name   string
	callID string // empty, unless it is a tool
	repeat bool
}

// work is the function of a step with an encoded result.
type work func(context.Context, *Step) (json.RawMessage, error)

func perform[T any](ctx context.Context, t task, fn func(context.Context, *Step) (T, error)) (result T, err error) {
	if t.outer, err = scopeOf(ctx); err != nil {
		return result, err
	}
	x := t.outer.execution
	if err := x.enter(); err != nil {
		return result, err
	}
	defer x.exit()
	t.name = t.outer.number(t.name)

	r, finished := x.journal.finished[t.name]
	earlier, ranEarlier := x.earlier.take(t.callID)
	switch {
	case finished:
		t.outer.note(r.Notes...)
	case ranEarlier && earlier.answered:
		r = earlier.outcome // the next host finds the same, so nothing is stored
		r.Step = t.name
	case ranEarlier, !t.repeat && x.journal.begins[t.name] > 0:
		r, err = t.storeFailure(record{Step: t.name, Interrupted: true}, nil, interruptedResult, "interrupted")
	default:
		r, err = t.attempt(ctx, encoded(fn))
	}
	if err != nil {
		return result, err
	}
	value, err := r.outcome(t.callID != "")
	if err != nil {
		return result, err
	}
	if err := json.Unmarshal(value, &result); err != nil {
		return *new(T), fmt.Errorf("steps: the stored result of %s has another type: %w", t.name, err)
	}
	return result, nil
}

// encoded returns fn as work. A result that no host could decode is a failure.
func encoded[T any](fn func(context.Context, *Step) (T, error)) work {
	return func(ctx context.Context, s *Step) (json.RawMessage, error) {
		result, err := fn(ctx, s)
		if err != nil {
			return nil, err
		}
		value, err := rawjson.Marshal(result)
		if err == nil {
			err = json.Unmarshal(value, new(T))
		}
		if err != nil {
			return nil, fmt.Errorf("the result cannot be stored as JSON: %w", err)
		}
		return value, nil
	}
}

// attempt runs the step and returns its stored record. An error means that the work has stopped.
func (t task) attempt(ctx context.Context, fn work) (record, error) {
	x := t.outer.execution
	// A host that was replaced fails here, so it starts nothing new.
	if err := x.writer.append(record{Begin: t.name}.event()); err != nil {
		return record{}, err
	}
	if err := x.writer.stopped(); err != nil {
		return record{}, err
	}
	if t.callID != "" {
		defer x.toolBegan(t.callID)()
	}
	inner := &scope{execution: x, parent: t.outer, prefix: t.name + "/"}
	s := newStep(x, t.name)
	value, err := fn(inner.enter(ctx), s)
	messages, events, fault := s.close()
	r := record{Step: t.name, Notes: inner.noted()}
	if err == nil {
		if err = fault; err == nil {
			err = t.storeValue(r, append(each(messages, span.end), events...), value)
		}
		if err == nil {
			r.Value = value
			return r, nil
		}
		if refusal, ok := errors.AsType[event.Refusal](err); ok {
			err = fmt.Errorf("%s: %w", refusal.Code(), refusal)
		}
	}
	// If the step was cut off, the writer has stopped and stores nothing.
	text := err.Error()
	text = validText(text[:min(len(text), maxErrorBytes)])
	r.Error = &text
	return t.storeFailure(r, each(messages, span.withdrawal), text, "failed")
}

// maxErrorBytes limits the stored text of an error, so that its record always fits into an append.
const maxErrorBytes = 100_000

// storeValue stores the events of a success, and then its record.
func (t task) storeValue(r record, events []event.Event, value json.RawMessage) error {
	switch {
	case t.callID == "":
		r.Value = value
	case value[0] == '"':
		r.Result, events = textResult, append(events, resultEvent(t.callID, value, ""))
	default:
		r.Result, events = jsonResult, append(events, resultEvent(t.callID, string(value), ""))
	}
	return t.outer.execution.writer.append(append(events, r.event())...)
}

// storeFailure stores the withdrawals of a failure, the result of its call, and its record.
func (t task) storeFailure(r record, withdrawals []event.Event, result, mark string) (record, error) {
	w := t.outer.execution.writer
	if t.callID != "" {
		err := w.append(append(withdrawals, resultEvent(t.callID, result, mark), r.event())...)
		if !isRejected(err) { // it is rejected if the call has a result already, or was never made
			return r, err
		}
	}
	return r, w.append(append(withdrawals, r.event())...)
}

func each(spans []span, eventOf func(span) event.Event) []event.Event {
	var events []event.Event
	for _, s := range spans {
		events = append(events, eventOf(s))
	}
	return events
}
