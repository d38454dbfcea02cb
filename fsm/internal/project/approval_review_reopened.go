package project

import (
	"context"
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/state"
)

// A person reads an interrupt. Somebody else denies it, that run fails, and the interrupt is pending again. The first person's approval
// must not count now, because it was made without knowing the denial.

// reviewReopenings rejects a decision whose sender has not seen all earlier ones. The caller has read the thread's
// [event.Review] before. An interrupt reopens only when a run ends, which changes that version. So Apply notices a later reopening.
func reviewReopenings(ctx context.Context, s *state.State, thread event.ThreadID, started *event.Event) error {
	if retries.Begins(started.Raw) {
		return nil
	}
	decisions := interrupts.DecisionsOf(started.Raw)
	for _, resume := range started.Header.Dialogue.Decisions {
		seen := decisions[resume.InterruptID].Seen
		if seen == nil {
			continue
		}
		earlier, isPending, err := read.EarlierDecisions(ctx, s, thread, resume.InterruptID)
		if err != nil {
			return err
		}
		if isPending && string(seen) != strconv.Itoa(len(earlier)) {
			return &event.InterruptNotPending{InterruptID: resume.InterruptID, Status: event.InterruptReopened}
		}
	}
	return nil
}
