package steps

import (
	"context"
	"encoding/json"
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
		state, err := step.createChild(begin, call)
		if err != nil {
			return record{}, err
		}
		if state.Error != "" {
			return step.storeOutcome(record{Error: &state.Error, Cause: state.Cause, Code: state.Code})
		}
		return step.storeOutcome(record{Value: json.RawMessage("null")})
	})
	return err
}
