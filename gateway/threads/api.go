package threads

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"strconv"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/gateway/internal/markdown"
	"github.com/runlog/runlog/gateway/known"
	"github.com/runlog/runlog/gateway/leases"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/tail"
	"github.com/runlog/runlog/internal/rawjson"
	"github.com/runlog/runlog/projection"
)

// This file has the routes of threads, and the handlers that read one thread or list threads.
//
// The runs of a thread can form a tree, because an edit begins a new branch. A read with ?head= gets only the chain of
// parents that ends at that run.

// API serves threads. All fields except Summaries are required.
type API struct {
	Threads   Reader
	Runs      Records
	Summaries Summaries // if nil, lists have no summaries
	Tails     *tail.API // for clients that connect to an open run, and for pages of step records
	State     *replica.State
	Log       replica.Log
	Leases    leases.Clock
	Folds     *flow.Folds // limits the memory of responses that are computed from events
	Live      *flow.Live  // the limits of live responses, and their signal to end

	Attachments *attachment.Finder

	replies replyCache
}

// Reader is the part of a node's own state that has threads. An unknown thread is the same as an empty one.
type Reader interface {
	// Thread returns a thread as it is at one moment. If the head is not a run of the thread, the error is
	// event.ErrRunNotFound or event.ErrRunDeleted. If the cursor never came from a response, the error is
	// reads.ErrBadCursor.
	Thread(ctx context.Context, id event.ThreadID, q reads.ThreadQuery) (reads.ThreadView, error)
	// ThreadEnd returns only the cursor of Thread. It never waits for the archive.
	ThreadEnd(ctx context.Context, id event.ThreadID) (event.ThreadCursor, error)
	// ThreadHas reports whether a reader can continue at a cursor, in a thread with that end.
	ThreadHas(ctx context.Context, id event.ThreadID, at, end event.ThreadCursor) (bool, error)
	// Threads lists threads by their last activity, newest first.
	Threads(ctx context.Context, prefix string, limit int, cursor string) ([]event.ThreadSummary, string, error)
	// FilterThreads is Threads for those that a filter selects.
	FilterThreads(ctx context.Context, f event.ThreadFilter, limit int, cursor string) ([]event.ThreadSummary, string, error)
	// Interrupts returns the interrupts of the threads that visible accepts, the newest first, and the cursor after each. If
	// more follow, it returns one more than q.Limit.
	Interrupts(ctx context.Context, q event.InterruptQuery, visible func(event.ThreadID) bool) ([]event.ListedInterrupt, []string, error)
	// ThreadRecords reads the events of a thread after a cursor, in the order of its runs. A run's events come
	// only when all earlier runs have ended.
	ThreadRecords(ctx context.Context, id event.ThreadID, after event.ThreadCursor, maxRecords, maxBytes int) (reads.ThreadRecordPage, error)
	// NewestBranch returns the transcript of the branch that ends at a cursor, or nil if it is that of the thread.
	NewestBranch(ctx context.Context, id event.ThreadID, end event.ThreadCursor) (projection.Fold, error)
	// ThreadStepRecords is [tail.Reader.StepRecords] for the runs of a thread, in order of creation. more reports
	// whether the thread has events after the page.
	ThreadStepRecords(ctx context.Context, id event.ThreadID, after event.ThreadCursor, maxRecords, maxBytes int) (page reads.ThreadRecordPage, more bool, err error)
	// RunStart returns the cursor before a run's first event. If the thread lacks the run, that is the thread's beginning.
	RunStart(id event.ThreadID, run event.RunID) (event.ThreadCursor, error)
	// ThreadRuns returns the runs of a thread, the oldest first.
	ThreadRuns(ctx context.Context, id event.ThreadID) ([]event.RunID, error)
	// ThreadQueue returns the runs that wait for the thread, the oldest first.
	ThreadQueue(id event.ThreadID) []event.RunID
	// WatchThread subscribes to new runs, appends and deletions in a thread. The thread need not exist yet.
	WatchThread(id event.ThreadID) flow.Watch
	// FoldThread computes projections from a thread's runs in order, or from the chain of parents that ends at
	// head. All projections are from the same moment. The caller owns the folds.
	FoldThread(ctx context.Context, id event.ThreadID, head event.RunID, kinds ...projection.Kind) (projection.ThreadFold, error)
	// ThreadTranscript returns the transcript of a thread's events before the cursor of a view. The caller must
	// not change it, and calls release when it has read it.
	ThreadTranscript(ctx context.Context, id event.ThreadID, before event.ThreadCursor) (transcript projection.Fold, release func(), err error)
	// Roster returns the replicated data about the cluster, such as its level: the version that all members support.
	Roster() *command.Roster
}

