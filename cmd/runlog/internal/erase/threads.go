package erase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// An erasure ([Job]) deletes the data whose ids begin with a prefix, such as those of one user. This file deletes the threads
// with that prefix. It first cancels their open runs.

// checkGrants returns an error unless the credential may delete every thread with the prefix. A list leaves out the threads
// that a key may not read. So without this check, the job would report success for the prefix of another tenant.
// It warns if the credential cannot see all streams.
func (j *Job) checkGrants(ctx context.Context, report *Report) error {
	who, err := j.Client.Caller(ctx)
	if err == nil && who.Open {
		return nil // there is no access control
	}
	covers := func(g event.Grant) bool {
		return slices.Contains(g.May, event.MayDelete) && g.Prefix != nil && strings.HasPrefix(j.Prefix, *g.Prefix)
	}
	if err == nil && !slices.ContainsFunc(who.Grants, covers) {
		return fmt.Errorf("this key may not delete all threads that begin with %q; nothing was deleted", j.Prefix)
	}
	// TanStack AI stores a chat in a stream whose name does not begin with the thread's id, so it can be outside the prefix. Only
	// a grant with the empty prefix lists all streams.
	if !slices.ContainsFunc(who.Grants, func(g event.Grant) bool { return g.Prefix != nil && *g.Prefix == "" }) {
		report.warn("This key may not read all streams, so chats of TanStack AI outside its prefixes were not checked, such as those of stores without a tenant.")
	}
	return err
}

// list returns the threads with the prefix, including those that another node has just acknowledged.
func (j *Job) list(ctx context.Context) (threads []event.ThreadSummary, err error) {
	q := client.ThreadListQuery{Prefix: j.Prefix, Limit: event.MaxRunLimit, Linearizable: true}
	for t, err := range j.Client.ListThreads(ctx, q) {
		if err != nil {
			return nil, err
		}
		threads = append(threads, t)
	}
	return threads, nil
}

const (
	parallelDeletes = 16
	// relistPause is the time that the cluster gets to end cancelled runs.
	relistPause = 100 * time.Millisecond
)

// deleteAll deletes the threads, and lists them again until none is left. A list can miss a thread that gets a run
// meanwhile. Threads that still exist after Job.Timeout go into the report.
func (j *Job) deleteAll(ctx context.Context, threads []event.ThreadSummary, report *Report) (err error) {
	// reasons has the result of the last attempt for each thread. The first round always runs, and sets the deadline.
	deleted, reasons := make(map[event.ThreadID]bool), make(map[event.ThreadID]error)
	for deadline := (time.Time{}); len(threads) > 0 && (deadline.IsZero() || time.Now().Before(deadline)); {
		results := j.deleteEach(ctx, threads)
		for i, t := range threads {
			reasons[t.ThreadID] = results[i]
			if results[i] == nil {
				deleted[t.ThreadID] = true
			}
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(j.Timeout)
		} else if err := sleep.For(ctx, relistPause); err != nil {
			return err
		}
		if threads, err = j.list(ctx); err != nil {
			return err
		}
		// Stop early if the cluster has rejected each remaining thread for good.
		if !slices.ContainsFunc(threads, func(t event.ThreadSummary) bool { return !isFinal(reasons[t.ThreadID]) }) {
			break
		}
	}
	// These threads still exist. One that was deleted without an error has got a new run since.
	for _, t := range threads {
		delete(deleted, t.ThreadID)
		if reason := reasons[t.ThreadID]; reason != nil {
			report.addNotReached("thread %s is not deleted: %v", t.ThreadID, reason)
		} else {
			report.addNotReached("thread %s gets new runs: stop its host", t.ThreadID)
		}
	}
	report.Threads = len(deleted)
	return nil
}

// isFinal reports whether the cluster has rejected a request, and would do so again.
func isFinal(err error) bool {
	_, rejected := errors.AsType[*client.Problem](err)
	return rejected && !errors.Is(err, client.ErrUnavailable) && !errors.Is(err, client.ErrOutcomeUnknown)
}

// deleteEach tries once to delete each thread, and returns the results in the same order.
func (j *Job) deleteEach(ctx context.Context, threads []event.ThreadSummary) []error {
	results := make([]error, len(threads))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelDeletes)
	for i, t := range threads {
		group.Go(func() error {
			if results[i] = j.delete(ctx, t); errors.Is(results[i], client.ErrUnavailable) {
				return results[i] // the other threads need not wait for the same error
			}
			return nil
		})
	}
	_ = group.Wait() // results has the error
	return results
}

// delete cancels the open runs of a thread and deletes it. It fails with [event.ErrRunActive] if they have not ended yet.
func (j *Job) delete(ctx context.Context, t event.ThreadSummary) error {
	if err := j.cancel(ctx, t); err != nil {
		return err
	}
	// The threads of children begin with the same prefix, so they are in the job's list themselves.
	return j.Client.DeleteThreadWith(ctx, t.ThreadID, client.DeleteThreadOptions{KeepChildren: true})
}

// cancel cancels the open runs of a thread, the newest first. Otherwise a queued run would get its turn, and a host would
// begin to execute it.
func (j *Job) cancel(ctx context.Context, t event.ThreadSummary) error {
	for _, run := range slices.Backward(t.ActiveRuns) {
		_, err := j.Client.Cancel(ctx, run, "erased", 0)
		if err != nil && !errors.Is(err, event.ErrRunEnded) && !errors.Is(err, event.ErrRunDeleted) {
			return err
		}
	}
	return nil
}
