package tail

import (
	"context"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
)

// ChangeAPI serves the change feed: a stream with one message for each change of any run. A reader gets it as a JSON page,
// as lines or as server-sent events, and sees only the runs that it may read. All fields are required.
type ChangeAPI struct {
	Changes replica.Changes
	State   *replica.State
	Live    *flow.Live
}

// Routes registers the route of the changes.
func (api *ChangeAPI) Routes(route request.Router) {
	route(http.MethodGet, "/v1/changes", access.Some(event.MayRead), api.getChanges)
}

// maxPageChanges is the highest number of changes in a page.
const maxPageChanges = 1000

// changeFeed serves one reader: with a JSON page (change_feed_page.go), or with a stream (change_feed_stream.go).
type changeFeed struct {
	*flow.Feed // the response
	changes    replica.Changes
	replica    *replica.State

	// What the reader has asked for.
	from  *event.Offset     // nil: begin at the oldest change that is kept, or at the tail
	tail  bool              // begin at the tail
	limit int               // 0: no limit
	fresh replica.Freshness // which writes the reader must see

	// How far it has got.
	next event.Offset // where the next read begins
	sent int          // the number of changes that the reader has got
}

// getChanges is GET /v1/changes. It serves the changes of all runs. The stream with the name _runs has the same changes.
func (api *ChangeAPI) getChanges(c *gin.Context) error {
	q := request.NewQuery(c.Request)
	f := &changeFeed{changes: api.Changes, replica: api.State, limit: q.Count("limit", 0, 1, maxPageChanges), fresh: replica.FreshnessOf(q)}
	follow := q.Flag("live", true)
	wait := time.Duration(q.Count("waitMs", 0, 0, int(maxWait.Milliseconds()))) * time.Millisecond
	f.changes.Prefix, f.changes.ThreadPrefix = q.Prefix("prefix"), q.Prefix("threadPrefix")
	if f.tail = q.Text("from") == "tail"; f.tail && q.Has("after") {
		q.Fail("after", "cannot be given together with from")
	}
	if !f.tail && (q.Has("from") || q.Has("after")) {
		from := cursorOf(q)
		f.from = &from
	}
	// ?minOffset is an offset in one run, so it has no meaning here.
	if f.fresh.Offset != nil {
		q.Fail("minOffset", "needs a run")
	}
	as := request.AcceptedForm(c.Request.Header)
	// The node can need long to pass over changes that the reader may not see. With ?partial=true, it stops after waitMs,
	// and returns an empty page that has not reached the tail.
	if q.Flag("partial", false) && as == request.FormJSON {
		f.changes.Until = time.Now().Add(wait)
	}
	if as == request.FormSSE && q.Err == nil {
		var from event.Offset
		if q.Resume(c.Request.Header, &from) {
			f.from, f.tail = &from, false
		}
	}
	if q.Err != nil {
		return q.Err
	}
	// Reject a caller that may read no run at all.
	if _, err := access.Of(c.Request.Context()).Prefixes(event.MayRead); err != nil {
		return err
	}
	watch := api.Changes.Watch()
	if as == request.FormJSON {
		defer watch.Close()
		f.Feed = &flow.Feed{Writer: api.Live.Writer(c), Watch: watch}
		return f.servePage(wait)
	}
	return api.Live.Serve(c, as == request.FormSSE, watch, "changes", func(ctx context.Context, feed *flow.Feed) error {
		f.Feed, feed.Finite = feed, !follow
		return f.serveStream(ctx)
	})
}

// locate sets f.next to the position at which the reader begins, and returns the first page.
func (f *changeFeed) locate(ctx context.Context) (page replica.VisibleChanges, err error) {
	// Wait until this node has the writes that the reader must see. "" stands for all runs.
	if err := f.replica.Settle(ctx, "", f.fresh); err != nil {
		return page, err
	}
	if f.from != nil {
		f.next = *f.from
	} else {
		first, tail, err := f.changes.Bounds(ctx)
		if err != nil {
			return page, err
		}
		f.next = first
		if f.tail {
			f.next = tail
		}
	}
	// If this node lacks the position, Prove lets it catch up with the leader and reads again. So "out of range" is certain.
	err = f.replica.Prove(ctx, func() error {
		page, err = f.changes.Visible(ctx, f.next, f.readLimit())
		return err
	})
	return page, err
}

// readLimit returns how many changes the next read may return.
func (f *changeFeed) readLimit() int {
	if f.limit == 0 {
		return maxPageChanges
	}
	return min(maxPageChanges, f.limit-f.sent)
}
