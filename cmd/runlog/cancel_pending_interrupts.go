package main

import (
	"context"
	"fmt"
	"iter"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// A run that has ended with an interrupt is not open any more, but a later decision continues its work. So `runlog cancel` also
// cancels pending interrupts (--questions), or else says how many it has left. This file finds and counts them.

// interruptedRuns yields the runs of a filter that have ended with interrupts which are still pending.
func interruptedRuns(ctx context.Context, cl *client.Client, q event.RunQuery) iter.Seq2[event.Run, error] {
	q.Status, q.Limit = event.StatusWaiting, event.MaxRunLimit
	return func(yield func(event.Run, error) bool) {
		if q.Wait != "" { // only open runs match --wait, and these runs have ended
			return
		}
		for run, err := range cl.RunsWith(ctx, q, cli.Latest) {
			if (err != nil || pendingInterrupts(&run) > 0) && !yield(run, err) {
				return
			}
		}
	}
}

func pendingInterrupts(run *event.Run) int {
	if run.PendingInterrupts == nil {
		return 0
	}
	return *run.PendingInterrupts
}

// reportInterrupts says how many interrupts a cancel has left pending. ending has the cancelled runs that were on hosts, and so
// may not have ended yet. The cancel has happened, so a failure to count is only a warning.
func (c *cancelCmd) reportInterrupts(ctx context.Context, cl *client.Client, t *cli.Terminal, ending []event.Run) {
	// advice is what the user can do about them: add the flag, or repeat the command if it had the flag already.
	advice := "--questions"
	if c.Questions {
		// This cancel has also closed the interrupts that the runs in ending have resumed, so they do not become pending again.
		advice, ending = "The same command", nil
	}
	switch n, err := c.countInterrupts(ctx, cl, ending); {
	case err != nil:
		fmt.Fprintf(t.Err, "Interrupts can still be open. They cannot be counted: %v\n", err)
	case n == 1:
		fmt.Fprintf(t.Err, "1 interrupt stays open, and a decision continues its work. %s cancels it.\n", advice)
	case n > 1:
		fmt.Fprintf(t.Err, "%d interrupts stay open, and decisions continue their work. %s cancels them.\n", n, advice)
	}
}

// countInterrupts counts the pending interrupts of the runs that the filters select. It also counts those that are about to become
// pending: if run A has ended with an interrupt, and run B has resumed it and is now cancelled, the interrupt is pending again
// when B has ended. ending has the runs like B.
func (c *cancelCmd) countInterrupts(ctx context.Context, cl *client.Client, ending []event.Run) (total int, err error) {
	open := map[event.RunID]int{} // by the interrupted run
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
	for run, err := range interruptedRuns(ctx, cl, c.query()) {
		if err != nil {
			return 0, err
		}
		if !c.skips(&run) {
			open[run.RunID] = max(open[run.RunID], pendingInterrupts(&run)) // no sum, because both loops can have seen the same interrupt
		}
	}
	for _, n := range open {
		total += n
	}
	return total, nil
}
