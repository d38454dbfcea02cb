package streams

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/flow"
)

// maxCatchUp is the highest number of messages in one response to a read that is not live.
const maxCatchUp = 64 << 10

// writeToTail responds with a page of messages and all that follow, up to the tail at that time. With live: false, the
// published client reads only one response and expects all messages in it.
//
// If the response cannot be completed, the connection is cut, so that it does not look complete.
func (r *reads) writeToTail(c *gin.Context, s stream, head *command.Stream, from event.Offset, page *command.StreamPage) error {
	end := min(page.Tail, from+maxCatchUp)
	if !r.setMessageHeaders(c, head, from, end, page) {
		return nil
	}
	c.Writer.WriteHeader(http.StatusOK)
	defer flow.RestoreDeadline(c)
	messages, generation := page.Messages, page.Generation
	free := func() {} // the caller frees the first page
	// Each round writes one part, and reads the next. at is the offset after the messages that were written.
	for at := from; ; {
		messages = messages[:min(len(messages), int(end-at))]
		at += event.Offset(len(messages))
		// The last two arguments say whether this part is the first and the last of the response.
		err := r.writePart(c, head, messages, at-event.Offset(len(messages)) == from, at == end)
		free()
		if err != nil {
			panic(http.ErrAbortHandler) // a reader that was only too slow must not take the part for the whole
		}
		if at == end {
			return nil
		}
		next, release, err := r.readPiece(c.Request.Context(), s, at, flow.ChunkBytes)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		// Another generation means that the stream was deleted, and that a new one has its name.
		if next.Generation != generation || len(next.Messages) == 0 {
			release()
			panic(http.ErrAbortHandler)
		}
		messages, free = next.Messages, release
	}
}

// writePart writes some of a response's messages. first and last tell whether they begin or end the response.
func (r *reads) writePart(c *gin.Context, head *command.Stream, messages []event.Record, first, last bool) error {
	buf := flow.NewChunk()
	defer flow.FreeChunk(buf)
	isJSON := head.ContentType == command.JSONContentType // all parts together are one JSON array
	if isJSON && first {
		*buf = append(*buf, '[')
	}
	for i := range messages {
		if isJSON && (i > 0 || !first) {
			*buf = append(*buf, ',')
		}
		if err := r.live.AppendEvent(c, buf, string(head.Generation), &messages[i]); err != nil {
			return err
		}
	}
	if isJSON && last {
		*buf = append(*buf, ']')
	}
	clear(messages) // a write can take long, and needs only the encoded bytes
	r.live.EventsRead.Add(float64(len(messages)))
	return r.live.Write(c, *buf)
}
