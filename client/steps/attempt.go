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
	ended    record // only the duration and the model tokens. The record that ends the attempt is built from it
	messages []span // the live messages that have a START in the log, but no END yet
}

// try stores begin, the record that announces an attempt, and runs the function of the step once. It returns the stored record,
// which has the outcome or announces a retry. An error means that this host's work on the run has stopped, or that the step
// around this one has timed out.
func (t stepCall) try(ctx context.Context, begin record, fn work) (record, error) {
	x := t.outer.execution
	if err := cmp.Or(t.start(begin), t.outer.stopped()); err != nil {
		return record{}, err
	}
	// t.history.begins counts the earlier attempts of all hosts, so this attempt gets the next number.
	a := &attempt{stepCall: t, inner: t.newScope(), step: x.newStep(t.key, t.history.begins+1)}
	// The text of a step that writes a summary must stay out of the conversation.
	a.step.live.muted = strings.HasPrefix(t.name(), summaryPrefix)
	r, err := a.finish(x.traceSpans.ofAttempt(ctx, t.name()), fn)
	switch {
	case err == nil:
		// The stored record has the model tokens that the attempt has used, so the execution need not keep them any more.
		x.markStored(a.step)
	case err == errExpired:
		// The attempt could store no record, because the step around it has timed out.
		a.cutOff()
	}
	return r, err
}

// finish calls the function, and stores how it has ended. errExpired has two meanings here. From a.call, it says that this
// attempt's time is over, and finish stores that as a failure. As the result of finish, it says that nothing could be stored,
// because the step around this one has timed out.
func (a *attempt) finish(ctx context.Context, fn work) (record, error) {
	open := a.outer.execution.openSteps
	value, err := a.call(ctx, fn)
	// Report that the function is over, and whether it has failed. This ends the waits inside the step: for a time, a message or
	// a child.
	open.end(a.inner, err != nil)
	// messages were streamed live. events were only collected, and are stored if the attempt succeeds. fault is set if the
	// function has emitted something that cannot be stored.
	messages, events, fault := a.step.close()
	a.messages, a.ended = messages, record{TookMs: new(float64(time.Since(a.inner.began).Milliseconds())), Usage: a.step.tokens.list()}
	if err == errExpired {
		open.awaitScope(a.inner) // its steps withdraw their messages
	}
	switch {
	case err == errExpired && !a.mayRepeat:
		// A step with NoRepeat has timed out. Its function may still have its effect, so no further attempt follows.
		r := a.ended
		r.Interrupted, r.Code = true, event.CodeStepTimeout
		return a.storeFailure(a.outcome(r), eventsOfSpans(a.messages, span.withdrawal))
	case err == errExpired:
		// Any other step that has timed out may try again. fail gets the timeout as a record and as an error. The false says that
		// the error's text is not for a tool's result, and the true tells retries that the attempt has timed out.
		r := a.timedOut(a.ended)
		return a.fail(ctx, r, a.outcome(r).failed(false), a.step.retries(true))
	case err != nil:
		f := failureOf(err)
		return a.fail(ctx, f.ofStep(a.ended), f.err, a.step.retries(false))
	case fault != nil:
		return a.reject(fault)
	}
	return a.succeed(value, events)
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

// outcome returns r as the last record of the step. In its Notes, it adds the interrupts that were raised inside the step,
// because a new host skips the function.
func (a *attempt) outcome(r record) record {
	r.Step, r.Notes = a.name(), a.inner.allNotes()
	return r
}

// succeed stores the events of the attempt, and then its value.
func (a *attempt) succeed(value json.RawMessage, events []event.Event) (record, error) {
	r, all := a.outcome(a.ended), append(eventsOfSpans(a.messages, span.end), events...)
	r.Value = value
	switch {
	case a.callID == "": // only a tool has a result event
	case value[0] == '"':
		// The value is a JSON string, so the tool's result is that text.
		r.Result, all = textResult, append(all, resultEvent(a.callID, value, ""))
	default:
		// The tool's result is the JSON of the value, as text.
		r.Result, all = jsonResult, append(all, resultEvent(a.callID, string(value), ""))
	}
	if err := a.store(r, all...); err != nil {
		return a.reject(err)
	}
	x := a.outer.execution
	// Mark the tool calls among the events as made by this run. x.journal has the history of this run. x.earlier has the steps
	// of failed runs that have resumed the same interrupt. It must not take a new call for one of theirs with the same id.
	x.earlier.recordCalls(events)
	x.journal.recordCalls(events)
	return r, nil
}

// reject fails a step whose function has succeeded, because its result or its events cannot be stored.
func (a *attempt) reject(why error) (record, error) {
	r := failureOf(withCode(why)).ofStep(a.ended)
	r.Code = event.CodeResultNotStored
	return a.storeFailure(a.outcome(r), eventsOfSpans(a.messages, span.withdrawal))
}

// fail stores the failure in r, as the outcome of the step or with the time of its next attempt.
func (a *attempt) fail(ctx context.Context, r record, why error, retry Retry) (record, error) {
	x, withdrawals := a.outer.execution, eventsOfSpans(a.messages, span.withdrawal)
	delay, again := a.nextAttempt(ctx, retry, why)
	if !again {
		return a.storeFailure(a.outcome(r), withdrawals)
	}
	x.openSteps.awaitScope(a.inner) // the next attempt uses the same names
	r.Retry, r.Until = a.name(), x.clock.after(delay)
	return r, a.store(r, withdrawals...)
}

// cutOff cleans up after an attempt that gets no record, because the step around it has timed out. It withdraws the
// attempt's messages, as a new host would after a crash, and stores the tokens that it has used.
func (a *attempt) cutOff() {
	x := a.outer.execution
	var usage []record
	if a.ended.Usage != nil {
		usage = append(usage, record{Usage: a.ended.Usage})
	}
	if x.store(eventsOfSpans(a.messages, span.withdrawal), usage...) == nil { // after an error, the work has stopped
		x.markStored(a.step)
	}
}

// eventsOfSpans returns one event for each span (a message or a tool call), such as its END.
func eventsOfSpans(spans []span, eventOf func(span) event.Event) []event.Event {
	var events []event.Event
	for _, s := range spans {
		events = append(events, eventOf(s))
	}
	return events
}
