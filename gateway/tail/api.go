package tail

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/privatelist"
)

// Reader is the part of a node's own state that has the events of runs.
type Reader interface {
	// RunHead returns the run as it is now, without the values from its terminal event. It never waits for the archive.
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
	// Records reads events from the offset from. It returns at most maxRecords, and at most maxBytes of raw
	// JSON unless the first record alone is larger. At the tail the page is empty.
	Records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
	// StepRecords searches a run for step records, with the limits of Records. Only it returns their content. A page can
	// be empty although more follow.
	StepRecords(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (reads.StepRecordPage, error)
	// EarlierSteps returns the steps that earlier runs have begun and that this run continues, with the content of their records.
	EarlierSteps(ctx context.Context, id event.RunID) (reads.EarlierSteps, error)
	// RetriedSteps is for a run that retries a failed one. It returns the step records that the retry takes over, and their runs.
	RetriedSteps(ctx context.Context, retry event.RunID) (event.RetriedSteps, []event.RunID, error)
	// PrivateList returns the private list with which a run begins. known names a save whose items the caller has.
	PrivateList(ctx context.Context, id event.RunID, name, known string) (privatelist.List, error)
	// Watch subscribes to changes of a run. The run need not exist yet.
	Watch(id event.RunID) flow.Watch
	// Fold computes a projection from the events before at, for the snapshot of a client that joins.
	Fold(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset, scope event.Scope) (f projection.Fold, offset event.Offset, err error)
}

// API serves the events of runs: stored events, and new ones as they arrive. All exported fields but the last are required.
//
// State makes a read wait until this node is fresh enough. Folds limits the work and the memory of computed responses, and Live
// has the limits of live responses. In buffers, the tails of one run share its newest events.
type API struct {
	Reader Reader
	State  *replica.State
	Log    replica.Log
	Folds  *flow.Folds
	Live   *flow.Live
	Logger *slog.Logger
	// Continue is called before the host of a run gets the steps that it continues from earlier runs. Such a step can have
	// created a deferred child: a run that waits for the end of its caller. The host will not execute the step again, so this
	// hook creates the child again. It can be nil.
	Continue func(ctx context.Context, run *event.Run, steps []event.EarlierStep) error

	buffers sharedBuffers
}

// Routes registers the routes of a run's events.
func (api *API) Routes(route request.Router) {
	route(http.MethodGet, "/v1/runs/:runId/events", access.Run(event.MayRead), api.getEvents)
	route(http.MethodGet, "/v1/runs/:runId/records", access.Run(event.MayWrite), api.getStepRecords)
	route(http.MethodGet, "/v1/runs/:runId/steps", access.Run(event.MayWrite), api.getSteps)
	route(http.MethodGet, "/v1/runs/:runId/private-list", access.Run(event.MayWrite), api.getPrivateList)
}

// Limits for reads of events.
const (
	defaultPageEvents = 1000
	maxPageEvents     = 10_000
	maxWait           = time.Minute
)

// selection describes the events that a request asks for.
type selection struct {
	run   event.RunID
	from  event.Offset // the first offset wanted
	limit int          // 0: no limit
	fresh replica.Freshness

	withoutRecords bool // ?records=false: a JSON page leaves out the step records, but they count for its limit
}

// getEvents is GET /v1/runs/{runId}/events, in all its forms.
func (api *API) getEvents(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	req, err := api.parseEventsRequest(c, id)
	if err != nil {
		return err
	}
	// This snapshot has the messages of earlier runs, too, so a grant for the one run is not enough.
	if req.join && req.scope != event.ScopeRun {
		if err := access.Of(c.Request.Context()).ThreadOf(c.Request.Context(), event.MayRead, id); err != nil {
			return err
		}
	}
	if req.form != request.FormJSON {
		return api.newTail(c, req).serve()
	}
	if req.sel.limit == 0 {
		req.sel.limit = defaultPageEvents
	}
	return api.page(c, req.sel, req.wait)
}

// eventsRequest is a request for the events of a run.
type eventsRequest struct {
	form     request.Form
	sel      selection
	wait     time.Duration   // how long a JSON page may wait for events
	live     bool            // a stream continues with new events
	envelope bool            // each event is wrapped in an object that also has its offset and epoch
	join     bool            // the reader gets a snapshot of the messages and the state instead of the earlier events
	scope    event.Scope     // of that snapshot
	mark     attachment.Mark // if set, each attached file is replaced by this text and the file's digest
	resumed  bool            // a browser reconnects with Last-Event-ID
}

func (api *API) parseEventsRequest(c *gin.Context, id event.RunID) (eventsRequest, error) {
	req := eventsRequest{form: request.AcceptedForm(c.Request.Header)}
	q := request.NewQuery(c.Request)
	req.sel = selection{run: id, from: cursorOf(q), limit: q.Count("limit", 0, 1, maxPageEvents), fresh: replica.FreshnessOf(q)}
	req.wait = time.Duration(q.Count("waitMs", 0, 0, int(maxWait.Milliseconds()))) * time.Millisecond
	req.live, req.envelope = q.Flag("live", true), q.Flag("envelope", false)
	req.join = q.OneOf("join", "", "snapshot") != ""
	req.scope = q.Scope(event.ScopeThread)
	req.mark = attachment.MarkOf(q)
	if q.Has("attachmentMark") && req.form != request.FormSSE {
		q.Fail("attachmentMark", "needs Accept: text/event-stream")
	}
	if req.join && req.form != request.FormSSE {
		q.Fail("join", "needs Accept: text/event-stream")
	}
	if req.join && (q.Has("from") || q.Has("after")) {
		q.Fail("join", "begins at the tail, so it cannot be used together with from or after")
	}
	req.sel.withoutRecords = !q.Flag("records", true)
	if req.sel.withoutRecords && req.form != request.FormJSON {
		q.Fail("records", "can only be false for a JSON page")
	}
	if req.form == request.FormSSE && q.Err == nil {
		// A browser reconnects with its first URL. So the Last-Event-ID header replaces from, after and join:
		// the client already has the snapshot.
		req.resumed = q.Resume(c.Request.Header, &req.sel.from)
	}
	if q.Err != nil {
		return eventsRequest{}, q.Err
	}
	return req, nil
}

// framing returns how a stream writes each event.
func (req eventsRequest) framing() framer {
	switch {
	case req.form == request.FormNDJSON && req.envelope:
		return frameEnvelope
	case req.form == request.FormNDJSON:
		return frameNDJSON
	case req.envelope && !req.join:
		return frameSSEEnvelope
	}
	return frameSSE
}

// newTail returns the tail that streams the response to a request.
func (api *API) newTail(c *gin.Context, req eventsRequest) *tail {
	t := &tail{Writer: api.Live.Writer(c), SSE: req.form == request.FormSSE, Finite: !req.live, api: api, sel: req.sel, frame: req.framing()}
	// The reader fetches the files from a route of the thread. If it may not read the thread, the files stay in the events.
	if ctx := c.Request.Context(); req.mark != "" && access.Of(ctx).ThreadOf(ctx, event.MayRead, req.sel.run) == nil {
		t.Filter = req.mark.Filter()
	}
	switch {
	// The reader reconnects, and has its snapshot already. Its further events must still fit that snapshot.
	case req.join && req.resumed:
		t.snapshot = snapshotOptions{when: snapshotSentEarlier, scope: req.scope}
	// The reader is new, and first gets the snapshot.
	case req.join:
		t.snapshot = snapshotOptions{when: snapshotNow, scope: req.scope}
	}
	return t
}

// PageLimit reads how many events a JSON page may have.
func PageLimit(q *request.Query) int { return q.Count("limit", defaultPageEvents, 1, maxPageEvents) }

// cursorOf reads the parameter from or after.
func cursorOf(q *request.Query) event.Offset {
	from, after := q.Offset("from"), q.Offset("after")
	switch {
	case from != nil && after != nil:
		q.Fail("after", "cannot be given together with from")
	case from != nil:
		return *from
	case after != nil:
		return *after + 1
	}
	return 0
}
