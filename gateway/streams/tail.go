package streams

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/sse"
)

// tail sends a stream to one reader as server-sent events, in the form of the protocol Durable Streams. After each "data" event
// comes one "control" event with the reader's position. Like a [flow.Feed] the tail is only woken and then
// reads by itself, and it holds at most one part of the stream in memory.
//
// from is that position. A [cursor] is no position: it only keeps caches from giving a reader the same response again.
//
// It ends after the stream is closed, between two events when its time window is over, when the gateway
// drains, when the stream is deleted, and when the reader is gone or too slow. The reader can continue from
// any "control" event.
type tail struct {
	flow.Writer
	reads  *reads
	s      stream
	state  *command.Stream
	from   event.Offset
	cursor cursor

	watch       flow.Watch
	opened      bool // the response has begun
	sentControl bool // a control event was sent
}

// tail responds to a read with live=sse.
func (r *reads) tail(c *gin.Context, s stream, v *command.Stream, q readQuery) error {
	end, err := r.live.Admit(c)
	if err != nil {
		return err
	}
	defer end()
	t := &tail{Writer: r.live.Writer(c), reads: r, s: s, state: v, from: q.from, cursor: newCursor(q.cursor, time.Now())}
	t.watch = s.watch()
	defer t.watch.Close()
	ctx := c.Request.Context()
	err = t.run(ctx)
	if !t.opened {
		return err
	}
	t.Live.Ended(ctx, err, "tail", "stream", v.Generation, "offset", t.from)
	// The archive cannot give the events. This panic makes net/http cut the connection, so the response does not look complete.
	if response.IsArchive(err) {
		panic(http.ErrAbortHandler)
	}
	return nil
}

// contentTypeSSE names no charset, because the protocol's conformance tests demand exactly this value.
var contentTypeSSE = []string{"text/event-stream"}

// open begins the response. It is called after the first read, so that an error of that read reaches the reader.
func (t *tail) open() error {
	if t.opened {
		return nil
	}
	t.opened = true
	h := t.C.Writer.Header()
	h["Content-Type"] = contentTypeSSE
	response.NoCache(h)
	flow.Unbuffered(h)
	if t.encodes() {
		h["Stream-Sse-Data-Encoding"] = []string{"base64"}
	}
	t.C.Writer.WriteHeader(http.StatusOK)
	return t.Send(nil)
}

func (t *tail) run(ctx context.Context) error {
	window := time.NewTimer(t.reads.window)
	defer window.Stop()
	f := flow.Follower{Live: t.Live, Watch: t.watch, Until: window.C, Idle: t.SendHeartbeat}
	return f.Follow(ctx, func() (flow.Next, error) {
		page, err := t.pump(ctx)
		switch {
		case err != nil || page.Closed && t.from == page.Tail:
			return flow.End, err
		case t.from < page.Tail:
			return flow.Again, nil
		}
		return flow.Wait, nil
	})
}

// pump sends the next part of the stream, or tells the reader that the stream has ended.
func (t *tail) pump(ctx context.Context) (command.StreamPage, error) {
	page, free, err := t.reads.readPiece(ctx, t.s, t.from, flow.ChunkBytes)
	if errors.Is(err, event.ErrOffsetOutOfRange) {
		return command.StreamPage{Tail: t.from}, t.open() // this node has replaced its state, as in a repair, and has not caught up yet
	}
	if err != nil {
		return page, err
	}
	defer free()
	// A generation identifies one of the streams that have had the same name.
	if page.Generation != t.state.Generation {
		return page, event.ErrStreamNotFound // another stream has the name now
	}
	if err := t.open(); err != nil {
		return page, err
	}
	n := len(page.Messages)
	// Leave a very large last message for the next page. It then comes alone, and send can share one copy among all readers.
	if n > 1 && len(page.Messages[n-1].Raw) > pageBytes {
		page.Messages, n = slices.Delete(page.Messages, n-1, n), n-1
	}
	closed := page.Closed && t.from+event.Offset(n) == page.Tail
	t.from = page.After(t.from)
	// Without messages, a control event is sent only at the start of the response, and when the stream is closed.
	if n == 0 && t.sentControl && !closed {
		return page, nil
	}
	messages := page.Messages
	page.Messages = nil // a write can take long, and needs only the encoded bytes
	if err := t.send(messages, &page); err != nil {
		return page, err
	}
	t.sentControl = true
	t.Live.EventsTailed.Add(float64(n))
	return page, nil
}

// send writes messages and then the reader's new position.
func (t *tail) send(messages []event.Record, page *command.StreamPage) error {
	buf := flow.NewChunk()
	defer flow.FreeChunk(buf)
	// A single large JSON message is not copied. It is sent in parts from a shared copy, between "[" and "]".
	if len(messages) == 1 && len(messages[0].Raw) > flow.ChunkBytes && t.state.ContentType == command.JSONContentType {
		m := messages[0]
		// All readers of this message use the same key: its offset and the stream's generation.
		raw, free := t.Live.Share(m.Offset.String()+" stream "+string(page.Generation), m.Raw)
		defer free()
		head := append(sse.BeginText(sse.AppendName(nil, "data")), '[')
		return t.SendLarge(head, raw, t.appendControl(append(*buf, "]"+sse.End...), page), sse.Flatten)
	}
	if len(messages) > 0 {
		*buf = t.appendData(*buf, messages)
	}
	*buf = t.appendControl(*buf, page)
	return t.Send(*buf)
}

// encodes reports whether the stream's bytes must be encoded as text for server-sent events.
func (t *tail) encodes() bool {
	return t.state.ContentType != command.JSONContentType && !strings.HasPrefix(t.state.ContentType, "text/")
}

// appendData appends the "data" event for some messages: a JSON array, their text, or their bytes in base64.
func (t *tail) appendData(dst []byte, messages []event.Record) []byte {
	dst = sse.AppendName(dst, "data")
	body := flow.NewChunk()
	defer flow.FreeChunk(body)
	*body = appendMessages(*body, t.state.ContentType, messages)
	if t.encodes() {
		return append(base64.StdEncoding.AppendEncode(sse.BeginText(dst), *body), sse.End...)
	}
	return sse.AppendText(dst, *body)
}

// appendControl appends the "control" event with the reader's position.
func (t *tail) appendControl(dst []byte, page *command.StreamPage) []byte {
	dst = append(sse.BeginText(sse.AppendName(dst, "control")), `{"streamNextOffset":"`...)
	dst = append(appendOffset(dst, t.from), '"')
	atTail := t.from == page.Tail
	if atTail && page.Closed {
		return append(dst, `,"upToDate":true,"streamClosed":true}`+sse.End...)
	}
	dst = append(dst, `,"streamCursor":"`...)
	dst = append(append(dst, t.cursor.next(time.Now())...), '"')
	if atTail {
		dst = append(dst, `,"upToDate":true`...)
	}
	return append(dst, "}"+sse.End...)
}
