package steps

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// This file writes the last event of a run, after its agent has returned. A [note] is something that a step has added to that
// event: an interrupt, metadata, or a count of model tokens.

// finish ends the run with RUN_FINISHED, and passes on the value that the agent has given to [Return].
func (x *execution) finish(notes []note) error {
	end := event.StatusCompleted
	if hasInterrupt(notes) {
		end = event.StatusWaiting
	}
	x.awaitFunctionsBefore(x.writer.ctx, end)
	var events []event.Event
	var result json.RawMessage
	if value := x.returned.Load(); value != nil {
		if x.config.Result && string(*value) != "null" {
			// The value is published in RUN_FINISHED, where a calling run finds it, too. It gets no step record in addition,
			// because two copies of a large value would not fit into the append.
			result = *value
		} else if x.handle.Run().CallerRunID != "" {
			// The value is not published, so only the calling run gets it, through a step record.
			events = append(events, record{Returned: *value}.event())
		}
	}
	if x.dropsResult.Load() && end == event.StatusCompleted {
		notes = append(slices.Clip(notes), note{Metadata: map[string]json.RawMessage{client.ResultDroppedKey: json.RawMessage("true")}})
	}
	return x.writer.append(append(events, finishedEvent(x.handle.Run(), notes, x.journal.tokens.total(notes), result))...)
}

func hasInterrupt(notes []note) bool {
	return slices.ContainsFunc(notes, func(n note) bool { return n.Interrupt != nil })
}

// fail ends the run with RUN_ERROR, and returns why. Readers get e, unless why has a text that they may see. The details of why go
// into a step record, which only writers can read. If the work has stopped already, the append fails, and the host leaves the run.
func (x *execution) fail(e event.RunError, why error, notes []note) error {
	x.awaitFunctionsBefore(x.writer.ctx, event.StatusFailed)
	f := failureOf(why)
	e = f.forReaders(e)
	err := x.writer.append(f.ofAgent().event(), errorEvent(e, x.journal.tokens.total(notes)))
	if isRejected(err) {
		// The cluster has rejected these events. End the run without the details and the tokens.
		err = x.writer.append(errorEvent(e, nil))
	}
	if err != nil {
		return x.leave(err)
	}
	return f.err
}

// forReaders returns the error that the run's readers get for the failure. That is e, except for three kinds of failure: a limit
// or rejection of runlog, a [PublicError], and an outdated approval.
func (f failure) forReaders(e event.RunError) event.RunError {
	e.Message = cmp.Or(f.refusal(), e.Message)
	if public := f.own.Public; public != nil {
		e.Code, e.Message = public.Code, public.Message
	}
	if f.outdated != "" {
		e.Code, e.Message = "interrupt_outdated", f.outdated.Error()
	}
	return e
}
