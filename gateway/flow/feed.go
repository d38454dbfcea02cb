package flow

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/sse"
)

// Feed is a response of server-sent events or lines that continues until its reader disconnects. It holds what
// all such responses have in common. A feed is only woken and then reads by itself, so nothing is queued for a
// reader.
type Feed struct {
	Writer
	SSE    bool
	Finite bool // the feed does not follow, so a normal end says that the reader has everything
	Watch  Watch
	Opened bool // the response has begun: after an error it can only end
}

// Serve runs a feed to its end. It returns an error only if the response has not begun. what is the feed's name
// in the log. The feed consists of server-sent events if events is true, else of lines.
func (l *Live) Serve(c *gin.Context, events bool, watch Watch, what string, run func(context.Context, *Feed) error) error {
	defer watch.Close()
	end, err := l.Admit(c)
	if err != nil {
		return err
	}
	defer end()
	f := &Feed{Writer: l.Writer(c), SSE: events, Watch: watch}
	return f.Finish(run(c.Request.Context(), f), what)
}

// Finish ends the feed after its last write. It returns err if the response has not begun. Otherwise an error aborts the
// response, because after a normal end the client would think that this was everything. Only server-sent events that follow
// end normally, because their readers reconnect in both cases. what and attrs are for the log.
func (f *Feed) Finish(err error, what string, attrs ...any) error {
	if !f.Opened || err == nil {
		return err
	}
	f.Live.Ended(f.C.Request.Context(), err, what, attrs...)
	if f.Finite || !f.SSE || response.IsArchive(err) {
		panic(http.ErrAbortHandler)
	}
	return nil
}

// beginRetryEvery is the time between two attempts to find a cursor while no leader responds.
const beginRetryEvery = time.Second

// Begin calls find, which locates the first cursor. Without a leader, the node cannot know whether a missing cursor exists,
// so Begin retries. Meanwhile a reader of server-sent events waits, with a response that has begun. NDJSON cannot show that
// the reader has to wait, so such a request fails. Begin reports whether the reader should be served.
func (f *Feed) Begin(ctx context.Context, find func() error) (bool, error) {
	for {
		changed, dismissed := f.Watch.C(), f.Live.dismissal.C()
		err := find()
		if err == nil || !f.SSE || response.ProblemOf(err).Code != response.CodeUnavailable {
			return err == nil, err
		}
		if err := f.Open(); err != nil {
			return false, err
		}
		if err := f.comment(); err != nil {
			return false, err
		}
		retry := time.NewTimer(beginRetryEvery)
		select {
		case <-changed:
		case <-retry.C:
		case <-dismissed:
			return false, err
		case <-f.Live.Drain:
		case <-ctx.Done():
		}
		retry.Stop()
		if f.Live.Drain.Begun() || ctx.Err() != nil {
			return false, cmp.Or(context.Cause(ctx), err)
		}
	}
}

// Pump calls send until it returns [End] or an error, or until the gateway drains. If the feed does not follow,
// it ends when there is nothing more to send, and a drain before that is an error.
func (f *Feed) Pump(ctx context.Context, follow bool, send func() (Next, error)) error {
	if f.C.Request.Method == http.MethodHead {
		return nil // a HEAD request has no body to wait for
	}
	var next Next
	err := f.Follow(ctx, func() (_ Next, err error) {
		if next, err = send(); next == Wait && !follow {
			next = End
		}
		return next, err
	})
	if err == nil && !follow && next != End {
		return response.ErrUnavailable
	}
	return err
}

// Follow calls step again after each change, and writes heartbeats meanwhile: see [Follower.Follow].
func (f *Feed) Follow(ctx context.Context, step func() (Next, error)) error {
	w := Follower{Live: f.Live, Watch: f.Watch, Idle: f.comment}
	return w.Follow(ctx, step)
}

// Open begins the response.
func (f *Feed) Open() error {
	if f.Opened {
		return nil
	}
	f.Opened = true
	h := f.C.Writer.Header()
	response.NoCache(h)
	Unbuffered(h)
	if !f.SSE {
		h["Content-Type"] = response.ContentTypeNDJSON
		f.C.Writer.WriteHeader(http.StatusOK)
		return f.Send(nil)
	}
	h["Content-Type"] = response.ContentTypeSSE
	f.C.Writer.WriteHeader(http.StatusOK)
	return f.Send([]byte(sse.Retry))
}

// Unbuffered tells nginx and similar proxies not to hold the response back until it ends.
func Unbuffered(h http.Header) { h["X-Accel-Buffering"] = unbuffered }

var unbuffered = []string{"no"}

// comment writes a line that readers ignore. It keeps proxies from closing an idle connection.
func (f *Feed) comment() error {
	if !f.SSE {
		return nil
	}
	return f.Send([]byte(sse.Comment))
}

// Comment is a comment in a stream of server-sent events.
const Comment = sse.Comment
