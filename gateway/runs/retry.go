package runs

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/raftlog"
)

// This file retries failed runs. A retry is a new run that keeps the finished steps of the failed run, and continues there.
//
// Sometimes a step has failed, and the log does not show whether the agent has handled that. By default, the retry does not
// run such a step again: it is a "kept failure". The request can have these options, which an [event.RetryNote] stores:
//
//   - force: retry in spite of some obstacles, for example although the failed run's cleanup has begun;
//   - from: begin at the step with this name;
//   - retryKept: also run the steps of kept failures again.

// RetryPlanner is the part of a node's own state that knows what a failed run has left.
type RetryPlanner interface {
	ChildReader
	// PlanRetry returns how the new run with this id begins, or an *event.NotRetryable. note has the options of the retry.
	PlanRetry(ctx context.Context, failed, id event.RunID, note event.RetryNote) (event.RetryPlan, error)
}

// retryReport is what the response to a retry has in addition to the run.
type retryReport struct {
	// PassedRunIDs has the later runs of the thread that a forced retry has passed over. They had ended without any work.
	PassedRunIDs []event.RunID `json:"passedRunIds,omitempty"`
	// KeptFailures has failed steps that the retry does not run again, although the log does not show whether the agent had
	// handled their failure.
	KeptFailures *event.StepNames `json:"keptFailures,omitempty"`
}

// retryRun is POST /v1/runs/{runId}/retry. It creates the run that continues a failed one, or finds it.
func (api *API) retryRun(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	note, err := readRetry(c)
	if err != nil {
		return err
	}
	ctx := c.Request.Context()
	if err := api.State.Freshen(ctx); err != nil { // the run can have failed a moment ago
		return err
	}
	failed, err := api.Reader.RunHead(ctx, id)
	if err == nil {
		err = access.Of(ctx).Thread(event.MayCreate, failed.ThreadID)
	}
	if err != nil {
		return err
	}
	// Only writers of the thread may see the names of steps, and use the options that can repeat the effect of a step.
	// errNotWriter is nil for a writer, and otherwise the error for using such an option.
	errNotWriter := access.Of(ctx).Thread(event.MayWrite, failed.ThreadID)
	if (note.Forced || note.From != "" || note.RetryKept) && errNotWriter != nil {
		return errNotWriter
	}
	// MayPass lets a forced retry pass over later runs of the thread that have done nothing. The cluster's level, the version of
	// the rules that all its nodes use, must allow that.
	note.MayPass = note.Forced && api.State.Runs.Roster().Level >= event.LevelIdleRuns
	cmd, keptFailures, err := retryWith(ctx, api.State, api.Reader, api.Folds, &failed, note)
	if refusal, ok := errors.AsType[*event.NotRetryable](err); ok && errNotWriter != nil {
		refusal.Step, refusal.ChildRunID = "", ""
	}
	if err != nil {
		return err
	}
	res, err := api.Log.Write(c, cmd)
	// A RetryNote has the options and rules of a retry, and is stored in its RUN_STARTED. If the retry existed already, the
	// response must describe that one, and not the plan of this request.
	planned := event.RetryNoteOf(cmd.Started.Raw)
	stored := planned
	if err == nil && !res.Created {
		stored, err = api.noteOfExisting(ctx, res, note)
	}
	if err != nil {
		return err
	}
	return api.respondWithRun(c, res, reportOfRetry(planned, stored, keptFailures, errNotWriter == nil))
}

// reportOfRetry describes the retry that the cluster has stored. planned is the note of the retry that this request has
// proposed, and keptFailures has that retry's kept failures. The notes can differ only if the retry existed already.
func reportOfRetry(planned, stored event.RetryNote, keptFailures []string, isWriter bool) retryReport {
	report := retryReport{PassedRunIDs: stored.Passed}
	// keptFailures does not fit a stored retry that was planned in another way: under another rule for cancelled steps
	// (ByCancel), with another retryKept, or from a named step.
	hasOtherPlan := stored.ByCancel != planned.ByCancel || stored.RetryKept != planned.RetryKept || stored.From != ""
	switch {
	// There is nothing to report, or keptFailures does not describe the stored retry.
	case len(keptFailures) == 0, hasOtherPlan:
	// This caller may learn only the number of the steps.
	case !isWriter:
		report.KeptFailures = &event.StepNames{Names: []string{}, Omitted: len(keptFailures)}
	default:
		report.KeptFailures = event.FirstSteps(keptFailures)
	}
	return report
}

// maxFromBytes limits the name of the step from which a retry begins.
const maxFromBytes = 16 << 10

