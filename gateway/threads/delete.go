package threads

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/gin-gonic/gin"
	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/sleep"
)

// This file deletes a thread. With options, it first cancels the open runs, and also deletes the threads of all children.

const (
	// threadsAtOnce is how many threads a deletion changes at the same time, so that their commands share log entries.
	threadsAtOnce = 64
	// A deletion gives up if it still finds runs after maxRounds. From the third round on, it pauses before each. The
	// rounds outlast the time that a host has for a cancel.
	maxRounds  = 150
	roundPause = 100 * time.Millisecond
)

// deleteThread is DELETE /v1/threads/{threadId}.
func (api *API) deleteThread(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	d := deletion{api: api, root: r.id, cancel: r.q.Flag("cancel", false), children: r.q.Flag("children", false)}
	d.undecided = !r.q.Has("children")
	if r.q.Err != nil {
		return r.q.Err
	}
	// The audit log records this request, also if it succeeds.
	access.Audited(c, string(r.id))
	if d.cancel || d.children || d.undecided {
		err = d.run(c)
	} else {
		_, err = api.Log.Write(c, command.DeleteThread{Thread: r.id})
	}
	if err == nil {
		c.Writer.WriteHeader(http.StatusNoContent)
	}
	return err
}

// deletion is a deletion that concerns more than one thread's ended runs. It needs many commands, and stores no progress: a repeated request finds what is left.
type deletion struct {
	api              *API
	root             event.ThreadID
	cancel, children bool
	// undecided says that the request leaves open what happens to children, so there must be none. Their threads often repeat the
	// conversation, so keeping them would leak it. Deleting them could drop a deferred refund.
	undecided bool
}

// hasChildren is the error for an undecided deletion that finds children.
type hasChildren struct{}

func (hasChildren) Error() string {
	return "runs of this thread have called other agents, whose threads can repeat the conversation; " +
		"set children to true to delete these too, or to false to keep them"
}

// Problem returns the problem's code and fields.
func (hasChildren) Problem() (code string, fields any) { return response.CodeHasChildren, nil }

// run works in rounds, because a host can start children until its run has ended. Each round finds what is left. If there
// are open runs, it cancels them. Otherwise it deletes the threads.
func (d deletion) run(c *gin.Context) error {
	ctx := c.Request.Context()
	// deleted says that the last round has deleted all that it found. errStillActive is the error for giving up.
	deleted, errStillActive := false, event.ErrRunActive
	for round := range maxRounds {
		tree, err := d.find(ctx)
		switch {
		case err != nil:
			return err
		// The last round has succeeded, and no new child has appeared. find always lists the root, even after its deletion.
		case deleted && len(tree.generations) == 1:
			return nil
		}
		if err := d.check(ctx, tree); err != nil {
			return err
		}
		if len(tree.open) > 0 {
			err = d.cancelRuns(ctx, tree)
		} else {
			err = d.deleteThreads(c, tree)
		}
		// ErrRunActive means that a new run has begun since find. The next round deals with it.
		if err != nil && !errors.Is(err, event.ErrRunActive) {
			return err
		}
		deleted, errStillActive = len(tree.open) == 0 && err == nil, tree.stillActive()
		if round > 0 && !deleted {
			if err := sleep.For(ctx, roundPause); err != nil {
				return err
			}
		}
	}
	return errStillActive
}

// find returns what is left to delete. The tree has generations of threads: the root, the threads of its children, and so on.
func (d deletion) find(ctx context.Context) (*threadTree, error) {
	if err := d.api.State.Freshen(ctx); err != nil {
		return nil, err
	}
	tree := &threadTree{runs: d.api.Runs, generations: [][]event.ThreadID{{d.root}}, open: map[event.ThreadID][]event.Run{}}
	err := tree.addOpenRuns(ctx, d.root)
	if err == nil && (d.children || d.undecided) {
		err = tree.addDescendants(ctx, d.api.Threads, d.root)
	}
	return tree, err
}

// check returns the error that a part of the work would meet, so that the request fails before it has an effect.
func (d deletion) check(ctx context.Context, tree *threadTree) error {
	if d.undecided && len(tree.generations) > 1 {
		return hasChildren{}
	}
	who := access.Of(ctx)
	for _, thread := range slices.Concat(tree.generations...) {
		needs := []event.Verb{event.MayDelete}
		if d.cancel && len(tree.open[thread]) > 0 {
			needs = append(needs, event.MayCreate) // a cancel needs create
		}
		// DeferOn is set for a deferred child, which cleans up after the end of its caller.
		if d.cancel && slices.ContainsFunc(tree.open[thread], func(r event.Run) bool { return r.DeferOn != 0 }) {
			needs = append(needs, event.MayWrite) // as for a single cancel: a frontend must not prevent a cleanup
		}
		for _, verb := range needs {
			if err := who.Thread(verb, thread); err != nil {
				return err
			}
		}
	}
	if len(tree.open) > 0 && !d.cancel {
		return tree.stillActive()
	}
	return nil
}

