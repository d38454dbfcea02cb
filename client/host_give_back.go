package client

import (
	"context"
	"fmt"
	"net/http"

	"github.com/runlog/runlog/event"
)

// GiveBack is like [Handle.Release] for a run from a claim, if this host cannot follow the run's step records. Claims with
// this Instance do not get the run again. If no other host is left to try, the run fails with the code steps_diverged and
// this message. The call may be repeated. Until all nodes support it, the error is [ErrUpgradePending].
func (h *Handle) GiveBack(ctx context.Context, instance, message string) error {
	if err := h.c.RequireLevel(ctx, event.LevelJobs, "giving a run back"); err != nil {
		return fmt.Errorf("give back run %s: %w", h.run.RunID, err)
	}
	ctx, done, err := h.beginWrite(ctx)
	if err == nil {
		defer done()
		// If an earlier append has an unknown outcome, finish it while this host still holds the run.
		err = h.settle(ctx)
	}
	if err == nil {
		err = h.send(ctx, http.MethodPost, "/give-back", map[string]string{"instance": instance, "message": message}, nil)
	}
	if err != nil {
		return fmt.Errorf("give back run %s: %w", h.run.RunID, err)
	}
	h.stop(ErrReleased)
	return nil
}
