package access

import (
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
)

// firstEvents returns the events with which the caller's new run begins. Without write on the thread, they must not have
// what an agent trusts: a question, a result, a step record, a summary, or anything after an answer. A ticket without write is usually in
// a web page, so it must not instruct the model either.
func firstEvents(c *Caller, id event.RunID, thread event.ThreadID, events []event.Event) ([]event.Event, error) {
	refused := c.Thread(event.MayWrite, thread)
	switch {
	case refused == nil:
		return events, nil
	case asks(events), event.HasStepRecord(events), event.HasResult(events), slices.ContainsFunc(events, isSummary):
		return nil, refused
	case hidesAnswers(events):
		return nil, response.Invalid("body", "input", "must have at most one resume, in RUN_STARTED: an array of decisions, each with one interruptId and one status, resolved or cancelled")
	case answersIn(events) && (len(events) > 1 || c.all(func(p permission) bool { return p.run(event.MayWrite, id) })):
		return nil, refused // the run that answers decides a call, so only a host may go on with it
	case !c.Ticket:
		return events, nil
	}
	marked, err := event.MarkUntrusted(events)
	if invalid, ok := errors.AsType[*event.InvalidEvent](err); ok {
		return nil, response.Invalid("body", "", fmt.Sprintf("cannot come from a ticket without write: event %d: %s", invalid.Index, invalid.Reason))
	}
	return marked, err
}

func isSummary(e event.Event) bool {
	_, ok := projection.SummaryID(e.Raw)
	return ok
}

// asks reports whether events ask a question. Only writers may do that: a new question replaces one with the same id, so
// others could replace a question that needs write by their own, and answer it.
func asks(events []event.Event) bool {
	return slices.ContainsFunc(events, func(e event.Event) bool { return e.Header.Dialogue != nil && len(e.Header.Dialogue.Asked) > 0 })
}

// answersIn reports whether events answer a question.
func answersIn(events []event.Event) bool {
	for i := range events {
		if d := events[i].Header.Dialogue; d != nil && len(d.Answers) > 0 {
			return true
		}
	}
	return false
}

// hidesAnswers reports whether a host could find an answer in the events that the cluster has not checked.
func hidesAnswers(events []event.Event) bool {
	return slices.ContainsFunc(events, func(e event.Event) bool { return !event.HasPlainAnswers(&e) })
}
