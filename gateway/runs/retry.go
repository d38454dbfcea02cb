package runs

import (
	"context"
	"errors"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
)

// This file serves the request to retry a failed run. A retry is a new run that keeps the finished steps of the failed run, and
// continues there. retry_command.go builds the command.
//
// Sometimes a step has failed, and the log does not show whether the agent has handled that. By default, the retry does not
// run such a step again: it is a "kept failure". The request can have these options:
//
//   - force: retry in spite of some obstacles, for example although the failed run's cleanup has begun;
//   - from: begin at the step with this name;
//   - retryKept: also run the steps of kept failures again.
//
// An [retries.Note] has these options, and is stored in the retry's RUN_STARTED.

// retryRun is POST /v1/runs/{runId}/retry. It creates the run that continues a failed one, or finds it.
func (api *API) retryRun(c *gin.Context) error {
	note, err := readRetry(c)
	if err != nil {
		return err
	}
	cmd, plan, isWriter, err := retryPlans{api.State, api.Reader, api.Folds}.plan(c, note)
	if err != nil {
		return err
	}
	res, err := api.Log.Write(c, cmd)
	// If the retry existed already, the response must describe that one, and not the plan of this request.
	planned := retries.NoteOf(cmd.Started.Raw)
	stored := planned
	if err == nil && !res.Created {
		stored, err = api.noteOfExisting(c.Request.Context(), res, note)
	}
	if err != nil {
		return err
	}
	return api.respondWithRun(c, res, reportOfRetry(planned, stored, plan.Doubts.Failed, isWriter))
}

// retryPlans plans the retries that requests ask for.
type retryPlans struct {
	state  *replica.State
	reader Reader
	folds  *flow.Folds
}

// plan checks the caller's permissions, and builds the command that retries the run of the request's path.
func (p retryPlans) plan(c *gin.Context, note retries.Note) (cmd command.CreateRun, plan retries.Plan, isWriter bool, err error) {
	id, err := request.RunID(c)
	if err != nil {
		return cmd, plan, false, err
	}
	ctx := c.Request.Context()
	if err := p.state.Freshen(ctx); err != nil { // the run can have failed a moment ago
		return cmd, plan, false, err
	}
	failed, err := p.reader.RunHead(ctx, id)
	if err == nil {
		err = access.Of(ctx).Thread(event.MayCreate, failed.ThreadID)
	}
	if err != nil {
		return cmd, plan, false, err
	}
	// Only writers of the thread may see the names of steps, and use the options that can repeat the effect of a step.
	// errNotWriter is nil for a writer, and otherwise the error for using such an option.
	errNotWriter := access.Of(ctx).Thread(event.MayWrite, failed.ThreadID)
	if (note.Forced || note.From != "" || note.RetryKept) && errNotWriter != nil {
		return cmd, plan, false, errNotWriter
	}
	// A forced retry may pass over later runs of the thread that have done nothing.
	note.MayPass = note.Forced
	cmd, plan, err = retryWith(ctx, p.reader, p.folds, &failed, note)
	if refusal, ok := errors.AsType[*event.NotRetryable](err); ok && errNotWriter != nil {
		refusal.Step, refusal.ChildRunID = "", ""
	}
	return cmd, plan, errNotWriter == nil, err
}

// maxFromBytes limits the name of the step from which a retry begins.
const maxFromBytes = 16 << 10

// readRetry reads the body of a retry.
func readRetry(c *gin.Context) (note retries.Note, err error) {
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
func (api *API) noteOfExisting(ctx context.Context, found command.Result, requested retries.Note) (note retries.Note, err error) {
	// Wait until this node has applied the write that has found the retry.
	if err := api.State.Reach(ctx, found.Index); err != nil {
		return note, err
	}
	if note, err = api.storedNote(ctx, found.Run.RunID); err != nil {
		return note, err
	}
	if requested.From != "" && requested.From != note.From || requested.RetryKept && !note.RetryKept {
		return note, &event.NotRetryable{Reason: event.RetryMovedOn}
	}
	return note, nil
}

// storedNote returns the note in the RUN_STARTED of a retry.
func (api *API) storedNote(ctx context.Context, retry event.RunID) (retries.Note, error) {
	page, err := api.Reader.Records(ctx, retry, 0, 1, 1)
	if err != nil {
		return retries.Note{}, err
	}
	return retries.NoteOf(page.Records[0].Raw), nil
}

// retryReport is what the response to a retry has in addition to the run.
type retryReport struct {
	// PassedRunIDs has the later runs of the thread that a forced retry has passed over. They had ended without any work.
	PassedRunIDs []event.RunID    `json:"passedRunIds,omitempty"`
	KeptFailures *event.StepNames `json:"keptFailures,omitempty"`
}

// reportOfRetry describes the retry that the cluster has stored. planned is the note of the retry that this request has
// proposed, and keptFailures has that retry's kept failures. The notes can differ only if the retry existed already.
func reportOfRetry(planned, stored retries.Note, keptFailures []string, isWriter bool) retryReport {
	report := retryReport{PassedRunIDs: stored.Passed}
	// keptFailures does not describe a stored retry that runs other steps again than the planned one would. ByCancel turns on
	// newer rules for cancelled steps, so it can differ if the cluster was upgraded in between.
	hasOtherPlan := stored.ByCancel != planned.ByCancel || stored.RetryKept != planned.RetryKept || stored.From != ""
	if len(keptFailures) > 0 && !hasOtherPlan {
		report.KeptFailures = visibleSteps(keptFailures, isWriter)
	}
	return report
}
