package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/alecthomas/kong"
	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// cancelsAtOnce is how many requests are in flight at a time. The leader commits them together.
const cancelsAtOnce = 32

// cancelCmd requests the end of a run, or of all open runs of a filter.
type cancelCmd struct {
	RunID event.RunID `arg:"" optional:"" name:"run" help:"The run's id. Without it, the filters select among the open runs."`
	cli.Connection
	Reason string           `help:"The reason. It is stored in the replicated log." placeholder:"TEXT"`
	Within time.Duration    `help:"How long a host with a live lease has to end the run. After that the cluster ends it. Default: ${default}." default:"10s" placeholder:"DURATION"`
	Status event.Status     `help:"Only runs with this status. All open runs have the status running." enum:",running" default:"" env:"-" file:"-" placeholder:"STATUS"`
	Wait   event.WaitReason `help:"Only runs without a host that wait for this: thread, time, message, calls, caller, pause, limit or host." enum:",thread,time,message,calls,caller,pause,limit,host" default:"" env:"-" file:"-" placeholder:"REASON"`
	Caller event.RunID      `type:"word" help:"Only the children of this run." env:"-" file:"-" placeholder:"RUN"`
	cli.Selection
	Deferred  bool   `help:"Also cancel deferred children. The filters skip them, because they clean up after their callers." env:"-" file:"-"`
	Questions bool   `help:"Also cancel the pending interrupts of runs, so that no later approval continues their work." env:"-" file:"-"`
	Output    string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// cancelResult is the result for one run that the filters have selected.
type cancelResult struct {
	RunID event.RunID `json:"runId"`
	// Outcome is "cancelled", "ended", "refused" or "selected".
	Outcome string `json:"outcome"`
	Detail  string `json:"detail,omitempty"`
	// Questions says that the run had already ended with interrupts, and that these are now cancelled.
	Questions bool `json:"questions,omitempty"`
}

// AfterApply rejects a filter with an empty value, as from a shell variable that is not set. Such a filter would select more
// runs than intended. The parser calls it.
func (c *cancelCmd) AfterApply(parsed *kong.Context) error {
	// The flags that select runs have the tag file:"-", which keeps them out of configuration files. parsed.Path has the flags of
	// the command line.
	for _, given := range parsed.Path {
		if f := given.Flag; f != nil && f.Tag.Get("file") == "-" && f.Target.Kind() == reflect.String && f.Target.IsZero() {
			return cli.UsageError("--" + f.Name + " is empty. Give it a value, or leave it out to select all")
		}
	}
	return nil
}

// Run sends the requests.
func (c *cancelCmd) Run(ctx context.Context, t *cli.Terminal) error {
	if c.Within < 0 {
		return cli.UsageError("--within must not be negative")
	}
	// The command needs exactly one of the two: a run's id or filters.
	if err := c.Check(c.RunID != "", c.query() != event.RunQuery{}); err != nil {
		return err
	}
	// Filters concern the whole cluster. ConnectToOne fails if the given addresses belong to different clusters.
	connect := c.Connect
	if c.RunID == "" {
		connect = c.ConnectToOne
	}
	cl, err := connect(ctx, t)
	switch {
	case err != nil:
		return err
	case c.RunID == "":
		return c.cancelSelected(ctx, cl, t)
	case c.DryRun:
		return c.print(t, cancelResult{RunID: c.RunID, Outcome: "selected"})
	}
	return c.cancelNamed(ctx, cl, t)
}

// cancelNamed cancels one run, and says who will end it.
func (c *cancelCmd) cancelNamed(ctx context.Context, cl *client.Client, t *cli.Terminal) error {
	run, err := c.send(ctx, cl, c.RunID)
	// A run that has ended with an interrupt cannot be cancelled, but its interrupts can. Tell the user how.
	if errors.Is(err, event.ErrRunEnded) {
		if ended, readErr := cl.Run(ctx, c.RunID, client.View{Read: cli.Latest}); readErr == nil && pendingInterrupts(&ended) > 0 {
			return fmt.Errorf("%w. It has %s, which --questions cancels", err, cli.Plural(uint64(pendingInterrupts(&ended)), "open interrupt"))
		}
	}
	switch {
	case err != nil:
		return err
	case c.Output == "json":
		return cli.PrintJSONLine(t.Out, run)
	// The status "waiting" means that the run has ended with an interrupt. So --questions has cancelled its interrupts.
	case run.Status == event.StatusWaiting:
		fmt.Fprintln(t.Out, "the interrupts of the run are cancelled")
	// The run was queued behind other runs of its thread, and never got its turn.
	case run.Skipped:
		fmt.Fprintln(t.Out, "cancel requested; the run has left the queue of its thread")
	// A live host has the run, and gets the time of --within to end it.
	case !run.Ended && run.Lease != nil && run.Lease.State == event.LeaseStateHeld && c.Within > 0:
		fmt.Fprintf(t.Out, "cancel requested; %s has %s to end the run\n", cli.OneLine(string(run.Lease.Holder)), c.Within)
	default:
		fmt.Fprintln(t.Out, "cancel requested; the cluster ends the run now")
	}
	return nil
}

func (c *cancelCmd) send(ctx context.Context, cl *client.Client, id event.RunID) (event.Run, error) {
	if c.Questions {
		return cl.CancelWithQuestions(ctx, id, c.Reason, c.Within)
	}
	return cl.Cancel(ctx, id, c.Reason, c.Within)
}

// skips reports whether the filters skip a run, because it is a deferred child: a run that starts after the end of its caller,
// to clean up. Only such a run has DeferOn.
func (c *cancelCmd) skips(run *event.Run) bool { return run.DeferOn != 0 && !c.Deferred }

func (c *cancelCmd) query() event.RunQuery {
	q := c.Query()
	q.Status, q.Wait, q.Caller = c.Status, c.Wait, c.Caller
	return q
}

// cancelSelected cancels the runs of the filters. It fails if one of them stays open.
func (c *cancelCmd) cancelSelected(ctx context.Context, cl *client.Client, t *cli.Terminal) error {
	runs, err := c.selectRuns(ctx, cl, t)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	counts := map[string]int{}
	for _, round := range cancelRounds(runs) {
		group, groupCtx := errgroup.WithContext(ctx)
		group.SetLimit(cancelsAtOnce)
		for _, id := range round {
			group.Go(func() error {
				r, err := c.cancel(groupCtx, cl, id)
				if err != nil {
					return err
				}
				mu.Lock()
				defer mu.Unlock()
				counts[r.Outcome]++
				return c.print(t, r)
			})
		}
		if err := group.Wait(); err != nil {
			return fmt.Errorf("%d of %d runs are cancelled, and the same command cancels the others: %w", counts["cancelled"], len(runs), err)
		}
	}
	if !c.DryRun {
		fmt.Fprintf(t.Err, "%s: %d cancelled, %d had ended, %d refused.\n", cli.Plural(uint64(len(runs)), "run"), counts["cancelled"], counts["ended"], counts["refused"])
	}
	// Say how many interrupts stay pending. A dry run with --questions leaves this out, because it has just listed their runs.
	//
	// When a cancelled run ends, the interrupts that it has resumed are pending again. A run on a host (it has no Wait) may not
	// have ended yet. So reportInterrupts gets these runs, except children, and counts their interrupts, too.
	if !c.DryRun || !c.Questions {
		c.reportInterrupts(ctx, cl, t, slices.DeleteFunc(runs, func(r event.Run) bool { return r.Wait != nil || r.CallerRunID != "" }))
	}
	if counts["refused"] > 0 {
		return cli.ErrReported
	}
	return nil
}

// selectRuns returns the runs that the filters select and the user confirms, the newest first.
func (c *cancelCmd) selectRuns(ctx context.Context, cl *client.Client, t *cli.Terminal) ([]event.Run, error) {
	q := c.query()
	q.Status, q.Limit = event.StatusRunning, event.MaxRunLimit
	var runs []event.Run
	var skipped uint64
	lists := []iter.Seq2[event.Run, error]{cl.RunsWith(ctx, q, cli.Latest)}
	if c.Questions {
		lists = append(lists, interruptedRuns(ctx, cl, q))
	}
	for _, list := range lists {
		for run, err := range list {
			switch {
			case err != nil:
				return nil, err
			case c.skips(&run):
				skipped++
			default:
				runs = append(runs, event.Run{RunID: run.RunID, ThreadID: run.ThreadID, CallerRunID: run.CallerRunID, Wait: run.Wait})
			}
		}
	}
	if skipped > 0 {
		fmt.Fprintf(t.Err, "The filters skip %s of deferred children. --deferred selects them, too.\n", cli.Plural(skipped, "run"))
	}
	return runs, c.Confirm(ctx, t, cli.Verb{Do: "Cancel", Does: "cancels", Done: "cancelled"}, len(runs))
}

// cancelRounds divides runs into four rounds, which are cancelled one after the other. In another order, the end of one run could
// start work in another selected run:
//
//  1. Runs in the queue of a thread. They would get their turn when the run before them ends.
//  2. Other runs without a host. They could get the concurrency slot of a cancelled run.
//  3. Runs on hosts.
//  4. Children whose caller is selected too, the oldest first. A caller that is still open would handle their failure.
func cancelRounds(runs []event.Run) [][]event.RunID {
	selected := map[event.RunID]bool{}
	for _, run := range runs {
		selected[run.RunID] = true
	}
	var queued, waiting, working, children []event.RunID
	for _, run := range runs {
		switch {
		case selected[run.CallerRunID]:
			children = append(children, run.RunID)
		case run.Wait == nil:
			working = append(working, run.RunID)
		case run.Wait.For == event.WaitThread:
			queued = append(queued, run.RunID)
		default:
			waiting = append(waiting, run.RunID)
		}
	}
	slices.Reverse(children)
	return [][]event.RunID{queued, waiting, working, children}
}

// cancel cancels one selected run. A refusal is a result, so that the command continues with the other runs. cancel returns an
// error only if the cluster has not decided about the run.
func (c *cancelCmd) cancel(ctx context.Context, cl *client.Client, id event.RunID) (cancelResult, error) {
	if c.DryRun {
		return cancelResult{RunID: id, Outcome: "selected"}, nil
	}
	run, err := c.send(ctx, cl, id)
	if refusal, ok := errors.AsType[event.Refusal](err); ok {
		if slices.Contains([]string{"run_ended", "run_deleted", "run_not_found"}, refusal.Code()) {
			return cancelResult{RunID: id, Outcome: "ended"}, nil
		}
		return cancelResult{RunID: id, Outcome: "refused", Detail: refusal.Error()}, nil
	}
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == "forbidden" {
		return cancelResult{RunID: id, Outcome: "refused", Detail: p.Error()}, nil
	}
	return cancelResult{RunID: id, Outcome: "cancelled", Questions: run.Status == event.StatusWaiting}, err
}

func (c *cancelCmd) print(t *cli.Terminal, r cancelResult) error {
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, r)
	}
	line := string(r.RunID)
	switch r.Outcome {
	case "cancelled":
		if r.Questions {
			line += ": interrupts cancelled"
		} else {
			line += ": cancel requested"
		}
	case "ended":
		line += ": had ended"
	case "refused":
		line += ": refused: " + r.Detail
	}
	_, err := fmt.Fprintln(t.Out, cli.OneLine(line))
	return err
}
