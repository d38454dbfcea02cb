package streams

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// This file serves GET on a stream: catch-up reads and long polls. tail.go serves server-sent events.
//
// A stream can be deleted and created again with the same name. Its generation tells the two apart. In this file, head is the
// stream's state at the beginning of the request.

// readQuery holds the parameters of a GET.
type readQuery struct {
	from   event.Offset
	start  bool // from the oldest message
	now    bool // from the current tail
	live   string
	cursor string // no position, but a number that keeps caches from repeating a response; see [cursor]
}

const (
	liveLongPoll = "long-poll"
	liveSSE      = "sse"
)

func parseQuery(r *http.Request) (readQuery, error) {
	q := request.NewQuery(r)
	s := readQuery{live: q.OneOf("live", "", liveLongPoll, liveSSE), cursor: q.Text("cursor")}
	switch at := q.Text("offset"); {
	case !q.Has("offset"):
		s.start = true
		if s.live != "" {
			q.Fail("offset", "is missing; a live read needs a start")
		}
	case at == "-1":
		s.start = true
	case at == "now":
		s.now = true
	default:
		var ok bool
		if s.from, ok = parseOffset(at); !ok {
			q.Fail("offset", "is not -1, now, or an offset that the stream returned")
		}
	}
	return s, q.Err
}

// get handles GET and HEAD.
func (api *API) get(c *gin.Context, s stream) error {
	if c.Request.Method == http.MethodHead {
		return api.head(c, s)
	}
	q, err := parseQuery(c.Request)
	if err != nil {
		return err
	}
	ctx := c.Request.Context()
	// Wait until this node has all writes that were acknowledged before the request.
	if err := api.replica.Freshen(ctx); err != nil {
		if q.live == liveSSE && response.ProblemOf(err).Code == response.CodeUnavailable {
			// An EventSource stops for good at a 503. After an empty response, it asks again.
			return (&flow.Feed{Writer: api.reads.live.Writer(c), SSE: true}).Open()
		}
		return err
	}
	head, err := s.head(ctx)
	if err != nil {
		return err
	}
	// A read extends the life of a stream with a TTL.
	if err := s.touch(ctx, &head); err != nil {
		return err
	}
	if q.now {
		q.from = head.Tail
	}
	// The change feed deletes its old messages, so its start is not offset 0.
	if t, ok := s.(trimmedStream); ok && q.start {
		if q.from, err = t.first(ctx); err != nil {
			return err
		}
	}
	if q.from > head.Tail {
		c.Writer.Header()["Stream-Next-Offset"] = []string{formatOffset(head.Tail)}
		return &event.OffsetOutOfRange{Offset: q.from, Tail: head.Tail}
	}
	switch {
	case q.live == liveSSE:
		return api.reads.tail(c, s, &head, q)
	case q.live == liveLongPoll:
		return api.reads.poll(c, s, &head, q)
	case q.now:
		return respondAtTail(c, &head)
	}
	return api.reads.catchUp(c, s, &head, q)
}

// respondAtTail responds to a read with offset=now. The response has no message, only the tail's offset.
func respondAtTail(c *gin.Context, head *command.Stream) error {
	setStreamHeaders(c, head)
	h := c.Writer.Header()
	h["Cache-Control"] = noStore
	h["Stream-Up-To-Date"] = isTrue
	c.Writer.WriteHeader(http.StatusOK)
	if head.ContentType == command.JSONContentType {
		_, _ = c.Writer.WriteString("[]")
	}
	return nil
}

// reads serves reads of all kinds of streams.
type reads struct {
	etags    etags
	live     *flow.Live
	longPoll time.Duration // how long a long poll waits for a message
	window   time.Duration // how long a connection with server-sent events lasts
}

// pageBytes is the largest size of one response, unless a single message is larger.
const pageBytes = 1 << 20

// readPiece reads at most the given number of bytes, and less if other responses use much memory. Call free when
// the data is written.
func (r *reads) readPiece(ctx context.Context, s stream, from event.Offset, most int) (page command.StreamPage, free func(), err error) {
	most, free = r.live.Piece(most)
	page, err = s.read(ctx, from, flow.ChunkRecords, most)
	if err != nil {
		free()
		return page, nil, err
	}
	return page, free, nil
}

// catchUp responds to a read that is not live.
func (r *reads) catchUp(c *gin.Context, s stream, head *command.Stream, q readQuery) error {
	page, free, err := r.readPiece(c.Request.Context(), s, q.from, pageBytes)
	if err != nil {
		return err
	}
	defer free()
	// If the first read has not reached the tail, the response continues in parts. page.Next is set only if the stream has
	// left out messages that the caller may not see. The end of such a response is not known in advance, so it has one page.
	if n := len(page.Messages); n > 0 && page.Next == 0 && q.from+event.Offset(n) < page.Tail {
		return r.writeToTail(c, s, head, q.from, &page)
	}
	return r.writeMessages(c, head, q.from, &page)
}

