package steps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// endings are the statuses with which a run can end.
var endings = []event.Status{event.StatusCompleted, event.StatusWaiting, event.StatusCancelled, event.StatusFailed, event.StatusLost}

// Defer is a step that creates a child run, once, and returns at once. The child waits until this run has ended. It needs
// no code of this run, so it also cleans up after a cancel, a timeout or the loss of all hosts:
//
//	err := steps.Defer(ctx, "refund", steps.Child{Agent: "refunds", Input: order}, event.StatusCancelled)
//
// on lists the statuses of this run after which the child runs. Without it, the child runs after all of them. That
// includes waiting, with which a run ends after an [Interrupt]. The child's agent finds the status in the field
// CallerStatus of its run. A cancel of this run does not reach the child. It can have neither Timeout nor Metadata.
//
// The function of a step can still run after its timeout. The host then waits up to 10 s for it before it ends the run
// with a status that starts the child.
//
// To clean up a resource, call Defer before the step that creates it, and choose the resource's name in advance. If the
// cluster does not create the child, the result is an [*Error].
func Defer(ctx context.Context, name string, child Child, on ...event.Status) error {
	call, err := child.newCall(name)
	if err != nil {
		return err
	}
	if child.Timeout != 0 || call.Metadata != nil {
		return fmt.Errorf("steps: the deferred child %s cannot have a timeout or metadata", name)
	}
	for _, status := range on {
		if !slices.Contains(endings, status) {
			return fmt.Errorf("steps: the deferred child %s waits for the status %q, but a run ends only as one of %v", name, status, endings)
		}
	}
	call.Defer = &client.Deferral{On: on}
	step, err := nextStepCall(ctx, name)
	if err != nil {
		return err
	}
	// resultOf calls this function only if the step has no stored outcome yet.
	_, err = resultOf[any](ctx, step, func(_ context.Context, step stepCall, begin record) (record, error) {
		return step.deferChild(begin, call)
	})
	return err
}

// deferChild creates a deferred child together with the records of its step, and returns the outcome.
func (t stepCall) deferChild(begin record, call client.NewCall) (record, error) {
	x := t.outer.execution
	if err := t.outer.stopped(); err != nil {
		return record{}, err
	}
	// If a run that resumes an interrupt fails, the next such run needs the start record to find the child's key. Only an append
	// with one child ensures that the child never exists without it.
	limit := maxDeferrals
	if x.resumesInterrupt {
		limit = 1
	}
	call.Key = t.key
	c := &newChild{step: t, begin: x.withHost(begin), call: call}
	if err := x.deferBatcher.create(c, limit, sendDeferrals); err != nil {
		return record{}, err
	}
	if c.isRecorded {
		return deferredOutcome(t), nil
	}
	if err := t.beginWait(c.begin, noTime); err != nil {
		return record{}, err
	}
	if c.state.Error != "" {
		return t.storeOutcome(record{Error: &c.state.Error, Cause: c.state.Cause, Code: c.state.Code})
	}
	return t.storeOutcome(deferredOutcome(t))
}

func deferredOutcome(t stepCall) record {
	return record{Step: t.name(), Value: json.RawMessage("null")}
}

// sendDeferrals creates deferred children, and stores the records of their steps. If the cluster refuses a child, it stores no
// record, and sets the state of each call instead.
func sendDeferrals(x *execution, batch []*newChild) error {
	var records []record
	var events []event.Event
	var calls []client.NewCall
	for _, c := range batch {
		calls = append(calls, c.call)
		if !x.journal.history(c.begin.Begin).cutOff() { // otherwise an earlier host has stored the start record
			records = append(records, c.begin)
		}
		records = append(records, deferredOutcome(c.step))
	}
	for _, r := range records {
		events = append(events, r.event())
	}
	// Only the first input can be too large for an event, because a large input gets a batch of its own.
	err := checkSize([]event.Event{{Raw: calls[0].Input}})
	if err == nil {
		err = x.writer.appendIf(x.writer.stopped, events, calls...)
	}
	if err != nil && !isRejected(err) {
		return err
	}
	refused, hasStates := errors.AsType[*client.ChildrenRefused](err)
	for i, c := range batch {
		switch {
		case err == nil:
			c.isRecorded = true
		case hasStates && i < len(refused.Calls):
			c.state = refused.Calls[i]
		default:
			c.state = rejectedCall(err)
		}
	}
	if err == nil {
		for _, r := range records {
			x.journal.add(r)
		}
	}
	return nil
}
