package access

import (
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
)

// checkFirstEvents checks the events with which the caller's new run begins, and returns those to store.
//
// A caller without the permission write on the thread must not send what an agent trusts: an interrupt, a result, a step record,
// a summary, or anything after a decision. The caller's credential is a key or a ticket, which is issued with a key. A ticket
// without write usually belongs to a frontend, so it must not instruct the model either: its events are marked as untrusted.
func checkFirstEvents(c *Caller, id event.RunID, thread event.ThreadID, events []event.Event) ([]event.Event, error) {
	denied := c.Thread(event.MayWrite, thread)
	switch {
	// The caller may write the thread, so it may send anything.
	case denied == nil:
		return events, nil
	// These events come from an agent, and a host would believe them.
	case raisesInterrupt(events), hasStepRecord(events), event.HasResult(events), slices.ContainsFunc(events, isSummary):
		return nil, denied
	// The JSON is ambiguous, for example because it has the field resume twice.
	case hidesDecisions(events):
		return nil, response.Invalid("body", "input", "must have at most one resume, in RUN_STARTED: an array of decisions, each with one interruptId and one status, resolved or cancelled")
	// The events decide on an interrupt, and the caller would also continue the run: it sends further events now, or it
	// may write this run and could append them later. That run gives the approved tool call its result, so only a writer
	// of the thread may continue it.
	// A caller can have several permissions, such as those of a ticket and of its key. It may write the run if all allow it.
	case hasDecisions(events) && (len(events) > 1 || c.all(func(p permission) bool { return p.run(event.MayWrite, id) })):
		return nil, denied
	// A key belongs to a server, so its messages are trusted.
	case !c.Ticket:
		return events, nil
	}
	marked, err := event.MarkUntrusted(events)
	if invalid, ok := errors.AsType[*event.InvalidEvent](err); ok {
		return nil, response.Invalid("body", "", fmt.Sprintf("cannot come from a ticket without write: event %d: %s", invalid.Index, invalid.Reason))
	}
	return marked, err
}

// hasStepRecord reports whether one of the events is a step record, bare or wrapped.
func hasStepRecord(events []event.Event) bool {
	return slices.ContainsFunc(events, func(e event.Event) bool {
		_, bare, _ := event.Unwrap(e.Raw)
		return event.IsStepRecord(e.Raw) || event.IsStepRecord(bare)
	})
}

func isSummary(e event.Event) bool {
	_, ok := projection.SummaryID(e.Raw)
	return ok
}

// raisesInterrupt reports whether events raise an interrupt. Only writers may do that, because a new interrupt replaces
// one with the same id. Others could replace an interrupt that needs write with their own, and then decide on it.
func raisesInterrupt(events []event.Event) bool {
	return slices.ContainsFunc(events, func(e event.Event) bool { return e.Header.Dialogue != nil && len(e.Header.Dialogue.Raised) > 0 })
}

// hasDecisions reports whether events decide on an interrupt.
func hasDecisions(events []event.Event) bool {
	for i := range events {
		if d := events[i].Header.Dialogue; d != nil && len(d.Decisions) > 0 {
			return true
		}
	}
	return false
}

// hidesDecisions reports whether a host could find a decision in the events that the cluster has not checked. For example, if a
// field appears twice, JSON parsers differ in which one they keep.
func hidesDecisions(events []event.Event) bool {
	return slices.ContainsFunc(events, func(e event.Event) bool { return !interrupts.HasPlainDecisions(&e) })
}
