// Package search serves searches and statistics.
package search

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/timetable"
	"github.com/runlog/runlog/projection/words"
)

// Scanner is the part of a node's own state that reads many runs. Each call, a scan, ends after about one second. It uses only
// the runs in may, which are those that the caller may read.
type Scanner interface {
	// Search returns one page of a search. If q.Cursor did not come from a search, the error is reads.ErrBadCursor.
	Search(ctx context.Context, q event.SearchQuery, may reads.Readable) (event.SearchPage, error)
	// StatsBy returns the statistics of the selected runs. allows has the caller's permissions.
	StatsBy(ctx context.Context, q event.StatsQuery, may reads.Readable, allows reads.Allows) (event.Stats, error)
}

// maxScans is the number of scans that can run at the same time. Each needs memory for a run and a part of the index.
const maxScans = 16

// API serves searches and statistics.
type API struct {
	scanner Scanner
	state   *replica.State
	folds   *flow.Folds   // the memory budget of responses
	running chan struct{} // one element for each running scan
}

// New returns the API. A scan waits at most for state.Wait until it can run.
func New(scanner Scanner, state *replica.State, folds *flow.Folds) *API {
	return &API{scanner: scanner, state: state, folds: folds, running: make(chan struct{}, maxScans)}
}

// Routes registers the handlers of this package.
func (api *API) Routes(route request.Router) {
	route(http.MethodGet, "/v1/search", access.Some(event.MayRead), api.search)
	route(http.MethodGet, "/v1/stats", access.Some(event.MayRead), api.stats)
}

// search is GET /v1/search.
func (api *API) search(c *gin.Context) error {
	q := request.NewQuery(c.Request)
	sel := event.SearchQuery{
		Words: q.Text("q"), RunFilter: filterOf(q),
		Limit: q.Count("limit", event.DefaultSearchLimit, 1, event.MaxSearchLimit), Cursor: q.Text("cursor"),
	}
	if _, err := words.Parse(sel.Words); err != nil {
		q.Fail("q", err.Error())
	}
	// A page has a limit, so it takes its share of the budget only when it is complete.
	ctx := c.Request.Context()
	return api.respond(c, func(context.Context) (any, error) {
		page, err := scan(ctx, api, q, sel.ThreadID, func(may reads.Readable) (event.SearchPage, error) {
			return api.scanner.Search(ctx, sel, may)
		})
		if errors.Is(err, reads.ErrBadCursor) {
			return nil, response.Invalid("query", "cursor", "did not come from a search")
		}
		return &page, err
	})
}

// stats is GET /v1/stats.
func (api *API) stats(c *gin.Context) error {
	q := request.NewQuery(c.Request)
	query := statsQueryOf(q)
	return api.respond(c, func(ctx context.Context) (any, error) {
		stats, err := scan(ctx, api, q, query.ThreadID, func(may reads.Readable) (event.Stats, error) {
			return api.scanner.StatsBy(ctx, query, may, access.Allows(access.Of(ctx)))
		})
		return &stats, err
	})
}

// respond sends the result of read. A large one counts against the node's memory budget.
func (api *API) respond(c *gin.Context, read func(context.Context) (any, error)) error {
	response.NoCache(c.Writer.Header())
	return api.folds.Value(c, http.StatusOK, read)
}

func statsQueryOf(q *request.Query) event.StatsQuery {
	query := event.StatsQuery{
		RunFilter: filterOf(q), OwnValues: !q.Flag("inheritMetadata", true),
		Interval: event.Interval(q.OneOf("interval", "", "hour", "day")), TimeZone: q.Text("timeZone"), By: event.Grouping(q.Text("by")),
	}
	if err := query.By.Check(); q.Has("by") && err != nil {
		q.Fail("by", err.Error())
	}
	if q.Has("timeZone") {
		if _, err := timetable.LoadZone(query.TimeZone); err != nil {
			q.Fail("timeZone", err.Error())
		}
	}
	query.Since = new(query.Start(event.Time(time.Now().UnixMilli())))
	return query
}

func filterOf(q *request.Query) event.RunFilter {
	f := event.RunFilter{
		Prefix: q.Prefix("prefix"), ThreadPrefix: q.Prefix("threadPrefix"), ThreadID: event.ThreadID(q.ID("threadId")), Tool: q.Text("tool"),
		Status: event.Status(q.OneOf("status", "", "running", "completed", "waiting", "cancelled", "failed", "lost")),
		Since:  q.Time("since"), Until: q.Time("until"), Agent: event.AgentName(q.ID("agent")), Metadata: q.Labels(),
	}
	if q.Has("tool") && f.Tool == "" {
		q.Fail("tool", "is empty")
	}
	return f
}

// scan checks the query, waits until this node's state is as fresh as the request requires and until a scan can run,
// and then calls read with the runs that the caller may read.
func scan[T any](ctx context.Context, api *API, q *request.Query, thread event.ThreadID, read func(reads.Readable) (T, error)) (none T, err error) {
	fresh := replica.FreshnessOf(q)
	// minOffset asks for a state that has an offset of one run, and a scan names no run.
	if fresh.Offset != nil {
		q.Fail("minOffset", "needs a run")
	}
	if q.Err != nil {
		return none, q.Err
	}
	if err := api.state.Settle(ctx, "", fresh); err != nil {
		return none, err
	}
	may, err := access.Of(ctx).Readable(ctx, thread)
	if err != nil {
		return none, err
	}
	wait, cancel := context.WithTimeoutCause(ctx, api.state.Wait, response.ErrOverloaded)
	defer cancel()
	select {
	case api.running <- struct{}{}:
		defer func() { <-api.running }()
		return read(may)
	case <-wait.Done():
		return none, context.Cause(wait)
	}
}
