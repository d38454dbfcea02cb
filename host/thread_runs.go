package host

// This file reads the runs of a session's thread. They have these ids:
//
//	<thread>.0                    the session's record
//	<thread>.key                  the key of an older session
//	<thread>.<connection>.<id>    a prompt; <thread>.<hash> if that is too long
//	<thread>.agent-<random>       what the agent has sent without a prompt
//	<run>+1, <run>+2, …           the same turn after each interrupt
//	<thread>.closed-<hash>        closes an interrupt that is pending again
//	<thread>.stopped-<hash>       follows it after a stop
//
// Runs that other clients have created can have any id.

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/translation"
)

// recentRuns is how many runs a threadState has at least, if the thread has that many.
const recentRuns = 8

func recordRun(thread event.ThreadID) event.RunID { return event.RunID(thread) + ".0" }
func keyRun(thread event.ThreadID) event.RunID    { return event.RunID(thread) + ".key" }

func backgroundPrefix(thread event.ThreadID) string { return string(thread) + ".agent-" }

// hashedRun returns a run id that depends only on the thread, a prefix and a text.
func hashedRun(thread event.ThreadID, prefix, text string) event.RunID {
	sum := sha256.Sum256([]byte(text))
	return event.RunID(string(thread) + "." + prefix + hex.EncodeToString(sum[:16]))
}

// hostRunKind returns the kind of a run that does not belong to a prompt: "0", "key", "agent", "closed" or "stopped", as in the
// table above. For all other runs it returns "".
func hostRunKind(thread event.ThreadID, run event.RunID) string {
	rest, ok := strings.CutPrefix(string(run), string(thread)+".")
	kind, _, _ := strings.Cut(rest, "-")
	if !ok || strings.Contains(rest, ".") || !slices.Contains([]string{"0", "key", "agent", "closed", "stopped"}, kind) {
		return ""
	}
	return kind
}

func isBackgroundRun(run event.Run) bool { return hostRunKind(run.ThreadID, run.RunID) == "agent" }

// isBookkeeping reports whether the host has written a run for its own needs, or for finished background work. Such a
// run says nothing about how the last turn ended.
func isBookkeeping(run event.Run) bool {
	kind := hostRunKind(run.ThreadID, run.RunID)
	// An "agent" run with "+" in its id has resumed an interrupt of a background turn, so it does show how that turn ended.
	return kind == "key" || kind == "closed" || kind == "agent" && run.Status == event.StatusCompleted && !strings.Contains(string(run.RunID), "+")
}

// completesTurn reports whether the agent has finished a turn in this run.
func completesTurn(run event.Run) bool {
	return !isBookkeeping(run) && run.Status == event.StatusCompleted
}

// endsTurn reports whether a turn must not continue after this run: it has completed, was stopped, or got an invalid decision.
func endsTurn(run event.Run) bool {
	return completesTurn(run) || run.Status == event.StatusCancelled || run.Error != nil && run.Error.Code == codeInvalidDecision
}

// isQueuedOrSkipped reports whether a run is queued, or was cancelled in the queue. It is not part of the conversation.
func isQueuedOrSkipped(run event.Run) bool {
	return run.Skipped || run.Wait != nil && run.Wait.For == event.WaitThread
}

// threadState is the present state of a thread, with its newest runs. It leaves out the runs that are queued or skipped.
type threadState struct{ client.Thread }

func readThreadState(ctx context.Context, c *client.Client, thread event.ThreadID) (threadState, error) {
	// If the newest runs are queued or skipped, read again with a larger limit. So the whole state is from one moment.
	for limit := recentRuns; ; limit = min(4*limit, event.MaxRunLimit) {
		t, err := c.Thread(ctx, thread, client.ThreadQuery{Limit: limit, Messages: new(0), Read: linearizable})
		t.Runs = slices.DeleteFunc(t.Runs, isQueuedOrSkipped)
		switch {
		case err == nil && len(t.Runs) < recentRuns && t.NextCursor != "" && limit < event.MaxRunLimit:
			continue
		case err == nil && len(t.Runs) == 0:
			err = errNoSession
		}
		return threadState{t}, err
	}
}

func (o threadState) newest() event.RunID { return o.Runs[0].RunID }

// last returns the newest run that is not bookkeeping, or the zero value if it is not among the newest runs.
func (o threadState) last() event.Run {
	if i := slices.IndexFunc(o.Runs, func(run event.Run) bool { return !isBookkeeping(run) }); i >= 0 {
		return o.Runs[i]
	}
	return event.Run{}
}

// pending returns the agent's interrupts that have no decision in the log.
func (o threadState) pending() []event.Interrupt {
	return slices.DeleteFunc(slices.Clone(o.Interrupts), func(q event.Interrupt) bool {
		interrupted, _ := interruptedRun(q.InterruptID)
		// The id of an interrupt that a host has raised contains the id of its run. Other clients' interrupts have other ids.
		return q.Status != event.InterruptPending || interrupted != q.RunID
	})
}

// openInterrupt returns the interrupt whose decision the session waits for: the one that this host's running turn has raised, or
// the one with which the last run has ended. Other pending interrupts belong to turns that have ended.
func (o threadState) openInterrupt(s *session) (event.Interrupt, bool) {
	live := ""
	if t := s.currentTurn(); t != nil {
		live = t.openInterrupt()
	}
	for _, q := range o.pending() {
		if q.InterruptID == live || q.RunID == o.last().RunID {
			return q, true
		}
	}
	return event.Interrupt{}, false
}

// runsBack returns the newest runs of a thread, oldest first. It goes back until stop returns true, and leaves that run out.
func runsBack(ctx context.Context, c *client.Client, thread event.ThreadID, stop func(event.Run) bool) ([]event.Run, error) {
	var runs []event.Run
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

// runsAround returns the run id together with its neighbours, oldest first: all later runs of the thread, and the earlier ones back
// to the first for which isEnd is true, without that one. at is the index of the run id in the result.
func runsAround(ctx context.Context, c *client.Client, thread event.ThreadID, id event.RunID, isEnd func(event.Run) bool) (runs []event.Run, at int, err error) {
	seen := false
	runs, err = runsBack(ctx, c, thread, func(run event.Run) bool {
		before := seen
		seen = seen || run.RunID == id
		return before && isEnd(run)
	})
	if at = slices.IndexFunc(runs, func(run event.Run) bool { return run.RunID == id }); err == nil && at < 0 {
		err = event.ErrRunNotFound
	}
	return runs, at, err
}

// eachEvent reads the events of a run up to its known tail.
func eachEvent(ctx context.Context, c *client.Client, run event.Run, do func(json.RawMessage)) error {
	for from := event.Offset(0); from < run.Tail; {
		page, err := c.Events(ctx, run.RunID, client.EventsQuery{From: from, Read: client.Read{MinOffset: run.Tail}})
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