// writeMessages responds with a page of messages.
func (r *reads) writeMessages(c *gin.Context, head *command.Stream, from event.Offset, page *command.StreamPage) error {
	if !r.setMessageHeaders(c, head, from, page.After(from), page) {
		return nil
	}
	size := 0
	for i := range page.Messages {
		size += len(page.Messages[i].Raw)
	}
	if head.ContentType == command.JSONContentType {
		size += len("[]") + max(0, len(page.Messages)-1)
	}
	c.Writer.Header()["Content-Length"] = []string{strconv.Itoa(size)}
	defer flow.RestoreDeadline(c) // removes the deadline that the writes set, which could end the connection's next request
	c.Writer.WriteHeader(http.StatusOK)
	// The messages are the first and the last part of the response.
	_ = r.writePart(c, head, page.Messages, true, true) // the client may be gone
	return nil
}

// setMessageHeaders sets the headers of a response with the messages between two offsets. If the reader already has
// this response, it sends 304 and returns false.
func (r *reads) setMessageHeaders(c *gin.Context, head *command.Stream, from, end event.Offset, page *command.StreamPage) bool {
	atTail := end == page.Tail
	closed := atTail && page.Closed
	h := c.Writer.Header()
	h["Content-Type"] = []string{head.ContentType}
	h["Stream-Next-Offset"] = []string{formatOffset(end)}
	h["Cache-Control"] = revalidate
	if atTail {
		h["Stream-Up-To-Date"] = isTrue
	} else {
		h["Cache-Control"] = cacheable
	}
	if closed {
		h["Stream-Closed"] = isTrue
	}
	// The ETag names the generation from which the messages really come. The stream can have been replaced since head was read.
	named := *head
	named.Generation = page.Generation
	etag := r.etags.of(&named, from, end, closed)
	h["Etag"] = []string{etag}
	if held, ok := request.HeldETag(c.Request.Header, etag); ok {
		h["Etag"] = []string{held}
		c.Writer.WriteHeader(http.StatusNotModified)
		return false
	}
	return true
}

// Messages before the tail never change while the stream exists. But streams can hold private data, so only
// the reader's own cache may store them.
var (
	cacheable  = []string{"private, max-age=60, stale-while-revalidate=300"}
	revalidate = []string{"private, no-cache"}
)

// appendMessages appends messages as one body: a JSON array, or the bytes of all messages.
func appendMessages(dst []byte, contentType string, messages []event.Record) []byte {
	isJSON := contentType == command.JSONContentType
	if isJSON {
		dst = append(dst, '[')
	}
	for i := range messages {
		if isJSON && i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, messages[i].Raw...)
	}
	if isJSON {
		dst = append(dst, ']')
	}
	return dst
}

// poll responds with the messages from the offset. If there are none, it waits.
//
// A message that is appended together with a close is always visible before the close. So the response has the
// message, and never only the end.
func (r *reads) poll(c *gin.Context, s stream, head *command.Stream, q readQuery) error {
	defer flow.RestoreDeadline(c)
	cursor := newCursor(q.cursor, time.Now())
	watch := s.watch()
	defer watch.Close()
	var page command.StreamPage
	var free func()
	err := r.live.Poll(c, watch, r.longPoll, func() (found bool, err error) {
		if page, free, err = r.readPiece(c.Request.Context(), s, q.from, pageBytes); err != nil {
			return false, err
		}
		// The poll ends with messages, with the close of the stream, or if another stream has got its name. In these cases,
		// the code below frees the page's memory.
		if found = len(page.Messages) > 0 || page.Closed || page.Generation != head.Generation; !found {
			free()
			// Continue behind any messages that the stream has left out because the caller may not see them.
			q.from = page.After(q.from)
		}
		return found, nil
	})
	switch {
	case err != nil:
		return err
	case page.Generation != head.Generation:
		free()
		return event.ErrStreamNotFound // another stream has the name now
	case len(page.Messages) > 0:
		defer free()
		c.Writer.Header()["Stream-Cursor"] = []string{cursor.next(time.Now())}
		return r.writeMessages(c, head, q.from, &page)
	}
	// The page of a closed stream was kept above. After a timeout, it has been freed already.
	if page.Closed {
		free()
	}
	return respondEmpty(c, page.Tail, page.Closed, cursor)
}

// respondEmpty responds to a long poll that found no new message.
func respondEmpty(c *gin.Context, tail event.Offset, closed bool, cursor cursor) error {
	h := c.Writer.Header()
	h["Stream-Next-Offset"] = []string{formatOffset(tail)}
	h["Stream-Up-To-Date"] = isTrue
	h["Stream-Cursor"] = []string{cursor.next(time.Now())}
	h["Cache-Control"] = noStore
	if closed {
		h["Stream-Closed"] = isTrue
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}