// stillActive returns the error that names the first open run.
func (f *threadTree) stillActive() error {
	for _, thread := range slices.Concat(f.generations...) {
		if open := f.open[thread]; len(open) > 0 {
			return &event.RunActive{ActiveRunID: open[0].RunID}
		}
	}
	return event.ErrRunActive
}

// cancelRuns ends the open runs, in two passes. The first pass ends the deferred children that have not started. They wait
// for the end of their caller, so cancelling that caller would start them. The second pass ends all other runs, callers
// before their children. Otherwise a caller would take the end of its child as a result, and continue.
func (d deletion) cancelRuns(ctx context.Context, tree *threadTree) error {
	for _, unstartedDeferred := range []bool{true, false} {
		err := eachThread(ctx, tree.generations, func(ctx context.Context, thread event.ThreadID) error {
			for _, r := range tree.open[thread] {
				// Skip the runs of the other pass. The epoch is 0 if no host has acquired the run yet.
				if unstartedDeferred != (r.DeferOn != 0 && r.Epoch == 0) {
					continue
				}
				if err := d.cancelRun(ctx, &r); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// cancelRun usually ends a run at once. The exception is a run with a deferred child that this request does not delete. That
// child starts when the run ends, and could overtake a step that is still running: a refund could come before the charge. So
// the host of such a run gets its usual time to stop, and a later round sees the end.
func (d deletion) cancelRun(ctx context.Context, r *event.Run) error {
	if d.children {
		return endRun(ctx, d.api.Log, r.RunID)
	}
	deferred, _, err := d.api.Runs.Runs(ctx, event.RunQuery{Caller: r.RunID, Wait: event.WaitCaller, Limit: 1})
	switch {
	case err != nil:
	case len(deferred) == 0:
		err = endRun(ctx, d.api.Log, r.RunID)
	case !r.CancelRequested:
		_, err = d.api.Log.Propose(ctx, command.CancelRun{Run: r.RunID, Reason: "deleted", WithinMs: event.DefaultCancelWithinMs})
	}
	return err
}

// endRun cancels a run, and does not wait for its host, even if an earlier cancel has given it time. It ignores refusals: the
// run has ended, or it has so many open messages and calls that the leader must close them in its own time. The next round
// sees which.
func endRun(ctx context.Context, log replica.Log, id event.RunID) error {
	res, err := log.Propose(ctx, command.CancelRun{Run: id, Reason: "deleted"})
	if err != nil || res.Refusal != nil || res.Run.Ended {
		return err
	}
	// EnforceCancel is normally proposed by the leader, and no grant allows it. So it goes to the inner Proposer, which checks
	// no access. The cancel above has checked the caller.
	_, err = log.Proposer.Propose(ctx, command.EnforceCancel{Run: id, Epoch: res.Run.Epoch, Tail: res.Run.Tail, MaxBytes: command.MaxClosingAtOnce})
	return err
}

// deleteThreads deletes the deepest threads first. So after a crash, the root is still there, and its user deletes it again.
func (d deletion) deleteThreads(c *gin.Context, tree *threadTree) error {
	descendants := slices.Clone(tree.generations[1:])
	slices.Reverse(descendants)
	err := eachThread(c.Request.Context(), descendants, func(ctx context.Context, thread event.ThreadID) error {
		_, err := d.api.Log.Submit(ctx, command.DeleteThread{Thread: thread})
		return err
	})
	if err == nil {
		// Unlike Submit, Write adds a token to the response, with which the client sees the deletion on any node.
		_, err = d.api.Log.Write(c, command.DeleteThread{Thread: d.root})
	}
	return err
}

// eachThread changes one generation after the other, and stops at the first error.
func eachThread(ctx context.Context, generations [][]event.ThreadID, change func(context.Context, event.ThreadID) error) error {
	for _, threads := range generations {
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(threadsAtOnce)
		for _, thread := range threads {
			group.Go(func() error { return change(ctx, thread) })
		}
		if err := group.Wait(); err != nil {
			return err
		}
	}
	return nil
}
