package steps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// Question is something that the agent asks the user: an interrupt of AG-UI.
type Question struct {
	ID         string `json:"id"`                   // required
	Reason     string `json:"reason"`               // empty means "input_required"
	Message    string `json:"message,omitempty"`    // the text for the person
	ToolCallID string `json:"toolCallId,omitempty"` // the call that needs an approval
	// ExpiresAt is the time after which the interrupt can only be cancelled. The zero value means never.
	ExpiresAt time.Time `json:"expiresAt,omitzero"`
	// NeedsWrite lets only a credential with the verb write on the thread resolve it. Others can only cancel the interrupt.
	// Without it, the user who asks for a refund can also approve it.
	NeedsWrite bool `json:"-"`
	// Expects is empty or "approval". With "approval", the cluster rejects a resolved decision unless the field approved of its
	// payload is a boolean.
	Expects string `json:"-"`
}

// Interrupt makes the run end with the status waiting when the agent has returned. It does not stop the agent. The
// next run of the thread finds the decision in its [History].
func Interrupt(ctx context.Context, q Question) error {
	s, err := scopeOf(ctx)
	if err != nil {
		return err
	}
	if q.ID == "" {
		return errors.New("steps: an interrupt needs an id")
	}
	if q.Expects != "" && q.Expects != "approval" {
		return fmt.Errorf(`steps: the interrupt %s can expect only "approval", not %q`, q.ID, q.Expects)
	}
	// Count as an open step, so that the run does not leave its host during this call.
	if err := s.execution.openSteps.enter(s, unnamedStep); err != nil {
		return err
	}
	defer s.execution.openSteps.exit(s, unnamedStep)
	// clock.expiry moves ExpiresAt later if the cluster's clock is clearly ahead of this host's.
	q.Reason, q.ExpiresAt = cmp.Or(q.Reason, "input_required"), s.execution.clock.expiry(q.ExpiresAt)
	interrupt := struct {
		Question
		Metadata fields `json:"metadata,omitempty"`
	}{q, fields{}}
	if q.NeedsWrite {
		interrupt.Metadata[event.NeedsKey] = "write"
	}
	if q.Expects != "" {
		interrupt.Metadata[event.ExpectsKey] = q.Expects
	}
	raw, err := rawjson.Marshal(interrupt)
	if err != nil {
		return fmt.Errorf("steps: the interrupt %s: %w", q.ID, err)
	}
	// A note is an addition to the run's RUN_FINISHED. The records of the steps around this call keep it, too. So the interrupt
	// survives if a new host skips these steps.
	s.addNotes(note{Interrupt: raw})
	return nil
}
