package waits

import (
	"context"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/runs"
	"github.com/runlog/runlog/projection"
)

// API serves hosts whose runs wait: for a time, for a message in the thread's queue, or for a call, which is a child run. All
// fields are required.
type API struct {
	Waits Node
	Runs  Reader
	State *replica.State
	Log   replica.Log
	Live  *flow.Live
	Folds *flow.Folds
}

// Node is what a node's state knows about waits. fsm.Machine implements it. All methods can be called from any goroutine.
type Node interface {
	// Inbox returns the queued runs whose messages a run can take.
	Inbox(ctx context.Context, id event.RunID) ([]reads.InboxRun, error)
	// Called returns the run whose outcome is the result of a call: the child with this thread, or the run that resumes it. id
	// is empty if that run is deleted or was never created.
	Called(ctx context.Context, thread event.ThreadID) (id event.RunID, ended bool, err error)
	// FirstOfWork returns the first run of the chain that a run resumes or retries, or "" if that run is not known.
	FirstOfWork(ctx context.Context, id event.RunID) (event.RunID, error)
	// WatchWaits subscribes to the inboxes and calls of a thread.
	WatchWaits(thread event.ThreadID) flow.Watch
}

// Reader is the part of a node's own state that has the runs.
type Reader interface {
	runs.RetryPlanner
	// OutrunCalls returns the calls of a failed run that have lost a race: the agent waited for the first of several steps, and went
	// on without these. Its retry does not continue their children.
	OutrunCalls(ctx context.Context, retry event.RunID) ([]childrun.CallID, error)
	Run(ctx context.Context, id event.RunID) (event.Run, error)
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
	Records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
	StepRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (reads.StepRecordPage, error)
	FoldBranch(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset) (projection.ThreadFold, error)
}

// Routes registers the handlers of this package.
func (api *API) Routes(route request.Router) {
	route(http.MethodPost, "/v1/runs/:runId/wait", access.Run(event.MayWrite), api.wait)
	route(http.MethodPost, "/v1/runs/:runId/inbox", access.Run(event.MayWrite), api.readInbox)
	route(http.MethodPost, "/v1/runs/:runId/calls", access.Run(event.MayWrite), api.call)
	route(http.MethodGet, "/v1/runs/:runId/first-input", access.Run(event.MayRead), api.getFirstInput)
	// "place" is the API's word for the run's slot in its concurrency limit.
	route(http.MethodPost, "/v1/runs/:runId/place", access.Run(event.MayWrite), api.setSlot)
	route(http.MethodDelete, "/v1/runs/:runId/place", access.Run(event.MayWrite), api.setSlot)
}

// host is the writer of a run that sends a request.
type host struct {
	run   event.RunID
	epoch event.Epoch
}

// hostOf reads the run and the Run-Epoch of a request. If the caller's grant is limited to one epoch, that epoch counts instead.
func hostOf(c *gin.Context) (h host, err error) {
	if h.run, err = request.RunID(c); err != nil {
		return h, err
	}
	if h.epoch, err = request.RequiredEpoch(c); err != nil {
		return h, err
	}
	prescribed, err := access.Of(c.Request.Context()).Write(c.Request.Context(), h.run)
	if prescribed != nil {
		h.epoch = *prescribed
	}
	return h, err
}

// freshHeldRun waits until this node has all that was acknowledged, and returns the host's run.
func (api *API) freshHeldRun(ctx context.Context, h host) (event.Run, error) {
	if err := api.State.Freshen(ctx); err != nil {
		return event.Run{}, err
	}
	return api.heldRun(ctx, h)
}

// heldRun returns the host's run, or the refusal that an append would get.
func (api *API) heldRun(ctx context.Context, h host) (event.Run, error) {
	run, err := api.Runs.RunHead(ctx, h.run)
	switch {
	case err != nil:
	case run.Epoch != h.epoch || run.Epoch == 0:
		err = &event.Fenced{Epoch: h.epoch, CurrentEpoch: run.Epoch}
	case run.Ended:
		err = &event.RunEnded{TerminalOffset: *run.TerminalOffset}
	}
	return run, err
}

// respond sends what build returns. The response counts against the memory budget, because it can be large.
func (api *API) respond(c *gin.Context, build func(context.Context) ([]byte, error)) error {
	var b []byte
	// Folds.BuildResponse calls the function within the budget, and reserves the returned bytes until free is called.
	free, err := api.Folds.BuildResponse(c.Request.Context(), func(ctx context.Context) (_ []byte, err error) {
		b, err = build(ctx)
		return b, err
	})
	if err != nil {
		return err
	}
	defer free()
	return response.JSON(c, http.StatusOK, b)
}
