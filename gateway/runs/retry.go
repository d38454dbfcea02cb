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

// RetryPlanner is the part of a node's own state that knows what a failed run has left.
type RetryPlanner interface {
	ChildReader
	// PlanRetry returns the beginning of the run id, which continues a failed one as note says, or an *event.NotRetryable.
	PlanRetry(ctx context.Context, failed, id event.RunID, note event.RetryNote) (event.RetryPlan, error)
}

// retryRun is POST /v1/runs/{runId}/retry. It creates the run that continues a failed one, or finds it.
func (api *API) retryRun(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	force, err := readForce(c)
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
	// Only writers may see the names of steps, and decide that it is safe to go on.
	noWriter := access.Of(ctx).Thread(event.MayWrite, failed.ThreadID)
	if force && noWriter != nil {
		return noWriter
	}
	cmd, err := Retry(ctx, api.State, api.Reader, api.Folds, &failed, force)
	if refusal, ok := errors.AsType[*event.NotRetryable](err); ok && noWriter != nil {
		refusal.Step, refusal.ChildRunID = "", ""
	}
	if err != nil {
		return err
	}
	res, err := api.Log.Write(c, cmd)
	if err != nil {
		return err
	}
	return api.answerCreation(c, res)
}

// readForce reads the body of a retry.
func readForce(c *gin.Context) (bool, error) {
	o, err := request.ReadObject(c)
	if err != nil {
		return false, err
	}
	force := o.Flag("force", false)
	return force, o.Err
}

// Retry returns the command that continues a failed run. The new id has the same prefix as that of the failed run, so the
// same grants cover it.
func Retry(ctx context.Context, state *replica.State, planner RetryPlanner, folds *flow.Folds, failed *event.Run, force bool) (cmd event.CreateRun, err error) {
	note := event.RetryNote{Forced: force}
	if note.ByCause, err = state.HasLevel(ctx, event.LevelEndings); err != nil {
		return cmd, err
	}
	if force && !note.ByCause {
		return cmd, raftlog.ErrUpgrading
	}
	prefix := string(failed.RunID[:strings.LastIndexAny(string(failed.RunID), ":/")+1])
	cmd = event.CreateRun{Run: NewID(prefix, ""), Thread: failed.ThreadID, Parent: failed.RunID, Grammar: event.GrammarStrict, Retry: true, Force: force}
	if len(cmd.Run) > event.MaxIDBytes {
		return cmd, response.Invalid("path", "runId", "leaves no room for the id of a retry after its last : or /")
	}
	var plan event.RetryPlan
	free, err := folds.Answer(ctx, func(ctx context.Context) (_ []byte, err error) {
		plan, err = planner.PlanRetry(ctx, failed.RunID, cmd.Run, note)
		return nil, err
	})
	if err != nil {
		return cmd, err
	}
	free()
	note.Leftover = plan.Leftover
	metadata, err := json.Marshal(map[string]event.RetryNote{event.RetryKey: note})
	if err == nil {
		cmd.Started, err = startedWith(&cmd, plan.Input, metadata)
	}
	if err == nil && note.ByCause { // older clusters have no deferred children
		err = copyDeferred(ctx, planner, &cmd)
	}
	return cmd, err
}
