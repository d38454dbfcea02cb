package main

import (
	"context"
	"fmt"
	"iter"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// askers yields the runs of a filter that have ended with questions which are still pending.
func askers(ctx context.Context, cl *client.Client, q event.RunQuery) iter.Seq2[event.Run, error] {
	q.Status, q.Limit = event.StatusWaiting, event.MaxRunLimit
	return func(yield func(event.Run, error) bool) {
		if q.Wait != "" { // it selects only open runs
			return
		}
		for run, err := range cl.RunsWith(ctx, q, cli.Latest) {
			if (err != nil || pendingQuestions(&run) > 0) && !yield(run, err) {
				return
			}
		}
	}
}

func pendingQuestions(run *event.Run) int {
	if run.PendingInterrupts == nil {
		return 0
	}
	return *run.PendingInterrupts
}

// reportQuestions says how many questions a cancel has left open. ending has the cancelled runs that were on hosts. The cancel has
// happened, so a failure is only a warning.
func (c *cancelCmd) reportQuestions(ctx context.Context, cl *client.Client, t *cli.Terminal, ending []event.Run) {
	advice := "--questions"
	if c.Questions {
		advice, ending = "The same command", nil
	}
	switch n, err := c.countQuestions(ctx, cl, ending); {
	case err != nil:
		fmt.Fprintf(t.Err, "Interrupts can still be open. They cannot be counted: %v\n", err)
	case n == 1:
		fmt.Fprintf(t.Err, "1 interrupt stays open, and a decision continues its work. %s cancels it.\n", advice)
	case n > 1:
		fmt.Fprintf(t.Err, "%d interrupts stay open, and decisions continue their work. %s cancels them.\n", n, advice)
	}
}

// countQuestions counts the pending questions of the filters, and those that open again when the ending runs have ended.
func (c *cancelCmd) countQuestions(ctx context.Context, cl *client.Client, ending []event.Run) (total int, err error) {
	open := map[event.RunID]int{} // by the run that has asked
	for _, run := range ending {
		for i, err := range cl.InterruptsWith(ctx, event.InterruptQuery{ThreadID: run.ThreadID, Status: event.InterruptResolved}, cli.Latest) {
			if err != nil {
				return 0, err
			}
			if i.ByRunID == run.RunID {
				open[i.RunID]++
			}
		}
	}
	for run, err := range askers(ctx, cl, c.query()) {
		if err != nil {
			return 0, err
		}
		if !c.spares(&run) {
			open[run.RunID] = max(open[run.RunID], pendingQuestions(&run)) // a question can have opened since the loop above
		}
	}
	for _, n := range open {
		total += n
	}
	return total, nil
}
