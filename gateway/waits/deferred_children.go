package waits

import (
	"cmp"
	"context"
	"errors"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/runs"
)

// A step of one run, the caller, can start another run, its child. That is a call, and its key is the idempotency key of the
// step. A child has a thread of its own, and its run id equals the id of that thread.
//
// A deferred child waits for the end of its caller, for example to clean up. This file creates such children, also for a run
// that continues the steps of earlier runs.

// deferOf reads the field defer of a call. It returns the statuses of the caller's end with which the child starts. The set is
// empty if the child is not deferred.
func deferOf(o *request.Object) (on event.StatusSet) {
	const statuses = "an array with one or more of completed, waiting, cancelled, failed and lost"
	o.Nested("defer", func(d *request.Object) {
		d.Only([]string{"on"})
		list := d.Raw("on", gjson.Result.IsArray, statuses)
		// Without a list, the child starts at every end.
		if on = event.EveryEnd; list == nil {
			return
		}
		var names []event.Status
		for _, name := range gjson.ParseBytes(list).Array() {
			names = append(names, event.Status(name.Str))
		}
		var known bool
		if on, known = event.SetOf(names...); !known || on == 0 {
			d.Fail("on", "must be "+statuses)
		}
	})
	return on
}

// createDeferred is [API.createChild] for a deferred child. index is the log index of the creation, or 0 if none was needed.
func (api *API) createDeferred(ctx context.Context, caller *event.Run, c *callRequest) (index uint64, err error) {
	if exists, err := api.findDeferred(ctx, caller, c); exists || err != nil || c.refused != nil {
		return 0, err
	}
	return api.createChild(ctx, c)
}

// findDeferred reports whether the caller has a deferred child for a call. If not, it gives c the id for a new one.
//
// Normally the child's id follows from the key of its call. But if a run that resumes an interrupt fails, another run can
// resume the same interrupt, and repeats the keys of the failed one. The child with that id no longer waits, because its
// caller has ended. So the new run needs its own child, under another id. A retry does not, because it has got copies of
// the deferred children when it was created.
func (api *API) findDeferred(ctx context.Context, caller *event.Run, c *callRequest) (exists bool, err error) {
	// first is the same for a run and all its retries.
	first := cmp.Or(caller.FirstRunID, caller.RunID)
	found, err := api.Runs.RunHead(ctx, c.child.Run)
	if errors.Is(err, event.ErrRunNotFound) {
		return false, nil
	}
	// A child with this id exists. Look up its caller, which then replaces the child in found. If that is this run, or a run that
	// it retries, there is nothing to do.
	if err == nil && found.CallerRunID != "" {
		if found, err = api.Runs.RunHead(ctx, found.CallerRunID); err == nil && cmp.Or(found.FirstRunID, found.RunID) == first {
			return true, nil
		}
	}
	if err != nil && !errors.Is(err, event.ErrRunDeleted) && !errors.Is(err, event.ErrRunNotFound) {
		return false, err
	}
	// The id belongs to the child of another run, or of one that is gone. Derive another thread, and so another id, from a hash
	// of both this run and the key.
	c.setThread(childrun.CallOf(string(first) + "\x00" + c.key).Thread(caller.ThreadID))
	return false, nil
}

// RenewDeferred is for a run that resumes an interrupt after another run has resumed it and has failed. steps are the steps of
// that failed run. The new run's host takes their stored results, so it does not ask for the children that they have deferred.
// RenewDeferred creates these children for the new run. A second call changes nothing.
func (api *API) RenewDeferred(ctx context.Context, caller *event.Run, steps []event.EarlierStep) error {
	if caller.Ended || caller.Epoch == 0 { // at epoch 0, no host has had the run
		return nil
	}
	var calls []callRequest
	for _, step := range steps {
		for _, r := range step.Records {
			// A step that defers a child always has the result null. So no step with another result can have deferred one.
			if gjson.GetBytes(r.Event, "value").Raw != "null" {
				continue
			}
			switch c, err := api.deferredBy(ctx, caller, event.StepKey(step.RunID, gjson.GetBytes(r.Event, "step").Str)); {
			case c != nil:
				calls = append(calls, *c)
			case err != nil && !errors.Is(err, event.ErrRunNotFound) && !errors.Is(err, event.ErrRunDeleted):
				return err
			}
		}
	}
	if len(calls) == 0 {
		return nil
	}
	return api.create(ctx, caller, calls)
}

// deferredBy returns a request with which caller repeats the call of the earlier step with this key. It returns nil unless that
// step's child was deferred, and has waited until the end of the earlier run.
func (api *API) deferredBy(ctx context.Context, caller *event.Run, key string) (*callRequest, error) {
	thread := childrun.CallOf(key).Thread(caller.ThreadID)
	old, err := api.Runs.RunHead(ctx, event.RunID(thread))
	// CallerStatus is set only for a deferred child whose caller has ended.
	if err != nil || old.CallerStatus == "" {
		return nil, err
	}
	c := &callRequest{key: key, child: childOf(caller)}
	if c.start, err = runs.ReadStart(ctx, api.Runs, old.RunID); err != nil {
		return nil, err
	}
	c.child.Agent, c.child.TimeoutMs, c.child.DeferOn = old.Agent, old.TimeoutMs, old.DeferOn
	if old.Limit != nil {
		c.child.Limit = *old.Limit
	}
	c.setThread(thread)
	return c, nil
}
