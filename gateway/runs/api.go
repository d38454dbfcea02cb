package runs

import (
	"context"
	"errors"
	"math"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/gateway/internal/markdown"
	"github.com/runlog/runlog/gateway/leases"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/projection"
)

// API serves runs and their projections. All fields except Summaries are required.
type API struct {
	Reader    Reader
	Summaries Summaries // if nil, lists have no summaries, and runs no tokens
	State     *replica.State
	Log       replica.Log
	Leases    leases.Clock
	Folds     *flow.Folds
	Live      *flow.Live
	MinLease  time.Duration // the shortest lease that clients can request
}

// Reader is the part of a node's own state that has runs and their projections.
type Reader interface {
	RetryPlanner
	hosthistory.BranchRecords
	markdown.Reader
	// FoldThread computes projections from a thread's runs in order. The caller owns the folds.
	FoldThread(ctx context.Context, id event.ThreadID, head event.RunID, kinds ...projection.Kind) (projection.ThreadFold, error)
	// Clock estimates the log's clock at this moment.
	Clock() command.Clock
	// Run returns the run as it is now.
	Run(ctx context.Context, id event.RunID) (event.Run, error)
	// RunHead is Run without the values from the terminal event. It never waits for the archive.
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
	// BeginsBranch reports whether it is certain that a run follows no other run.
	BeginsBranch(ctx context.Context, id event.RunID) (bool, error)
	// Records reads at most maxRecords events from the offset from. The first one can exceed maxBytes.
	Records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
	// InterruptedRun returns the run that has raised an interrupt in a thread, or nil.
	InterruptedRun(ctx context.Context, thread event.ThreadID, interruptID string) (*event.Run, error)
	// EndOfJob is for a thread that has several independent branches ("jobs"). It returns the newest run of the job to which the
	// interrupted run belongs, or "" if there is none.
	EndOfJob(ctx context.Context, thread event.ThreadID, interrupted event.RunID) (event.RunID, error)
	// Watch subscribes to the changes of a run.
	Watch(id event.RunID) flow.Watch
	// RunAt returns the run as it was when it had only the events before at.
	RunAt(ctx context.Context, id event.RunID, at event.Offset) (event.Run, error)
	// Runs returns a page of the runs that match q, and the cursor of the next page, or "" after the last
	// page. If q.Cursor did not come from Runs, the error is reads.ErrBadCursor.
	Runs(ctx context.Context, q event.RunQuery) (runs []event.Run, next string, err error)
	// Fold computes a projection from the events before at, or from all events if at is nil. offset is the
	// number of the run's events that it used. If scope is a thread or a branch, its earlier runs come first.
	// The caller owns the fold.
	Fold(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset, scope event.Scope) (f projection.Fold, offset event.Offset, err error)
	// Roster returns the level that all members support.
	Roster() *command.Roster
}

// Routes registers the handlers of this package.
func (api *API) Routes(route request.Router) {
	route(http.MethodPost, "/v1/runs", access.Some(event.MayCreate), api.createRun)
	route(http.MethodGet, "/v1/runs", access.Some(event.MayRead), api.listRuns)
	route(http.MethodGet, "/v1/runs/:runId", access.Run(event.MayRead), api.getRun)
	route(http.MethodPatch, "/v1/runs/:runId", access.Run(event.MayWrite), api.patchRun)
	route(http.MethodDelete, "/v1/runs/:runId", access.Run(event.MayDelete), api.deleteRun)
	route(http.MethodPost, "/v1/runs/:runId/retry", access.Run(event.MayCreate), api.retryRun)
	route(http.MethodGet, "/v1/runs/:runId/retry", access.Run(event.MayCreate), retryPlans{api.State, api.Reader, api.Folds}.check)
	route(http.MethodGet, "/v1/runs/:runId/kept-failures", access.Run(event.MayRead), api.getKeptFailures)
	route(http.MethodGet, "/v1/runs/:runId/tool-errors", access.Run(event.MayWrite), api.getToolErrors)
	route(http.MethodGet, "/v1/runs/:runId/usage", access.Run(event.MayRead), api.getUsage)
	api.projectionRoutes(route)
}

// getRun is GET /v1/runs/{runId}.
func (api *API) getRun(c *gin.Context) error {
	id, at, err := readOf(c, api.State)
	if err != nil {
		return err
	}
	if err := api.awaitEnd(c, id, at); err != nil {
		return err
	}
	// Folds.Value responds with the JSON of the function's result. A large result counts against the node's memory budget.
	return api.Folds.Value(c, http.StatusOK, func(ctx context.Context) (any, error) {
		var run event.Run
		// If the run or the offset is not found, Prove lets this node catch up with the leader, and reads again.
		err := api.State.Prove(ctx, func() (err error) {
			if at != nil {
				run, err = api.Reader.RunAt(ctx, id, *at)
			} else {
				run, err = api.presentRun(ctx, id)
			}
			return err
		})
		// Add how long the lease still lasts. That makes no sense for an earlier state of the run.
		if at == nil && err == nil {
			api.Leases.Show(&run)
		}
		return &run, err
	})
}

