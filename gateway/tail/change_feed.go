package tail

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/rawjson"
	"github.com/runlog/runlog/internal/sse"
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

// changeFeed streams changes to one reader.
type changeFeed struct {
	// The response to the reader. Its field Finite says that it ends at the tail, instead of waiting for new changes.
	*flow.Feed
	changes replica.Changes
	replica *replica.State
	from    *event.Offset     // nil: begin at the oldest change that is kept, or at the tail
	tail    bool              // begin at the tail
	limit   int               // 0: no limit
	fresh   replica.Freshness // which writes the reader must see
	next    event.Offset      // where the next read begins
	sent    int               // the number of changes that the reader has got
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
		return f.page(wait)
	}
	return api.Live.Serve(c, as == request.FormSSE, watch, "changes", func(ctx context.Context, feed *flow.Feed) error {
		f.Feed, feed.Finite = feed, !follow
		return f.run(ctx)
	})
}

// locate sets f.next to the position at which the reader begins, and returns the first page. If this node lacks that position,
// Prove first lets it catch up with the leader, so the error "out of range" is certain.
func (f *changeFeed) locate(ctx context.Context) (page replica.VisibleChanges, err error) {
	// Wait until this node has the writes that the reader must see. "" stands for all runs.
	if err := f.replica.Settle(ctx, "", f.fresh); err != nil {
		return page, err
	}
	if f.from == nil {
		first, tail, err := f.changes.Bounds(ctx)
		if err != nil {
			return page, err
		}
		if f.next = first; f.tail {
			f.next = tail
		}
	} else {
		f.next = *f.from
	}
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

// run serves the changes as lines or as server-sent events.
func (f *changeFeed) run(ctx context.Context) error {
	// Begin checks the reader's position with locate, and may wait for a leader to do so. The first page is dropped: send reads it
	// again.
	shouldServe, err := f.Begin(ctx, func() error { _, err := f.locate(ctx); return err })
	if !shouldServe || err != nil {
		return err
	}
	if err := f.Open(); err != nil {
		return err
	}
	// Pump calls send until the feed ends. Each result tells it to read again at once, to wait for a change, or to end.
	err = f.Pump(ctx, !f.Finite, func() (flow.Next, error) { return f.send(ctx) })
	// The node ends a live stream that began with from=tail and has sent no change. The browser will reconnect with the same
	// URL, perhaps to another node. It would begin at the tail of that node, and miss the changes in between. So it gets an
	// event id without data, which it sends back as Last-Event-ID.
	if errors.Is(err, response.ErrUnavailable) && f.SSE && !f.Finite && f.tail && f.sent == 0 && f.next > 0 {
		return f.Send(append(sse.AppendNumberID(nil, uint64(f.next-1)), '\n'))
	}
	return err
}

// send writes the next changes.
func (f *changeFeed) send(ctx context.Context) (flow.Next, error) {
	page, err := f.changes.Visible(ctx, f.next, f.readLimit())
	if errors.Is(err, event.ErrOffsetOutOfRange) && !f.Finite {
		return flow.Wait, nil // this node has replaced its state, as in a repair, and has not caught up yet
	}
	if err != nil || len(page.Changes) == 0 {
		f.next = max(f.next, page.Next)
		return flow.Wait, err
	}
	buf := flow.NewChunk()
	defer flow.FreeChunk(buf)
	for i := range page.Changes {
		b, err := rawjson.Marshal(&page.Changes[i])
		if err != nil {
			return flow.End, err
		}
		if f.SSE {
			*buf = sse.AppendJSON(sse.AppendNumberID(*buf, uint64(page.Offsets[i])), b)
		} else {
			*buf = append(append(*buf, b...), '\n')
		}
	}
	if err := f.Send(*buf); err != nil {
		return flow.End, err
	}
	f.next = page.Next
	f.sent += len(page.Changes)
	switch {
	case f.limit > 0 && f.sent >= f.limit:
		return flow.End, nil
	case f.next < page.Tail:
		return flow.Again, nil
	}
	return flow.Wait, nil
}

// page responds with one JSON page. If there is no change yet, it waits for one, at most for the given time.
func (f *changeFeed) page(wait time.Duration) error {
	ctx := f.C.Request.Context()
	end := time.Now().Add(wait)
	page, err := f.locate(ctx)
	if err != nil {
		return err
	}
	if wait = time.Until(end); wait > 0 && len(page.Changes) == 0 {
		f.next = page.Next
		if err := f.poll(ctx, wait, &page); err != nil {
			return err
		}
	}
	type changeWithOffset struct {
		Offset event.Offset `json:"offset"`
		event.Change
	}
	body := struct {
		Changes []changeWithOffset `json:"changes"`
		First   event.Offset       `json:"first"`
		Tail    event.Offset       `json:"tail"`
		Next    event.Offset       `json:"next"`
	}{make([]changeWithOffset, len(page.Changes)), page.First, page.Tail, page.Next}
	for i, change := range page.Changes {
		body.Changes[i] = changeWithOffset{page.Offsets[i], change}
	}
	response.NoCache(f.C.Writer.Header())
	return response.Value(f.C, http.StatusOK, &body)
}

// poll waits for a first change.
func (f *changeFeed) poll(ctx context.Context, wait time.Duration, page *replica.VisibleChanges) error {
	return f.Live.Poll(f.C, f.Watch, wait, func() (bool, error) {
		next, err := f.changes.Visible(ctx, f.next, f.readLimit())
		if errors.Is(err, event.ErrOffsetOutOfRange) {
			return false, nil // this node has replaced its state, as in a repair, and has not caught up yet
		}
		if err == nil {
			*page, f.next = next, next.Next
		}
		return len(page.Changes) > 0, err
	})
}
