package gateway

import (
	"errors"
	"math"
	"net/http"
	"strconv"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/leases"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/rawjson"
	"github.com/runlog/runlog/projection"
)

// threadAPI serves threads: the messages of all their runs, and new events.
type threadAPI struct {
	runSource
	threads Threads
	history threadReader
	log     replica.Log
	leases  leases.Clock
	live    *flow.Live
}

// Routes registers the handlers of this resource.
func (api *threadAPI) Routes(route request.Router) {
	route(http.MethodGet, "/v1/threads", access.Some(event.MayRead), api.listThreads)
	route(http.MethodGet, "/v1/threads/:threadId", access.Thread(event.MayRead), api.getThread)
	route(http.MethodDelete, "/v1/threads/:threadId", access.Thread(event.MayDelete), api.deleteThread)
	route(http.MethodGet, "/v1/threads/:threadId/transcript", access.Thread(event.MayRead), api.getThreadTranscript)
	route(http.MethodGet, "/v1/threads/:threadId/envelope", access.Thread(event.MayRead), api.getEnvelope)
	route(http.MethodGet, "/v1/threads/:threadId/events", access.Thread(event.MayRead), api.getThreadEvents)
	route(http.MethodPost, "/v1/threads/:threadId/connect", access.Thread(event.MayRead), api.connectThread)
}

func threadID(c *gin.Context) (event.ThreadID, error) {
	s, err := request.PathID(c, "threadId")
	return event.ThreadID(s), err
}

// threadRequest holds what all reads of a thread need.
type threadRequest struct {
	id event.ThreadID
	q  *request.Query
}

// threadOf reads the thread's id and query. finish checks the query and waits until this node's state is as
// fresh as the request requires.
func threadOf(c *gin.Context) (threadRequest, error) {
	id, err := threadID(c)
	return threadRequest{id, request.NewQuery(c.Request)}, err
}

func (r *threadRequest) finish(state *replica.State, c *gin.Context) error {
	fresh := replica.FreshnessOf(r.q)
	if fresh.Offset != nil {
		r.q.Fail("minOffset", "needs a run; minToken works for threads")
	}
	if r.q.Err != nil {
		return r.q.Err
	}
	return state.Settle(c.Request.Context(), "", fresh)
}

// head reads ?head=, the last run of the chain of parents that is requested.
func (r *threadRequest) head() event.RunID { return event.RunID(r.q.ID("head")) }

// allMessages requests the whole transcript.
const allMessages = math.MaxInt

// messages reads ?messages=. The values are true (all, the default), false (none), or a number (the newest
// ones).
func (r *threadRequest) messages() int {
	switch s := r.q.Text("messages"); {
	case !r.q.Has("messages"), s == "true":
		return allMessages
	case s == "false":
		return 0
	default:
		n, ok := request.ParseNumber(s)
		if !ok || n > 1<<31 {
			r.q.Fail("messages", "must be true, false or how many of the newest")
		}
		return int(n)
	}
}

// getThread is GET /v1/threads/{threadId}. The answer has the messages, the open runs, the open interrupts and
// the cursor to follow from. All of it is from the same moment.
func (api *threadAPI) getThread(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	sel := event.ThreadQuery{Head: r.head(), Limit: r.q.Count("limit", event.DefaultRunLimit, 1, event.MaxRunLimit), Before: r.q.Text("before")}
	messages := r.messages()
	if err := r.finish(api.replica, c); err != nil {
		return err
	}
	cursors := api.cursorsFor(c)
	return api.answerThread(c, r.id, sel, func(t *threadRead) ([]byte, error) {
		for i := range t.Runs {
			t.Runs[i].Open = nil
			api.leases.Show(&t.Runs[i])
		}
		if t.ActiveRun != nil {
			api.leases.Show(t.ActiveRun)
		}
		projection.NameInterrupts(t.transcript, t.Interrupts)
		b, omitted := projection.AppendNewestHistory(appendThreadHead(nil, t, cursors), t.transcript, messages)
		if omitted > 0 {
			b = append(append(b, `,"messagesOmitted":`...), strconv.Itoa(omitted)...)
		}
		return appendThreadRest(b, t)
	})
}