// readRetry reads the body of a retry.
func readRetry(c *gin.Context) (note event.RetryNote, err error) {
	o, err := request.ReadObject(c)
	if err != nil {
		return note, err
	}
	note.Forced, note.From = o.Flag("force", false), o.Text("from", maxFromBytes)
	if _, given := o.Get("from"); given && note.From == "" {
		o.Fail("from", "must be the name of a step, such as model#2")
	}
	if note.RetryKept = o.Flag("retryKept", false); note.RetryKept && note.From != "" {
		o.Fail("retryKept", "cannot be used together with from, which keeps all that came before its step")
	}
	return note, o.Err
}

// noteOfExisting returns the note of a retry that existed before the request. It rejects a request for something that this
// retry does not do.
func (api *API) noteOfExisting(ctx context.Context, found event.Result, requested event.RetryNote) (note event.RetryNote, err error) {
	if err := api.State.Reach(ctx, found.Index); err != nil {
		return note, err
	}
	// Read one record at offset 0: the RUN_STARTED, which has the note.
	page, err := api.Reader.Records(ctx, found.Run.RunID, 0, 1, 1)
	if err != nil {
		return note, err
	}
	note = event.RetryNoteOf(page.Records[0].Raw)
	if requested.From != "" && requested.From != note.From || requested.RetryKept && !note.RetryKept {
		return note, &event.NotRetryable{Reason: event.RetryMovedOn}
	}
	return note, nil
}

// Retry returns the command that continues a failed run. The new id has the same prefix as that of the failed run, so the
// same grants cover it. It skips no later run of the thread, because nobody would learn which messages to send again.
func Retry(ctx context.Context, state *replica.State, planner RetryPlanner, folds *flow.Folds, failed *event.Run, force bool) (cmd event.CreateRun, err error) {
	cmd, _, err = retryWith(ctx, state, planner, folds, failed, event.RetryNote{Forced: force})
	return cmd, err
}

// RetryKept is [Retry] with [event.RetryNote.RetryKept].
func RetryKept(ctx context.Context, state *replica.State, planner RetryPlanner, folds *flow.Folds, failed *event.Run, force bool) (cmd event.CreateRun, err error) {
	cmd, _, err = retryWith(ctx, state, planner, folds, failed, event.RetryNote{Forced: force, RetryKept: true})
	return cmd, err
}

// retryWith builds the command for a retry with the options in note. It also returns the names of the kept failures, which the
// plan calls Doubts.Failed.
func retryWith(ctx context.Context, state *replica.State, planner RetryPlanner, folds *flow.Folds, failed *event.Run, note event.RetryNote) (cmd event.CreateRun, keptFailures []string, err error) {
	// Later levels have added rules for what a retry runs again. The note records which of them apply now, so that each host of
	// the retry gets the same step records. The main ones are:
	//
	//   - ByCause: the step whose failure has made the agent throw always runs again;
	//   - ByCancel: a step that was cancelled because another one failed runs again together with that one.
	if note.ByCause, err = state.HasLevel(ctx, event.LevelEndings); err != nil {
		return cmd, nil, err
	}
	level := state.Runs.Roster().Level
	note.ByCancel = level >= event.LevelCancelCauses
	switch { // each option needs its level
	case note.Forced && !note.ByCause,
		note.From != "" && level < event.LevelLifetimes,
		note.RetryKept && !note.ByCancel:
		return cmd, nil, raftlog.ErrUpgrading
	}
	// The prefix ends with the last ":" or "/": for "acme:jobs/7", it is "acme:jobs/".
	prefix := string(failed.RunID[:strings.LastIndexAny(string(failed.RunID), ":/")+1])
	cmd = event.CreateRun{Run: NewID(prefix, ""), Thread: failed.ThreadID, Parent: failed.RunID, Grammar: event.GrammarStrict, Retry: true, Force: note.Forced}
	if len(cmd.Run) > event.MaxIDBytes {
		return cmd, nil, response.Invalid("path", "runId", "leaves no room for the id of a retry after its last : or /")
	}
	// Planning reads the failed run. folds.Answer keeps that work within the node's limits for computing responses.
	var plan event.RetryPlan
	free, err := folds.Answer(ctx, func(ctx context.Context) (_ []byte, err error) {
		plan, err = planner.PlanRetry(ctx, failed.RunID, cmd.Run, note)
		return nil, err
	})
	if err != nil {
		return cmd, nil, err
	}
	free()
	// The note also stores what the plan has found: the messages and calls of the failed run that transcripts must leave out
	// (Leftover), and the later runs of the thread that the retry passes over (Passed).
	note.Leftover, note.Passed = plan.Leftover, plan.Passed
	metadata, err := json.Marshal(map[string]event.RetryNote{event.RetryKey: note})
	if err == nil {
		cmd.Started, err = startedWith(&cmd, plan.Input, metadata)
	}
	// The retry needs its own copies of the deferred children: runs that start when their caller ends, for example to clean up.
	// They exist from LevelEndings on, as ByCause does.
	if err == nil && note.ByCause {
		err = copyDeferred(ctx, planner, &cmd)
	}
	return cmd, plan.Doubts.Failed, err
}
