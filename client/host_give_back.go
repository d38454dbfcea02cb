package client

import (
	"context"
	"fmt"
	"net/http"
)

// GiveBack releases a claimed run, like [Handle.Release], so that another host tries it. Call it if this host's code does not
// fit the run's step records, for example during a deploy that has changed the steps.
//
// instance names this process, as the field Instance of its claims does. Such claims do not get the run again. If no other host
// is left to try, the run fails with the code steps_diverged and this message. The call may be repeated.
func (h *Handle) GiveBack(ctx context.Context, instance, message string) error {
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
