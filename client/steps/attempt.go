package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// attempt is one call of the function of a step. This file runs that function, and stores how it has ended: with a value,
// with a failure, or with a failure after which another attempt follows.
//
// The function streams its messages live, so they are open in the log when it ends. A success closes them. A failure
// withdraws them, which removes them from the transcript.
type attempt struct {
	stepCall
	inner *scope // of the steps that the function calls
	step  *Step  // what the function writes to

	// The following are set when the function has ended.
	took         record // only TookMs. The record that ends the attempt is built from it
	openMessages []span // the live messages that have a START in the log, but no END yet
}

// try stores begin, the record that announces an attempt, and runs the function of the step once. It returns the stored record,
// which has the outcome or announces a retry. An error means that this host's work on the run has stopped, or that the step
// around this one has timed out.
func (t stepCall) try(ctx context.Context, begin record, fn work) (record, error) {
	x := t.outer.execution
	if err := cmp.Or(t.start(begin), t.outer.stopped()); err != nil {
		return record{}, err
	}
	number := t.history.begins + 1 // counts the attempts of all hosts
	a := &attempt{stepCall: t, inner: t.newScope(), step: x.newStep(t.name(), t.key, number)}
	// The text of a step that writes a summary must stay out of the conversation.
	a.step.live.muted = strings.HasPrefix(t.name(), summaryPrefix)
	r, err := a.run(x.traceSpans.ofAttempt(ctx, t.name()), fn)
	if err == errExpired {
		// The step around this one has timed out, so this attempt gets no record. Its messages go, as they would after a crash.
		_ = x.store(a.withdrawals()) // after an error, the work has stopped
	}
	return r, err
}

// run calls the function, and stores how it has ended.
func (a *attempt) run(ctx context.Context, fn work) (record, error) {
	openSteps := a.outer.execution.openSteps
	value, err := a.call(ctx, fn)
	failed, timedOut := err != nil, err == errExpired
	openSteps.end(a.inner, failed) // ends the waits inside the step, such as sleeps
	// Unlike the live messages, the emitted events were only collected. They are stored if the attempt succeeds.
	openMessages, emitted, emitErr := a.step.close()
	a.openMessages = openMessages
	a.took = record{TookMs: new(float64(time.Since(a.inner.began).Milliseconds()))}
	switch {
	case timedOut:
		openSteps.awaitScope(a.inner) // its steps withdraw their messages
		return a.failByTimeout(ctx)
	case failed:
		f := failureOf(err)
		return a.fail(ctx, f.ofStep(a.took), f.err, a.step.retryAfterError())
	case emitErr != nil:
		return a.reject(emitErr)
	}
	return a.succeed(value, emitted)
}

// call runs the function in a goroutine of its own. It returns its result, or errExpired as soon as its time is over.
func (a *attempt) call(ctx context.Context, fn work) (json.RawMessage, error) {
	if a.timeout != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, a.inner.deadline, ErrTimeout)
		defer func() {
			if !a.inner.expired() { // otherwise its timer ends it, with the right cause
				cancel()
			}
		}()
	}
	var value json.RawMessage
	// Count the function as running until it really returns, also after its timeout; see running_functions.go.
	ended := a.outer.execution.functions.begin()
	// isolate starts the goroutine, and turns a panic into an error.
	returned := isolate(func() (err error) {
		defer ended()
		if value, err = fn(a.inner.enter(ctx), a.step); err == nil {
			// The function must have called all inner steps that earlier hosts have called. Otherwise the run has diverged.
			err = a.inner.catchUp()
		}
		return err
	})
	select {
	case err := <-returned:
		if !a.inner.expired() {
			return value, err
		}
	case <-a.inner.expiry():
	}
	return nil, errExpired
}

// succeed stores the events of the attempt, and then its value.
func (a *attempt) succeed(value json.RawMessage, emitted []event.Event) (record, error) {
	r := a.outcome(a.took)
	r.Value = value
	events := append(eventsOfSpans(a.openMessages, span.end), emitted...)
	switch {
	case a.callID == "": // only a tool has a result event
	case value[0] == '"':
		// The value is a JSON string, so the tool's result is that text.
		r.Result, events = textResult, append(events, resultEvent(a.callID, value, ""))
	default:
		// The tool's result is the JSON of the value, as text.
		r.Result, events = jsonResult, append(events, resultEvent(a.callID, string(value), ""))
	}
	if err := a.store(r, events...); err != nil {
		return a.reject(err)
	}
	x := a.outer.execution
	// Models reuse the ids of tool calls. The emitted calls are new, and must not be mistaken for those of an earlier run.
	x.earlier.recordCalls(emitted)
	x.journal.recordCalls(emitted)
	return r, nil
}

// failByTimeout stores that the attempt's time is over.
func (a *attempt) failByTimeout(ctx context.Context) (record, error) {
	if !a.mayRepeat {
		// The step has NoRepeat, and its function may still have its effect. So no further attempt follows.
		r := a.took
		r.Interrupted, r.Code = true, event.CodeStepTimeout
		return a.storeFailure(a.outcome(r), a.withdrawals())
	}
	r := a.timedOut(a.took)
	const asToolResult = false
	return a.fail(ctx, r, a.outcome(r).failed(asToolResult), a.step.retryAfterTimeout())
}

// fail stores the failure in r, as the outcome of the step or with the time of its next attempt.
func (a *attempt) fail(ctx context.Context, r record, why error, retry Retry) (record, error) {
	x, withdrawals := a.outer.execution, a.withdrawals()
	delay, again := a.nextAttempt(ctx, retry, why)
	if !again {
		return a.storeFailure(a.outcome(r), withdrawals)
	}
	x.openSteps.awaitScope(a.inner) // the next attempt uses the same names
	r.Retry, r.Until = a.name(), x.clock.after(delay)
	return r, a.store(r, withdrawals...)
}

// reject fails a step whose function has succeeded, because its result or its events cannot be stored.
func (a *attempt) reject(why error) (record, error) {
	r := failureOf(withCode(why)).ofStep(a.took)
	r.Code = event.CodeResultNotStored
	return a.storeFailure(a.outcome(r), a.withdrawals())
}

// outcome returns r as the last record of the step. A new host skips the function, so the record keeps what the function has added
// to the run's final event (its notes), such as interrupts.
func (a *attempt) outcome(r record) record {
	r.Step, r.Notes = a.name(), a.inner.allNotes()
	return r
}

func (a *attempt) withdrawals() []event.Event { return eventsOfSpans(a.openMessages, span.withdrawal) }

// eventsOfSpans returns one event for each span (a message or a tool call), such as its END.
func eventsOfSpans(spans []span, eventOf func(span) event.Event) []event.Event {
	var events []event.Event
	for _, s := range spans {
		events = append(events, eventOf(s))
	}
	return events
}
