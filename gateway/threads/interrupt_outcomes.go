package threads

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/projection"
)

// An interrupt does not show whether its call has run: it looks new when it reopens, and stays pending when a later turn closes
// the call. Only the tool history knows that.

// addOutcomes gives the interrupts of a page the outcomes of their calls. It computes one tool history for each thread.
func (api *API) addOutcomes(ctx context.Context, interrupts []event.ListedInterrupt) error {
	done := make(map[event.ThreadID]bool)
	for first := range interrupts {
		thread := interrupts[first].ThreadID
		if done[thread] || access.Of(ctx).Thread(event.MayRead, thread) != nil {
			continue
		}
		done[thread] = true
		tools, err := api.newestTools(ctx, thread)
		if err != nil && !mayBeDeleted(err) {
			return err
		}
		for i := first; i < len(interrupts) && tools != nil; i++ {
			if interrupts[i].ThreadID == thread {
				projection.SetCallOutcome(&interrupts[i], tools)
			}
		}
	}
	return nil
}

// newestTools returns the tool history of a thread's newest branch, or nil if no run has had its turn.
func (api *API) newestTools(ctx context.Context, thread event.ThreadID) (projection.Fold, error) {
	last, err := api.Runs.NewestTurn(ctx, thread)
	if last == "" {
		return nil, err
	}
	tools, _, err := api.Runs.Fold(ctx, last, projection.KindTools, nil, event.ScopeBranch)
	return tools, err
}
