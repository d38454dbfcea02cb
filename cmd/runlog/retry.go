package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// retryCmd continues runs that have failed, or are lost because no host took them over in time. A retry is a new run, which keeps
// the finished steps of the old one. A child is a run that another run, its caller, has created.
//
// No filter comes from the environment or from a file, so only the command line decides which runs go on.
type retryCmd struct {
	Runs []event.RunID `arg:"" optional:"" name:"run" help:"The ids of the runs. Without them, the filters select the runs."`
	cli.Connection
	Status event.Status `help:"Only runs with this status: failed or lost." enum:",failed,lost" default:"" env:"-" file:"-" placeholder:"STATUS"`
	Caller event.RunID  `type:"word" help:"Only the children of this run. The other filters skip children, because the retry of a caller continues them." env:"-" file:"-" placeholder:"RUN"`
	cli.Selection
	From      *string `help:"Also run this step again, and all that came after it. runlog steps shows the names, such as model#2." env:"-" file:"-" placeholder:"STEP"`
	Force     bool    `help:"Also retry runs whose work a later step or a deferred child may have undone. Finished steps keep their results, except those after --from. Also pass later runs that have done nothing." env:"-" file:"-"`
	RetryKept bool    `help:"Also try the failed steps again that may have lost a race, or may have been handled. Without it, the output names them." env:"-" file:"-"`
	Output    string  `short:"o" enum:"text,json" default:"text" help:"text, or json: one run per line."`
}

// Run retries the runs one after another. A refusal is a failure only for a run that the user has named.
func (c *retryCmd) Run(ctx context.Context, t *cli.Terminal) error {
	filtered := c.query() != event.RunQuery{}
	if c.From != nil && (filtered || *c.From == "") {
		return cli.UsageError("--from needs the name of a step, and the ids of runs in place of filters")
	}
	if c.From != nil && c.RetryKept {
		return cli.UsageError("--retry-kept cannot be used together with --from")
	}
	// The user must name runs or use filters, but not both.
	if err := c.Check(len(c.Runs) > 0, filtered); err != nil {
		return err
	}
	// Filters would miss runs if the addresses belong to different clusters. ConnectToOne rejects such addresses.
	connect := c.Connect
	if filtered {
		connect = c.ConnectToOne
	}
	cl, err := connect(ctx, t)
	if err != nil {
		return err
	}
	ids := c.Runs
	if filtered {
		if ids, err = c.selectRuns(ctx, cl, t); err != nil {
			return err
		}
	}
	counts := map[string]uint64{}
	for _, id := range ids {
		r, err := c.retry(ctx, cl, id)
		if err == nil {
			err = c.print(t, r)
		}
		if err != nil {
			return err
		}
		counts[r.Outcome]++
	}
	if filtered && !c.DryRun {
		fmt.Fprintf(t.Err, "%s: %d retried, %d retried before, %d refused.\n", cli.Plural(uint64(len(ids)), "run"),
			counts[outcomeRetried], counts[outcomeExists], counts[outcomeRefused])
	}
	if !filtered && counts[outcomeRefused] > 0 {
		return cli.ErrReported
	}
	return nil
}

func (c *retryCmd) query() event.RunQuery {
	q := c.Query()
	q.Status, q.Caller = c.Status, c.Caller
	return q
}

// selectRuns returns the runs that the filters select and the user confirms, the oldest first. It reads all of them before
// the first retry, so a retry that fails at once is not retried again.
func (c *retryCmd) selectRuns(ctx context.Context, cl *client.Client, t *cli.Terminal) ([]event.RunID, error) {
	var runs []event.Run
	// hasFailedRetry has the runs whose retry is failed or lost, too. Only the last run of such a chain is retried.
	hasFailedRetry := map[event.RunID]bool{}
	for _, status := range []event.Status{event.StatusFailed, event.StatusLost} {
		if c.Status != "" && c.Status != status {
			continue
		}
		q := c.query()
		q.Status, q.Limit = status, event.MaxRunLimit
		for run, err := range cl.RunsWith(ctx, q, cli.Latest) { // a linearizable read
			if err != nil {
				return nil, err
			}
			hasFailedRetry[run.RetryOf] = true
			// The retry of a caller continues its children. So children are selected only with --caller.
			if run.CallerRunID == "" || c.Caller != "" {
				runs = append(runs, event.Run{RunID: run.RunID, StartedAt: run.StartedAt})
			}
		}
	}
	slices.SortStableFunc(runs, func(a, b event.Run) int { return cmp.Compare(a.StartedAt, b.StartedAt) })
	var ids []event.RunID
	for _, run := range runs {
		if !hasFailedRetry[run.RunID] {
			ids = append(ids, run.RunID)
		}
	}
	return ids, c.Confirm(ctx, t, cli.Verb{Do: "Retry", Does: "retries", Done: "retried"}, len(ids))
}

// retry retries one run. A refusal is a result, so that the command continues with the other runs. retry returns an error only if
// the cluster has not decided about the run.
func (c *retryCmd) retry(ctx context.Context, cl *client.Client, id event.RunID) (retryResult, error) {
	if c.DryRun {
		return retryResult{RunID: id, Outcome: outcomeSelected}, nil
	}
	run, err := c.send(ctx, cl, id)
	if refusal, ok := errors.AsType[*event.NotRetryable](err); ok {
		return retryResult{RunID: id, Outcome: outcomeRefused, Reason: string(refusal.Reason), Detail: refusal.Error()}, nil
	}
	if refusal, ok := errors.AsType[event.Refusal](err); ok {
		return retryResult{RunID: id, Outcome: outcomeRefused, Reason: refusal.Code(), Detail: refusal.Error()}, nil
	}
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == "forbidden" {
		return retryResult{RunID: id, Outcome: outcomeRefused, Reason: p.Code, Detail: p.Error()}, nil
	}
	outcome := outcomeExists
	if run.Created {
		outcome = outcomeRetried
	}
	return retryResult{RunID: id, Outcome: outcome, Retry: run.RunID, Passed: run.PassedRunIDs, Kept: run.KeptFailures}, err
}

func (c *retryCmd) send(ctx context.Context, cl *client.Client, id event.RunID) (client.CreatedRun, error) {
	switch {
	case c.From != nil:
		return cl.RetryFrom(ctx, id, *c.From, c.Force)
	case c.RetryKept:
		return cl.RetryKept(ctx, id, c.Force)
	case c.Force:
		return cl.ForceRetry(ctx, id)
	}
	return cl.Retry(ctx, id)
}