// getThreadTranscript is GET /v1/threads/{threadId}/transcript. It returns only messages and cursor.
func (api *threadAPI) getThreadTranscript(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	sel := event.ThreadQuery{Head: r.head(), Limit: 1}
	if err := r.finish(api.replica, c); err != nil {
		return err
	}
	cursors := api.cursorsFor(c)
	return api.answerThread(c, r.id, sel, func(t *threadRead) ([]byte, error) {
		b := projection.AppendHistory(appendThreadHead(nil, t, cursors), t.transcript)
		return append(appendMissing(b, t), '}'), nil
	})
}

// answerThread reads a thread and answers with the result of build. Before it answers that a head does not
// exist, it proves that.
func (api *threadAPI) answerThread(c *gin.Context, id event.ThreadID, sel event.ThreadQuery, build func(*threadRead) ([]byte, error)) error {
	ctx := c.Request.Context()
	var b []byte
	free, err := api.folds.answer(ctx, func() ([]byte, error) {
		var t threadRead
		err := api.replica.Prove(ctx, func() (err error) {
			t, err = api.history.read(ctx, id, sel)
			if sel.Head != "" && errors.Is(err, event.ErrRunDeleted) && access.Of(ctx).Run(ctx, event.MayRead, sel.Head) != nil {
				err = event.ErrRunNotFound // the head may have belonged to another thread, which the caller may not read
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		defer t.release()
		b, err = build(&t)
		return b, err
	})
	if errors.Is(err, event.ErrBadCursor) {
		return response.Invalid("query", "before", "did not come from an answer about this thread")
	}
	if err != nil {
		return err
	}
	defer free()
	response.NoCache(c.Writer.Header())
	return response.JSON(c, http.StatusOK, b)
}

// appendThreadHead appends the part of the answer before the messages.
func appendThreadHead(dst []byte, t *threadRead, cursors cursorForm) []byte {
	dst = response.AppendString(append(dst, `{"threadId":`...), string(t.ThreadID))
	return append(cursors.append(append(dst, `,"cursor":"`...), t.Cursor), `","messages":`...)
}

func appendMissing(dst []byte, t *threadRead) []byte {
	if t.missing == "" {
		return dst
	}
	return response.AppendString(append(dst, `,"missingRunId":`...), string(t.missing))
}

// appendThreadRest appends the part of the answer after the messages.
func appendThreadRest(dst []byte, t *threadRead) ([]byte, error) {
	rest := struct {
		ActiveRun  *event.Run        `json:"activeRun"`
		Runs       []event.Run       `json:"runs"`
		Interrupts []event.Interrupt `json:"interrupts"`
		NextCursor string            `json:"nextCursor,omitempty"`
	}{t.ActiveRun, t.Runs, t.Interrupts, t.NextCursor}
	if rest.Runs == nil {
		rest.Runs = []event.Run{}
	}
	if rest.Interrupts == nil {
		rest.Interrupts = []event.Interrupt{}
	}
	b, err := rawjson.Marshal(rest)
	if err != nil {
		return nil, err
	}
	dst = append(appendMissing(dst, t), ',')
	return append(dst, b[1:]...), nil
}

// listThreads is GET /v1/threads. Threads with the newest activity come first.
func (api *threadAPI) listThreads(c *gin.Context) error {
	r := threadRequest{q: request.NewQuery(c.Request)}
	prefix, cursor := r.q.Text("prefix"), r.q.Text("cursor")
	limit := r.q.Count("limit", event.DefaultRunLimit, 1, event.MaxRunLimit)
	if len(prefix) > event.MaxIDBytes {
		r.q.Fail("prefix", "is longer than any id")
	}
	if err := r.finish(api.replica, c); err != nil {
		return err
	}
	var page struct {
		Threads    []event.ThreadSummary `json:"threads"`
		NextCursor string                `json:"nextCursor,omitempty"`
	}
	ctx := c.Request.Context()
	prefix, shown, err := threadFilter(access.Of(ctx), prefix)
	if err != nil {
		return err
	}
	page.Threads, page.NextCursor, err = filtered(limit, cursor, shown, func(limit int, cursor string) ([]event.ThreadSummary, string, error) {
		return api.threads.Threads(ctx, prefix, limit, cursor)
	})
	if err != nil {
		return err
	}
	if page.Threads == nil {
		page.Threads = []event.ThreadSummary{}
	}
	for i := range page.Threads {
		if page.Threads[i].ActiveRuns == nil {
			page.Threads[i].ActiveRuns = []event.RunID{}
		}
	}
	return response.Value(c, http.StatusOK, &page)
}
