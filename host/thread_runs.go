package host

// This file reads the runs of a session's thread. They have these ids:
//
//	<thread>.0                    the session's record
//	<thread>.key                  the key of an older session
//	<thread>.<connection>.<id>    a prompt; <thread>.<hash> if that is too long
//	<thread>.agent-<random>       what the agent has sent without a prompt
//	<run>+1, <run>+2, …           the same turn after each question
//	<thread>.closed-<hash>        closes a question that is pending again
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

// recentRuns is how many runs a look at a thread shows.
const recentRuns = 8

func recordRun(thread event.ThreadID) event.RunID { return event.RunID(thread) + ".0" }
func keyRun(thread event.ThreadID) event.RunID    { return event.RunID(thread) + ".key" }

func unpromptedPrefix(thread event.ThreadID) string { return string(thread) + ".agent-" }

// hashedRun returns a run id that depends only on the thread, a prefix and a text.
func hashedRun(thread event.ThreadID, prefix, text string) event.RunID {
	sum := sha256.Sum256([]byte(text))
	return event.RunID(string(thread) + "." + prefix + hex.EncodeToString(sum[:16]))
}

// ownKind returns the word in the id of a run that does not belong to a prompt, and "" for all other runs.
func ownKind(thread event.ThreadID, run event.RunID) string {
	rest, ok := strings.CutPrefix(string(run), string(thread)+".")
	kind, _, _ := strings.Cut(rest, "-")
	if !ok || strings.Contains(rest, ".") || !slices.Contains([]string{"0", "key", "agent", "closed", "stopped"}, kind) {
		return ""
	}
	return kind
}

func isUnprompted(run event.Run) bool { return ownKind(run.ThreadID, run.RunID) == "agent" }

// isRemark reports whether a run says nothing about how the last turn ended.
func isRemark(run event.Run) bool {
	kind := ownKind(run.ThreadID, run.RunID)
	return kind == "key" || kind == "closed" || kind == "agent" && run.Status == event.StatusCompleted && !strings.Contains(string(run.RunID), "+")
}

// completesTurn reports whether the agent has finished a turn in this run.
func completesTurn(run event.Run) bool { return !isRemark(run) && run.Status == event.StatusCompleted }

// endsTurn reports whether a turn must not continue after this run.
func endsTurn(run event.Run) bool {
	return completesTurn(run) || run.Status == event.StatusCancelled || run.Error != nil && run.Error.Code == codeInvalidAnswer
}

// isUnheard reports whether a run is queued, or was cancelled in the queue. It is not part of the conversation.
func isUnheard(run event.Run) bool {
	return run.Skipped || run.Wait != nil && run.Wait.For == event.WaitThread
}

// outlook is the present state of a thread, with its newest runs. It has no run for which isUnheard is true.
type outlook struct{ client.Thread }

func look(ctx context.Context, c *client.Client, thread event.ThreadID) (outlook, error) {
	// If the newest runs are unheard, look reads again with a larger limit. So all of the outlook is from one moment.
	for limit := recentRuns; ; limit = min(4*limit, event.MaxRunLimit) {
		t, err := c.Thread(ctx, thread, client.ThreadQuery{Limit: limit, Messages: new(0), Read: linearizable})
		t.Runs = slices.DeleteFunc(t.Runs, isUnheard)
		switch {
		case err == nil && len(t.Runs) < recentRuns && t.NextCursor != "" && limit < event.MaxRunLimit:
			continue
		case err == nil && len(t.Runs) == 0:
			err = errNoSession
		}
		return outlook{t}, err
	}
}

func (o outlook) newest() event.RunID { return o.Runs[0].RunID }

// last returns the newest run that is not a remark, or the zero value if it is not among the newest runs.
func (o outlook) last() event.Run {
	if i := slices.IndexFunc(o.Runs, func(run event.Run) bool { return !isRemark(run) }); i >= 0 {
		return o.Runs[i]
	}
	return event.Run{}
}

// pending returns the agent's questions that have no answer in the log.
func (o outlook) pending() []event.Interrupt {
	return slices.DeleteFunc(slices.Clone(o.Interrupts), func(q event.Interrupt) bool {
		asking, _ := askingRun(q.InterruptID)
		return q.Status != event.InterruptPending || asking != q.RunID
	})
}

// openQuestion returns the question whose answer the session waits for. Other pending questions belong to turns that
// have ended.
func (o outlook) openQuestion(s *session) (event.Interrupt, bool) {
	live := ""
	if t := s.presentTurn(); t != nil {
		live = t.openQuestion()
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
		page.Runs = slices.DeleteFunc(page.Runs, isUnheard)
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

// runsAround returns the runs of a thread since the last end before a run, oldest first. at is the index of that run.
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
