package waits

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/event"
)

// This file creates the child runs for the calls of one request. A child can exist already, because its host repeats the request,
// replays the calling run, or executes the retry of a failed run.

// creationsAtOnce is how many children one request proposes at the same time, so that they share log entries.
const creationsAtOnce = 64

// create creates the children that do not exist, and waits until this node has them.
func (api *API) create(ctx context.Context, caller *event.Run, calls []callRequest) error {
	var creations errgroup.Group
	creations.SetLimit(creationsAtOnce)
	indexes := make([]uint64, len(calls))   // the log index of each call's command, or 0 without one
	retry := api.retriedCaller(ctx, caller) // used only if the caller is a retry
	for i := range calls {
		c := &calls[i]
		if c.isDeferred() {
			if c.refused == nil {
				creations.Go(func() (err error) { indexes[i], err = api.createDeferred(ctx, caller, c); return err })
			}
			continue
		}
		id, ended, err := api.Waits.Called(ctx, c.child.Thread)
		exists := id != "" && err == nil
		switch {
		case exists:
			c.refused = nil // the call gets this child's state, even if it has an invalid field in this request
			// The retry of a failed run also retries the children that had failed.
			if ended && caller.RetryOf != "" {
				creations.Go(func() (err error) { indexes[i], err = retry.retryChild(ctx, c.key, id); return err })
			}
		case c.refused == nil:
			creations.Go(func() (err error) { indexes[i], err = api.createChild(ctx, c); return err })
		}
	}
	if err := creations.Wait(); err != nil {
		return err
	}
	// Wait until this node has applied the last of the commands.
	return api.State.Reach(ctx, slices.Max(indexes))
}

// createChild proposes a child, and returns the index of that command. A refusal that concerns only this call becomes its result.
func (api *API) createChild(ctx context.Context, c *callRequest) (index uint64, err error) {
	res, err := api.Log.Submit(ctx, c.child)
	// Success, a failure of the log, and the loss of the caller's run concern the whole request.
	if res.Refusal == nil || errors.Is(err, event.ErrFenced) || errors.Is(err, event.ErrRunEnded) {
		return res.Index, err
	}
	// A child that was deleted is no fault of the call. addState reports it.
	if !errors.Is(err, event.ErrRunDeleted) {
		c.refused = err
	}
	return res.Index, nil
}