// Records reads the events of a run; see [tail.Reader].
type Records interface {
	hosthistory.BranchRecords
	markdown.Reader
	Runs(ctx context.Context, q event.RunQuery) (runs []event.Run, next string, err error)
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
	Records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
	Fold(ctx context.Context, id event.RunID, kind projection.Kind, at *event.Offset, scope event.Scope) (projection.Fold, event.Offset, error)
}

// Routes registers the handlers of this package.
func (api *API) Routes(route request.Router) {
	api.replies = newReplyCache()
	route(http.MethodGet, "/v1/threads", access.Some(event.MayRead), api.listThreads)
	route(http.MethodGet, "/v1/threads/:threadId", access.Thread(event.MayRead), api.getThread)
	route(http.MethodPatch, "/v1/threads/:threadId", access.Thread(event.MayCreate), api.patchThread)
	route(http.MethodGet, "/v1/interrupts", access.Some(event.MayRead), api.listInterrupts)
	route(http.MethodDelete, "/v1/threads/:threadId", access.Thread(event.MayDelete), api.deleteThread)
	route(http.MethodGet, "/v1/threads/:threadId/transcript", access.Thread(event.MayRead), api.getThreadTranscript)
	route(http.MethodGet, "/v1/threads/:threadId/envelope", access.Thread(event.MayRead), api.getEnvelope)
	route(http.MethodGet, "/v1/threads/:threadId/prompt", access.Thread(event.MayRead), api.getPrompt)
	route(http.MethodGet, "/v1/threads/:threadId/markdown", access.Thread(event.MayRead), api.getMarkdown)
	route(http.MethodGet, "/v1/threads/:threadId/events", access.Thread(event.MayRead), api.getThreadEvents)
	route(http.MethodGet, "/v1/threads/:threadId/attachments", access.Thread(event.MayRead), api.getAttachments)
	route(http.MethodGet, "/v1/threads/:threadId/records", access.Thread(event.MayWrite), api.getStepRecords)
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

// threadOf reads the thread's id and query. The handler then reads its own parameters, and calls finish.
func threadOf(c *gin.Context) (threadRequest, error) {
	id, err := threadID(c)
	return threadRequest{id, request.NewQuery(c.Request)}, err
}

// finish returns the first error in the query. Otherwise it waits until this node's state is as fresh as the request requires.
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

// getThread is GET /v1/threads/{threadId}. The response has the messages, the open runs, the open interrupts and
// the cursor to follow from. All of it is from the same moment.
func (api *API) getThread(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	sel := reads.ThreadQuery{Head: r.head(), Limit: r.q.Count("limit", event.DefaultRunLimit, 1, event.MaxRunLimit), Before: r.q.Text("before")}
	messages, mark := r.messages(), attachment.MarkOf(r.q)
	// ?known is a token from an earlier response. It says which messages the reader has, so that they can be left out.
	var lists *known.Lists
	if r.q.Has("known") {
		if lists = known.Parse(r.q.Text("known")); messages != allMessages {
			r.q.Fail("known", "cannot be used together with messages")
		}
	}
	wantsSummary := r.q.Flag("summary", false)
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	return api.respondWithThread(c, r.id, sel, func(t *threadRead) ([]byte, error) {
		for i := range t.Runs {
			t.Runs[i].Open = nil // a list of runs omits the messages and calls that each has left open
			// Show adds how long the run's lease still lasts.
			api.Leases.Show(&t.Runs[i])
		}
		if t.ActiveRun != nil {
			api.Leases.Show(t.ActiveRun)
		}
		// A host reads the interrupts without the messages, which it takes from its run's branch.
		if messages == 0 {
			if err := api.history().useIDsOfActiveRun(c.Request.Context(), t, sel.Head); err != nil {
				return nil, err
			}
		}
		t.nameInterrupts() // gives their tool calls the ids that the transcript uses
		// If the reader has sent ?attachmentMark, mark.Apply replaces each attached file with that placeholder and a digest.
		for i := range t.Queued {
			t.Queued[i].Messages = mark.Apply(t.Queued[i].Messages)
		}
		for i := range t.Interrupts {
			interrupt := &t.Interrupts[i]
			interrupt.Interrupt, interrupt.Response = mark.Apply(interrupt.Interrupt), mark.Apply(interrupt.Response)
			for n := range interrupt.EarlierDecisions {
				interrupt.EarlierDecisions[n].Response = mark.Apply(interrupt.EarlierDecisions[n].Response)
			}
		}
		// The JSON is built in three parts: the id and the cursor, the messages, and the rest.
		b := mark.Apply(appendMessages(appendThreadHead(nil, t), t.transcript, messages, lists))
		if wantsSummary {
			if b, err = api.appendSummary(c.Request.Context(), b, r.id); err != nil {
				return nil, err
			}
		}
		return appendThreadRest(b, t)
	})
}

// appendMessages appends the newest n messages. If lists is not nil, it appends those that the reader lacks.
func appendMessages(dst []byte, transcript projection.Fold, n int, lists *known.Lists) []byte {
	if lists != nil {
		return lists.AppendToken(lists.Append(dst, "messages", projection.ListHistory(transcript)))
	}
	dst, omitted := projection.AppendNewestHistory(dst, transcript, n)
	if omitted > 0 {
		dst = append(append(dst, `,"messagesOmitted":`...), strconv.Itoa(omitted)...)
	}
	return dst
}

// getThreadTranscript is GET /v1/threads/{threadId}/transcript. It returns only messages and cursor.
func (api *API) getThreadTranscript(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	sel := reads.ThreadQuery{Head: r.head(), Limit: 1}
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	return api.respondWithThread(c, r.id, sel, func(t *threadRead) ([]byte, error) {
		b := projection.AppendHistory(appendThreadHead(nil, t), t.transcript)
		return append(appendMissing(b, t), '}'), nil
	})
}

// respondWithThread reads a thread and responds with the JSON from build. Before it reports that a head does not exist, it
// makes sure that this node is not behind.
func (api *API) respondWithThread(c *gin.Context, id event.ThreadID, sel reads.ThreadQuery, build func(*threadRead) ([]byte, error)) error {
	return api.sendThread(c, id, sel, build, func(b []byte) error {
		api.State.SetReadToken(c)
		return response.JSON(c, http.StatusOK, b)
	})
}

// sendThread is respondWithThread for a response of any type.
func (api *API) sendThread(c *gin.Context, id event.ThreadID, sel reads.ThreadQuery, build func(*threadRead) ([]byte, error), send func([]byte) error) error {
	ctx := c.Request.Context()
	var b []byte
	// BuildResponse builds the response within the limits for folds. The memory of b stays reserved until free is called.
	free, err := api.Folds.BuildResponse(ctx, func(ctx context.Context) ([]byte, error) {
		var t threadRead
		// If the read does not find a run, Prove lets this node catch up, and reads again.
		err := api.State.Prove(ctx, func() (err error) {
			t, err = api.history().read(ctx, id, sel)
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
	if errors.Is(err, reads.ErrBadCursor) {
		return response.Invalid("query", "before", "did not come from a response about this thread")
	}
	if err != nil {
		return err
	}
	defer free()
	response.NoCache(c.Writer.Header())
	return send(b)
}

// appendThreadHead appends the part of the response before the messages.
func appendThreadHead(dst []byte, t *threadRead) []byte {
	dst = response.AppendString(append(dst, `{"threadId":`...), string(t.ThreadID))
	return append(appendCursor(append(dst, `,"cursor":"`...), t.Cursor), `","messages":`...)
}

// appendMissing appends the field missingRunId, if the requested chain of parents stops early at a run that is gone.
func appendMissing(dst []byte, t *threadRead) []byte {
	if t.missing == "" {
		return dst
	}
	return response.AppendString(append(dst, `,"missingRunId":`...), string(t.missing))
}

// appendThreadRest appends the part of the response after the messages.
func appendThreadRest(dst []byte, t *threadRead) ([]byte, error) {
	rest := struct {
		ActiveRun  *event.Run        `json:"activeRun"`
		Queued     []reads.QueuedRun `json:"queued"`
		Runs       []event.Run       `json:"runs"`
		Interrupts []event.Interrupt `json:"interrupts"`
		NextCursor string            `json:"nextCursor,omitempty"`
		Metadata   json.RawMessage   `json:"metadata,omitempty"`
	}{t.ActiveRun, t.Queued, t.Runs, t.Interrupts, t.NextCursor, t.Metadata}
	if rest.Queued == nil {
		rest.Queued = []reads.QueuedRun{}
	}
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
	return append(dst, b[1:]...), nil // b without its opening brace
}

// listThreads is GET /v1/threads. Threads with the newest activity come first.
func (api *API) listThreads(c *gin.Context) error {
	r := threadRequest{q: request.NewQuery(c.Request)}
	prefix, cursor, summary := r.q.Text("prefix"), r.q.Text("cursor"), r.q.Flag("summary", false)
	limit := r.q.Count("limit", event.DefaultRunLimit, 1, event.MaxRunLimit)
	filter := event.ThreadFilter{Agent: event.AgentName(r.q.ID("agent")), Metadata: r.q.Labels(), Since: r.q.Time("since"), Until: r.q.Time("until")}
	children := r.q.OneOf("children", "all", "all", "failed", "none")
	filter.OnlyFailedChildren, filter.NoChildren = children == "failed", children == "none"
	if len(prefix) > event.MaxIDBytes {
		r.q.Fail("prefix", "is longer than any id")
	}
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	var page struct {
		Threads    []event.ThreadSummary `json:"threads"`
		NextCursor string                `json:"nextCursor,omitempty"`
	}
	prefix, visible, err := threadFilter(access.Of(c.Request.Context()), prefix)
	if err != nil {
		return err
	}
	// Summaries need folds, of which only a limited number run at once. FoldedValue waits for its turn, and Value does not.
	respond := api.Folds.Value
	if summary {
		respond = api.Folds.FoldedValue
	}
	return respond(c, http.StatusOK, func(ctx context.Context) (_ any, err error) {
		page.Threads, page.NextCursor, err = access.Filtered(limit, cursor, visible, func(limit int, cursor string) ([]event.ThreadSummary, string, error) {
			filter.Prefix = prefix
			return api.Threads.FilterThreads(ctx, filter, limit, cursor)
		})
		if err != nil {
			return nil, err
		}
		if page.Threads == nil {
			page.Threads = []event.ThreadSummary{}
		}
		for i := range page.Threads {
			if page.Threads[i].ActiveRuns == nil {
				page.Threads[i].ActiveRuns = []event.RunID{}
			}
		}
		if summary {
			err = api.addSummaries(ctx, page.Threads)
		}
		return &page, err
	})
}

// threadFilter limits a list of the threads with prefix to those that the caller may see. longest is the longest prefix that all
// of these share. visible tests one thread, and is nil if the caller may see none.
func threadFilter(who *access.Caller, prefix string) (longest string, visible func(*event.ThreadSummary) bool, err error) {
	longest, maySee, err := who.List(prefix)
	if maySee == nil {
		return longest, nil, err
	}
	return longest, func(t *event.ThreadSummary) bool { return maySee(string(t.ThreadID)) }, err
}
