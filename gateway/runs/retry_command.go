package runs

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/response"
)

// This file builds the command that retries a failed run. The retry is a new run, whose RUN_STARTED has an [retries.Note]: the
// options of the request, the rules that apply to it, and what the plan has found.

// RetryPlanner is the part of a node's own state that knows what a failed run has left.
type RetryPlanner interface {
	ChildReader
	// PlanRetry returns how the new run with this id begins, or an *event.NotRetryable. note has the options of the retry.
	PlanRetry(ctx context.Context, failed, id event.RunID, note retries.Note) (retries.Plan, error)
}

// Retry returns the command that continues a failed run. The new id has the same prefix as that of the failed run, so the
// same grants cover it. It skips no later run of the thread, because nobody would learn which messages to send again.
func Retry(ctx context.Context, planner RetryPlanner, folds *flow.Folds, failed *event.Run, force bool) (cmd command.CreateRun, err error) {
	cmd, _, err = retryWith(ctx, planner, folds, failed, retries.Note{Forced: force})
	return cmd, err
}

// RetryKept is [Retry] with [retries.Note.RetryKept]: the "kept failures" of [retryWith] run again, too.
func RetryKept(ctx context.Context, planner RetryPlanner, folds *flow.Folds, failed *event.Run, force bool) (cmd command.CreateRun, err error) {
	cmd, _, err = retryWith(ctx, planner, folds, failed, retries.Note{Forced: force, RetryKept: true})
	return cmd, err
}

// retryWith builds the command for a retry with the options in note. The plan's Doubts.Failed are the "kept failures": the failed
// steps that the retry does not run again, although the log does not show whether the agent has handled them.
func retryWith(ctx context.Context, planner RetryPlanner, folds *flow.Folds, failed *event.Run, note retries.Note) (cmd command.CreateRun, plan retries.Plan, err error) {
	// The note stores the rules for what a retry runs again, so that each of its hosts gets the same step records.
	note.ByCause, note.ByCancel = true, true
	// The prefix ends with the last ":" or "/": for "acme:jobs/7", it is "acme:jobs/".
	prefix := string(failed.RunID[:strings.LastIndexAny(string(failed.RunID), ":/")+1])
	cmd = command.CreateRun{Run: NewID(prefix, ""), Thread: failed.ThreadID, Parent: failed.RunID, Grammar: event.GrammarStrict, Retry: true, Force: note.Forced}
	if len(cmd.Run) > event.MaxIDBytes {
		return cmd, plan, response.Invalid("path", "runId", "leaves no room for the id of a retry after its last : or /")
	}
	// Planning reads the failed run. folds.BuildResponse keeps that work within the node's limits for computing responses.
	free, err := folds.BuildResponse(ctx, func(ctx context.Context) (_ []byte, err error) {
		plan, err = planner.PlanRetry(ctx, failed.RunID, cmd.Run, note)
		return nil, err
	})
	if err != nil {
		return cmd, plan, err
	}
	free()
	note.Leftover = plan.Leftover // the messages and calls of the failed run that transcripts must leave out
	note.Passed = plan.Passed     // the later runs of the thread that the retry passes over
	metadata, err := json.Marshal(map[string]retries.Note{retries.Key: note})
	if err == nil {
		cmd.Started, err = startedWith(&cmd, plan.Input, metadata)
	}
	// The retry needs its own copies of the deferred children: runs that start when their caller ends, for example to clean up.
	if err == nil {
		err = copyDeferred(ctx, planner, &cmd)
	}
	return cmd, plan, err
}