// requestedRun returns the head of the run in the request's path, as fresh as the request demands.
func (api *API) requestedRun(c *gin.Context) (run event.Run, err error) {
	id, err := request.RunID(c)
	if err != nil {
		return run, err
	}
	q := request.NewQuery(c.Request)
	fresh := replica.FreshnessOf(q)
	if q.Err != nil {
		return run, q.Err
	}
	ctx := c.Request.Context()
	if err := api.State.Settle(ctx, id, fresh); err != nil {
		return run, err
	}
	err = api.State.Prove(ctx, func() (err error) {
		run, err = api.Reader.RunHead(ctx, id)
		return err
	})
	return run, err
}

// awaitEnd waits until the run has ended, but only as long as the parameter waitMs allows.
func (api *API) awaitEnd(c *gin.Context, id event.RunID, at *event.Offset) error {
	q := request.NewQuery(c.Request)
	wait := time.Duration(q.Count("waitMs", 0, 0, request.MaxWaitMs)) * time.Millisecond
	if wait > 0 && at != nil {
		q.Fail("waitMs", "cannot be used with at")
	}
	if wait == 0 || q.Err != nil {
		return q.Err
	}
	ctx, watch := c.Request.Context(), api.Reader.Watch(id)
	defer watch.Close()
	return api.Live.Poll(c, watch, wait, func() (ended bool, err error) {
		err = api.State.Prove(ctx, func() error {
			run, err := api.Reader.RunHead(ctx, id)
			ended = run.Ended
			return err
		})
		return ended, err
	})
}

// presentRun reads a run as it is now. Normally a read waits only for this node's writes to the same run. But a run can wait
// for its turn in its thread, or for a slot of its concurrency limit, and that wait changes with writes to other runs. So
// such a run is read again, after all writes that went through this node have been applied.
func (api *API) presentRun(ctx context.Context, id event.RunID) (event.Run, error) {
	run, err := api.Reader.Run(ctx, id)
	if err != nil || run.Wait == nil || run.Wait.For != event.WaitThread && run.Limit == nil {
		return run, err
	}
	if err := api.State.Settle(ctx, "", replica.Freshness{}); err != nil {
		return run, err
	}
	return api.Reader.Run(ctx, id)
}

// readOf returns the run and the offset that a read names. It waits until this node's state is as fresh as the
// request requires.
func readOf(c *gin.Context, state *replica.State) (id event.RunID, at *event.Offset, err error) {
	if id, err = request.RunID(c); err != nil {
		return id, nil, err
	}
	q := request.NewQuery(c.Request)
	at, fresh := q.Offset("at"), replica.FreshnessOf(q)
	if q.Err != nil {
		return id, nil, q.Err
	}
	return id, at, state.Settle(c.Request.Context(), id, fresh)
}

// listRuns is GET /v1/runs.
func (api *API) listRuns(c *gin.Context) error {
	q := request.NewQuery(c.Request)
	sel := event.RunQuery{
		Status: event.Status(q.OneOf("status", "", "running", "completed", "waiting", "cancelled", "failed", "lost")),
		Lease:  event.LeaseState(q.OneOf("lease", "", "held", "lapsed", "released", "none")),
		Holder: event.HolderID(q.ID("holder")), ThreadID: event.ThreadID(q.ID("threadId")),
		ParentRunID: event.RunID(q.ID("parentRunId")), Prefix: q.Prefix("prefix"), ThreadPrefix: q.Prefix("threadPrefix"),
		Wait:   event.WaitReason(q.OneOf("wait", "", "thread", "time", "message", "calls", "caller", "limit", "pause", "host")),
		Caller: event.RunID(q.ID("callerRunId")), Agent: event.AgentName(q.ID("agent")),
		Metadata: q.Labels(), Since: q.Time("since"), Until: q.Time("until"),
		Ascending: q.OneOf("order", "desc", "asc", "desc") == "asc",
		Limit:     q.Count("limit", event.DefaultRunLimit, 1, event.MaxRunLimit),
		Cursor:    q.Text("cursor"), Summary: q.Flag("summary", false),
		MinDurationMs: int64(q.Count("minDurationMs", 0, 0, math.MaxInt32)), OnlyFailedChildren: q.OneOf("children", "all", "all", "failed") == "failed",
		Tool: q.Text("tool"), Cause: event.Cause(q.Text("cause")), InheritMetadata: q.Flag("inheritMetadata", false),
	}
	if q.Has("tool") && sel.Tool == "" {
		q.Fail("tool", "is empty")
	}
	if err := sel.Cause.Check(); q.Has("cause") && err != nil {
		q.Fail("cause", err.Error())
	}
	if ms := q.Number("expiresWithinMs"); ms != nil {
		within := int64(*ms)
		sel.ExpiresWithinMs = &within
	}
	if needsScan(&sel) && sel.ExpiresWithinMs != nil {
		q.Fail("expiresWithinMs", "cannot be used with tool, cause or inheritMetadata")
	}
	if needsScan(&sel) && api.Summaries == nil {
		q.Fail("tool", "and the parameters cause and inheritMetadata need a node with statistics")
	}
	fresh := replica.FreshnessOf(q)
	if fresh.Offset != nil {
		q.Fail("minOffset", "needs a run")
	}
	if q.Err != nil {
		return q.Err
	}
	ctx := c.Request.Context()
	filter, err := runFilter(access.Of(ctx), &sel)
	if err != nil {
		return err
	}
	if err := api.State.Settle(ctx, "", fresh); err != nil {
		return err
	}
	// Summaries are projections, and a scan can compute some. So such a list must also wait for one of the node's slots for folds.
	respond := api.Folds.Value
	if sel.Summary || needsScan(&sel) {
		respond = api.Folds.FoldedValue
	}
	return respond(c, http.StatusOK, func(ctx context.Context) (any, error) { return api.runPage(ctx, sel, filter) })
}

