package acphost

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// This file reads the earlier runs of a session's thread from the log, and writes runs that need no lease.

// These reads see everything that any host has written.
var (
	linearizable = client.Read{Linearizable: true}
	viewNow      = client.View{Read: linearizable}
)

// runList has consecutive runs of a thread, oldest first.
type runList []event.Run

func (l runList) index(id event.RunID) int {
	return slices.IndexFunc(l, func(run event.Run) bool { return run.RunID == id })
}

// through returns the runs up to and including id, which must be in the list.
func (l runList) through(id event.RunID) runList { return l[:l.index(id)+1] }

// after returns the runs that follow id, which must be in the list.
func (l runList) after(id event.RunID) runList { return l[l.index(id)+1:] }

// firstOfAgent returns the first run that is the agent's work. It skips the runs that the host has written for its own needs or
// for finished background work: see [isBookkeeping].
func (l runList) firstOfAgent() (event.Run, bool) {
	for _, run := range l {
		if !isBookkeeping(run) {
			return run, true
		}
	}
	return event.Run{}, false
}

// runsBack returns the newest runs of a thread, oldest first. It goes back until stop returns true, and leaves that run out.
func runsBack(ctx context.Context, c *client.Client, thread event.ThreadID, stop func(event.Run) bool) (runList, error) {
	var runs []event.Run
	// Only the runs are needed, so the pages have no messages. One page usually has all recent runs.
	none := 0
	for q := (client.ThreadQuery{Limit: 4 * recentRuns, Messages: &none, Read: linearizable}); ; {
		page, err := c.Thread(ctx, thread, q)
		if err != nil {
			return nil, err
		}
		page.Runs = slices.DeleteFunc(page.Runs, isQueuedOrSkipped)
		end := slices.IndexFunc(page.Runs, stop)
		if end >= 0 {
			page.Runs = page.Runs[:end]
		}
		runs = append(runs, page.Runs...)
		if q.Before = page.NextCursor; end >= 0 || q.Before == "" {
			slices.Reverse(runs)
			return runs, nil
		}
	}
}

// runsAround returns the run id together with its neighbours: all later runs of the thread, and the earlier ones back to the
// first for which isEnd is true, without that one.
func runsAround(ctx context.Context, c *client.Client, thread event.ThreadID, id event.RunID, isEnd func(event.Run) bool) (runList, error) {
	seen := false
	runs, err := runsBack(ctx, c, thread, func(run event.Run) bool {
		isEarlier := seen
		seen = seen || run.RunID == id
		return isEarlier && isEnd(run)
	})
	if err == nil && runs.index(id) < 0 {
		err = event.ErrRunNotFound
	}
	return runs, err
}

// eachEvent reads the events of a run up to its known tail.
func eachEvent(ctx context.Context, c *client.Client, run event.Run, do func(json.RawMessage)) error {
	for from := event.Offset(0); from < run.Tail; {
		page, err := c.Events(ctx, run.RunID, client.EventsQuery{From: from, MinOffset: run.Tail})
		if err != nil {
			return err
		}
		for _, r := range page.Records {
			do(r.Raw)
		}
		from += event.Offset(len(page.Records))
	}
	return nil
}

// inputOf reads the input of a run.
func inputOf(ctx context.Context, c *client.Client, id event.RunID) (translation.Input, error) {
	page, err := c.Events(ctx, id, client.EventsQuery{Limit: 1, Read: linearizable})
	if err != nil || len(page.Records) == 0 {
		return translation.Input{}, err
	}
	return translation.InputOf(page.Records[0].Raw)
}

// writeWhole writes a run in one append, so it never makes the thread busy. It is no error if another host has written
// the run already.
func writeWhole(ctx context.Context, c *client.Client, id event.RunID, events []event.Event) error {
	var start event.Offset
	_, err := c.Append(ctx, event.Batch{Run: id, Expect: &start, Events: events})
	if _, exists := errors.AsType[*event.OffsetConflict](err); exists || errors.Is(err, event.ErrRunEnded) {
		return nil
	}
	return err
}

// completedRun returns all events of a run that succeeds at once. input can be nil.
func completedRun(thread event.ThreadID, id, parent event.RunID, input json.RawMessage, content ...event.Event) []event.Event {
	return translation.WholeRun(thread, id, parent, input, false, content...)
}

// emptyCancelledRun returns all events of a run that has no input and no content, and ends as cancelled.
func emptyCancelledRun(thread event.ThreadID, id, parent event.RunID) []event.Event {
	return translation.WholeRun(thread, id, parent, nil, true)
}
