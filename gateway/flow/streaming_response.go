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
// all such responses have in common. Its Watch only signals that something has changed. The feed then reads the new events
// itself, so nothing is queued for a slow reader. The embedded [Writer] has the request (C) and the node's [Live].
type Feed struct {
	Writer
	SSE    bool
	Finite bool // the feed sends only the stored events, so a normal end says that the reader has everything
	Watch  Watch
	Opened bool // the response has begun: after an error it can only end
}

// Serve runs a feed to its end. It returns an error only if the response has not begun. useSSE chooses server-sent events
// instead of lines.
func (l *Live) Serve(c *gin.Context, useSSE bool, watch Watch, logName string, run func(context.Context, *Feed) error) error {
	defer watch.Close()
	end, err := l.Admit(c)
	if err != nil {
		return err
	}
	defer end()
	f := &Feed{Writer: l.Writer(c), SSE: useSSE, Watch: watch}
	return f.Finish(run(c.Request.Context(), f), logName)
}

// Finish ends the feed after its last write. If the response has not begun, it returns err, which becomes the response.
//
// Once the response has begun, its status cannot change. An error then aborts the connection, because after a normal end
// the client would think that it has everything. The exception is a live stream of server-sent events: its reader
// reconnects after any end, so it ends normally, unless the archive has failed. logName and attrs are for the log.
func (f *Feed) Finish(err error, logName string, attrs ...any) error {
	if !f.Opened || err == nil {
		return err
	}
	f.Live.Ended(f.C.Request.Context(), err, logName, attrs...)
	if f.Finite || !f.SSE || response.IsArchive(err) {
		panic(http.ErrAbortHandler)
	}
	return nil
}

// beginRetryEvery is the time between two attempts to find the reader's start position while no leader responds.
const beginRetryEvery = time.Second

// Begin calls find, which checks the position at which the reader wants to start. It reports whether the reader should be
// served.
//
// If this node lacks that position and there is no leader, the node cannot know whether the position exists, and find
// fails with "unavailable". For server-sent events, Begin then begins the response, sends comments, and retries. NDJSON
// cannot show that the reader has to wait, so such a request fails at once.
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
		// This node lags behind the cluster, and sends its readers to other nodes.
		case <-dismissed:
			return false, err
		// This node is about to stop.
		case <-f.Live.Drain:
		case <-ctx.Done():
		}
		retry.Stop()
		if f.Live.Drain.Begun() || ctx.Err() != nil {
			return false, cmp.Or(context.Cause(ctx), err)
		}
	}
}

// Pump is [Feed.Follow] for a request that need not want live events. It calls send until that returns [End] or an error, or
// until the node is about to stop. If follow is true, it waits for new events. Otherwise it ends when there is nothing more to
// send. If the node stops before that, the reader has only a part, so Pump returns an error.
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
	return f.Send([]byte(f.Framing().Retry()))
}

// Unbuffered tells nginx and similar proxies not to hold the response back until it ends.
func Unbuffered(h http.Header) { h["X-Accel-Buffering"] = unbuffered }

var unbuffered = []string{"no"}

// comment sends a heartbeat, if the form of the feed has one.
func (f *Feed) comment() error {
	if !f.SSE {
		return nil
	}
	return f.SendHeartbeat()
}

// Framing returns the framing of server-sent events that this reader needs.
func (w *Writer) Framing() sse.Framing { return sse.FramingFor(w.C.Request.Header) }

// SendHeartbeat sends a comment in a stream of server-sent events. It keeps proxies from closing an idle connection.
func (w *Writer) SendHeartbeat() error { return w.Send([]byte(w.Framing().Heartbeat())) }

// Comment is a comment in a stream of server-sent events.
const Comment = sse.Comment
