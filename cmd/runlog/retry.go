package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// retryCmd continues runs that have failed, or are lost because no host took them over in time. A retry is a new run, which keeps
// the finished steps of the old one. A child is a run that another run, its caller, has created.
//
// A retry "keeps" a failure if the log cannot tell whether the agent has handled it: that step stays failed, and does not run
// again. A forced retry "passes" the later runs of the thread that have done nothing: it continues without their messages.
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

// retryResult is the result of the command for one run. Passed has the later runs of the thread that a forced retry has passed.
// Kept has the steps whose failures the retry keeps.
type retryResult struct {
	RunID event.RunID `json:"runId"`
	// Outcome is "retried", "exists" (the run had a retry already), "refused", or "selected" (with --dry-run).
	Outcome string           `json:"outcome"`
	Retry   event.RunID      `json:"retryRunId,omitempty"`
	Passed  []event.RunID    `json:"passedRunIds,omitempty"`
	Kept    *event.StepNames `json:"keptFailures,omitempty"`
	Reason  string           `json:"reason,omitempty"`
	Detail  string           `json:"detail,omitempty"`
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
		fmt.Fprintf(t.Err, "%s: %d retried, %d retried before, %d refused.\n", cli.Plural(uint64(len(ids)), "run"), counts["retried"], counts["exists"], counts["refused"])
	}
	if !filtered && counts["refused"] > 0 {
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
	// continued has the runs whose retry is in these lists, and so is failed or lost, too. Only the last run of such a chain is
	// retried.
	continued := map[event.RunID]bool{}
	for _, status := range []event.Status{event.StatusFailed, event.StatusLost} {
		q := c.query()
		q.Status, q.Limit = cmp.Or(q.Status, status), event.MaxRunLimit
		// --status names the other one of the two.
		if q.Status != status {
			continue
		}
		for run, err := range cl.RunsWith(ctx, q, cli.Latest) { // a linearizable read
			if err != nil {
				return nil, err
			}
			continued[run.RetryOf] = true
			// The retry of a caller continues its children. So children are selected only with --caller.
			if run.CallerRunID == "" || c.Caller != "" {
				runs = append(runs, event.Run{RunID: run.RunID, StartedAt: run.StartedAt})
			}
		}
	}
	slices.SortStableFunc(runs, func(a, b event.Run) int { return cmp.Compare(a.StartedAt, b.StartedAt) })
	var ids []event.RunID
	for _, run := range runs {
		if !continued[run.RunID] {
			ids = append(ids, run.RunID)
		}
	}
	return ids, c.Confirm(ctx, t, cli.Verb{Do: "Retry", Does: "retries", Done: "retried"}, len(ids))
}

// retry retries one run. A refusal is a result, so that the command continues with the other runs. retry returns an error only if
// the cluster has not decided about the run.
func (c *retryCmd) retry(ctx context.Context, cl *client.Client, id event.RunID) (retryResult, error) {
	if c.DryRun {
		return retryResult{RunID: id, Outcome: "selected"}, nil
	}
	run, err := c.send(ctx, cl, id)
	if refusal, ok := errors.AsType[*event.NotRetryable](err); ok {
		return retryResult{RunID: id, Outcome: "refused", Reason: string(refusal.Reason), Detail: refusal.Error()}, nil
	}
	if refusal, ok := errors.AsType[event.Refusal](err); ok {
		return retryResult{RunID: id, Outcome: "refused", Reason: refusal.Code(), Detail: refusal.Error()}, nil
	}
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == "forbidden" {
		return retryResult{RunID: id, Outcome: "refused", Reason: p.Code, Detail: p.Error()}, nil
	}
	if run.Created {
		return retryResult{RunID: id, Outcome: "retried", Retry: run.RunID, Passed: run.PassedRunIDs, Kept: run.KeptFailures}, err
	}
	return retryResult{RunID: id, Outcome: "exists", Retry: run.RunID, Passed: run.PassedRunIDs, Kept: run.KeptFailures}, err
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

func (c *retryCmd) print(t *cli.Terminal, r retryResult) error {
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, r)
	}
	line := string(r.RunID)
	switch r.Outcome {
	case "retried":
		line += ": retried as " + string(r.Retry)
	case "exists":
		line += ": was retried before as " + string(r.Retry)
	case "refused":
		line += ": refused: " + r.Detail
	}
	text := cli.OneLine(line)
	for _, id := range r.Passed {
		text += "\n  passed " + cli.OneLine(string(id)) + ": send its message again, with a new key"
	}
	if r.Kept != nil {
		text += "\n  " + keptLine(r.Kept, r.Retry)
	}
	_, err := fmt.Fprintln(t.Out, text)
	return err
}

// keptLine names the failures that a retry keeps. A credential without write gets only their number.
func keptLine(kept *event.StepNames, retry event.RunID) string {
	line := "keeps " + cli.Plural(uint64(len(kept.Names)+kept.Omitted), "failure")
	if len(kept.Names) > 0 {
		line += " (" + cli.OneLine(strings.Join(kept.Names, ", ")) + ")"
	}
	return line + ": if that ends the retry, run runlog retry " + cli.OneLine(string(retry)) + " --retry-kept"
}