// runPage reads one page of a list.
func (api *API) runPage(ctx context.Context, sel event.RunQuery, filter func(*event.Run) bool) (_ *event.RunPage, err error) {
	var page event.RunPage
	page.Runs, page.NextCursor, err = access.Filtered(sel.Limit, sel.Cursor, filter, func(limit int, cursor string) ([]event.Run, string, error) {
		sel.Limit, sel.Cursor = limit, cursor
		if needsScan(&sel) {
			return api.Summaries.CountedRuns(ctx, sel, access.Allows(access.Of(ctx)))
		}
		return api.Reader.Runs(ctx, sel)
	})
	if err != nil {
		return nil, err
	}
	if page.Runs == nil {
		page.Runs = []event.Run{}
	}
	for i := range page.Runs {
		page.Runs[i].Open = nil // a list omits the messages and calls that each run has left open
	}
	if api.Summaries != nil {
		err = api.Summaries.AddErrors(ctx, page.Runs)
	}
	if sel.Summary && err == nil {
		err = api.addSummaries(ctx, page.Runs)
	}
	return &page, err
}

// runFilter returns which runs of a list the caller may see. Somebody who may read a thread may list its runs.
func runFilter(who *access.Caller, q *event.RunQuery) (visible func(*event.Run) bool, err error) {
	if q.ThreadID != "" && who.Thread(event.MayRead, q.ThreadID) == nil {
		return func(*event.Run) bool { return true }, nil
	}
	granted, covers, err := access.ListRuns(who)
	q.GrantedPrefix = granted // the prefix that all of the caller's grants share, which narrows the scan
	return func(r *event.Run) bool { return covers(r.RunID, r.ThreadID) }, err
}

// patchRun is PATCH /v1/runs/{runId}.
func (api *API) patchRun(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	epoch, err := request.NumberHeader(c.Request.Header, "Run-Epoch")
	if err != nil {
		return err
	}
	obj, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	patch := obj.Raw("metadata", gjson.Result.IsObject, "an object")
	if patch == nil && obj.Sent("metadata") {
		obj.Fail("metadata", "must be an object") // null has its own meaning here (RFC 7396)
	}
	retain := retainPatch(obj)
	if patch == nil && retain == nil {
		obj.Fail("metadata", "is missing")
	}
	if obj.Err != nil {
		return obj.Err
	}
	return api.Folds.Value(c, http.StatusOK, func(ctx context.Context) (any, error) {
		// The response needs the terminal event. Without the archive or the memory for it, the request must fail before it writes.
		if _, err := api.Reader.Run(ctx, id); response.IsArchive(err) || errors.Is(err, response.ErrOverloaded) {
			return nil, err
		}
		res, err := api.Log.Write(c, command.PatchRun{Run: id, Epoch: (*event.Epoch)(epoch), Patch: patch, Retain: retain})
		if err != nil {
			return nil, err
		}
		// The result of Apply lacks the values from the terminal event. Written adds them if the run has ended.
		run, err := api.State.Written(ctx, res)
		if err != nil {
			return nil, response.AfterWrite(err)
		}
		return run, nil
	})
}

// deleteRun is DELETE /v1/runs/{runId}.
func (api *API) deleteRun(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	access.Audited(c, string(id)) // the audit log records this request even if it succeeds
	if _, err := api.Log.Write(c, command.DeleteRun{Run: id}); err != nil {
		return err
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}

// retainPatch returns the change of a run's own retention time, or nil if the request has none.
func retainPatch(o *request.Object) *command.RetainPatch {
	if !o.Sent("retainMs") {
		return nil
	}
	// Term reads a retention time: milliseconds, or -1 for ever.
	return &command.RetainPatch{Ms: o.Term("retainMs")}
}
