package steps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
)

// task is one call of Do or Tool.
type task struct {
	outer  *scope
	local  string // the numbered name inside the outer scope
	callID string // empty, unless it is a tool
	repeat bool

	// The following are set by inherit.
	past           past
	source         source
	key            string
	earlierOutcome *record // of this step in an earlier run
	answered       bool    // an earlier run has given the call a result
}

func (t task) name() string { return t.outer.prefix + t.local }

// finish returns the record with the outcome of the step. After an error, the step has none.
func (t task) finish(ctx context.Context, fn work) (record, error) {
	x := t.outer.execution
	if err := x.enter(); err != nil {
		return record{}, err
	}
	begin := record{Begin: t.name()}
	if waited := time.Since(t.outer.began); t.outer.continued && waited >= time.Second {
		begin.Ms = waited.Milliseconds()
	}
	t.inherit()
	t.outer.order.call(t.local)
	if t.past.cancelled {
		x.exit() // the end of the run does not wait for this step
		select {
		case <-ctx.Done():
			return record{}, context.Cause(ctx)
		case <-x.writer.ctx.Done():
			return record{}, x.writer.stopped()
		}
	}
	defer x.exit()
	switch {
	case t.past.outcome != nil:
		t.outer.note(t.past.outcome.Notes...)
		return *t.past.outcome, nil
	case t.earlierOutcome != nil: // this has no effect, so it waits for nothing
		return t.adopt(begin, *t.earlierOutcome)
	}
	if err := t.outer.catchUp(); err != nil {
		return record{}, err
	}
	if !t.repeat && t.past.begins > 0 {
		return t.interrupt(begin)
	}
	if err := t.outer.admit(); err != nil {
		return record{}, err
	}
	return t.attempt(ctx, begin, fn)
}

// adopt stores the outcome that the step has had in an earlier run. The call of a tool has its result already.
func (t task) adopt(begin, r record) (record, error) {
	r.Step, r.Result = t.name(), ""
	t.outer.note(r.Notes...)
	err := t.outer.execution.writer.append(begin.event(), r.event())
	if isRejected(err) {
		return r, nil // a tool's result can be too large for a record. The next host finds it in the earlier run, too
	}
	return r, err
}

// interrupt stores that a step was cut off and must not run again.
func (t task) interrupt(begin record) (record, error) {
	x := t.outer.execution
	r := record{Step: t.name(), Interrupted: true}
	var before []event.Event
	if !x.journal.steps[t.name()].called() { // an earlier run has begun it
		before = append(before, begin.event())
	}
	if t.answered {
		return r, x.writer.append(append(before, r.event())...)
	}
	return t.storeFailure(r, before, interruptedResult, "interrupted")
}

// attempt runs the step and returns its stored record. An error means that the work has stopped.
func (t task) attempt(ctx context.Context, begin record, fn work) (record, error) {
	x := t.outer.execution
	// A host that was replaced fails here, so it starts nothing new.
	if err := x.writer.append(begin.event()); err != nil {
		return record{}, err
	}
	if err := x.writer.stopped(); err != nil {
		return record{}, err
	}
	if t.callID != "" {
		defer x.toolBegan(t.callID)()
	}
	inner := newScope(x, t.outer, t.name(), t.source)
	inner.inTool = t.outer.inTool || t.callID != ""
	s := newStep(x, t.key, t.past.begins+1)
	value, err := fn(inner.enter(ctx), s)
	if err == nil {
		err = inner.catchUp()
	}
	messages, events, fault := s.close()
	r := record{Step: t.name(), Notes: inner.noted()}
	if err == nil {
		if err = fault; err == nil {
			err = t.storeValue(r, append(each(messages, span.end), events...), value)
		}
		if err == nil {
			x.earlier.noteCalls(events)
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

// storeFailure stores the first events of a failure, the result of its call, and its record.
func (t task) storeFailure(r record, before []event.Event, result, mark string) (record, error) {
	w := t.outer.execution.writer
	if t.callID != "" {
		err := w.append(append(before, resultEvent(t.callID, result, mark), r.event())...)
		if !isRejected(err) { // it is rejected if the call has a result already, or was never made
			return r, err
		}
	}
	return r, w.append(append(before, r.event())...)
}

func each(spans []span, eventOf func(span) event.Event) []event.Event {
	var events []event.Event
	for _, s := range spans {
		events = append(events, eventOf(s))
	}
	return events
}
