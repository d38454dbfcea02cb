package request

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/response"
)

// This file reads request bodies into pooled buffers, within limits for their size, their memory and their time. It also checks
// the size of the events that were parsed from a body ([CheckBatch]).

// Body is a request's body with a buffer for its response. The memory is reused.
type Body struct {
	In  []byte
	Out []byte
}

// SmallBodyBytes is how much memory an unused buffer can keep, and how much a body can use without a
// reservation. Most appends are much smaller than the largest.
const SmallBodyBytes = 16 << 10

// LargeBodies limits the memory of all larger bodies together, from their first bytes to the request's response.
// Without it, a few thousand slow clients would use gigabytes. The whole process has one such budget, as it
// has one pool of buffers.
var LargeBodies = flow.NewBudget(LargeBodiesBytes)

// LargeBodiesBytes is the size of that budget.
const LargeBodiesBytes = 128 << 20

// attachments limits the memory of bodies that are larger than two batches of events, and so probably have a file. They have
// their own budget, so that a few photos on slow connections do not block normal appends.
var attachments = flow.NewBudget(attachmentsBytes)

const (
	attachmentsBytes = 128 << 20
	attachmentWait   = 10 * time.Second // how long a client with an attachment waits for its turn
)

// TakeRoom reserves size bytes for a body until free is called. An attachment waits until there is room.
func TakeRoom(ctx context.Context, size int) (free func(), err error) {
	if size > 2*event.MaxBatchBytes {
		ctx, cancel := context.WithTimeoutCause(ctx, attachmentWait, response.ErrOverloaded)
		defer cancel()
		return attachments.Await(ctx, size)
	}
	free, ok := LargeBodies.Take(size)
	if !ok {
		return nil, response.ErrOverloaded
	}
	return free, nil
}

var bodies = sync.Pool{New: func() any { return &Body{In: make([]byte, 0, 4<<10), Out: make([]byte, 0, 256)} }}

// Free returns the buffers to the pool. Do not call it while anything may still read them. A command points into them, and can
// still be in use after its proposal has failed. In that case, leave the buffers to the garbage collector.
func (b *Body) Free() {
	if cap(b.In) <= SmallBodyBytes {
		b.In, b.Out = b.In[:0], b.Out[:0]
		bodies.Put(b)
	}
}

// MaxEventsBytes is the largest body of events: one event of the largest size, and a batch of others.
const MaxEventsBytes = event.MaxEventBytes + event.MaxBatchBytes

// ReadEvents reads a body of JSON that may hold events.
func ReadEvents(c *gin.Context) (*Body, error) { return readJSON(c, MaxEventsBytes) }

// CheckBatch rejects events that are too large together. One of them can have the largest size of an event. The others must fit
// into a batch. There is one exception: a host can take messages that were queued for the thread into its own run. These events
// have each message twice, so together they may be as large as the largest event.
func CheckBatch(events []event.Event) error {
	sum, largest := 0, 0
	for i := range events {
		sum += len(events[i].Raw)
		largest = max(largest, len(events[i].Raw))
	}
	if sum-largest > event.MaxBatchBytes && (sum > event.MaxEventBytes || !event.AnyTakes(events)) {
		return &event.TooLarge{What: "bytes in the batch without its largest event", Limit: event.MaxBatchBytes}
	}
	return nil
}

func readJSON(c *gin.Context, limit int64) (*Body, error) {
	b, err := ReadBodyUpTo(c, limit)
	if err != nil {
		return nil, err
	}
	if b.In, err = JSONText(b.In); err != nil {
		b.Free()
		return nil, err
	}
	return b, nil
}

// JSONText returns a JSON body without the byte-order mark that some Windows editors add. Such editors also
// write UTF-16; the error then names this encoding.
func JSONText(b []byte) ([]byte, error) {
	if bytes.HasPrefix(b, []byte("\xff\xfe")) || bytes.HasPrefix(b, []byte("\xfe\xff")) {
		return b, response.Invalid("body", "", "is encoded as UTF-16; JSON must be sent as UTF-8")
	}
	return bytes.TrimPrefix(b, []byte("\ufeff")), nil
}

// ReadBodyUpTo reads a body of at most limit bytes.
func ReadBodyUpTo(c *gin.Context, limit int64) (*Body, error) {
	if err := CheckEncoding(c.Request.Header); err != nil {
		return nil, err
	}
	b := bodies.Get().(*Body)
	if err := b.read(c, limit); err != nil {
		b.Free()
		full := errors.Is(err, response.ErrOverloaded)
		if full || errors.As(err, new(*http.MaxBytesError)) {
			discardBody(c)
		}
		if full {
			return nil, err
		}
		return nil, BodyError(err)
	}
	return b, nil
}

// heldBody is the context key of the function that returns the body's bytes to the budget.
const heldBody = "heldBody"

// ReleaseBody returns the body's bytes to the budget at the end of the request.
func ReleaseBody(c *gin.Context) {
	if free, ok := c.Get(heldBody); ok {
		free.(func())()
	}
}

// grow makes room for more of a body, up to limit. The buffer doubles each time, so a client gets memory for
// the bytes that it has sent, not for the length that it announces.
func (b *Body) grow(c *gin.Context, limit int64) error {
	size := max(2*cap(b.In), SmallBodyBytes)
	if n := c.Request.ContentLength; n >= 0 {
		limit = n
	}
	size = min(size, int(limit)+1) // one more, to see the end
	if size > SmallBodyBytes {
		ReleaseBody(c) // of the smaller buffer
		free, err := TakeRoom(c.Request.Context(), size)
		if err != nil {
			c.Set(heldBody, func() {}) // the old reservation was released above, and must not be released again
			return err
		}
		c.Set(heldBody, free)
	}
	b.In = append(make([]byte, 0, size), b.In...)
	return nil
}

// CheckEncoding rejects compressed bodies. Events keep their original bytes, and size limits count the bytes
// that are sent.
func CheckEncoding(h http.Header) error {
	for _, encoding := range h["Content-Encoding"] {
		if !strings.EqualFold(encoding, "identity") {
			return response.ErrEncoding
		}
	}
	return nil
}

func (b *Body) read(c *gin.Context, limit int64) error {
	r := c.Request
	if r.ContentLength == 0 || r.Body == nil {
		return nil
	}
	// After MaxBytesReader's error the server must close the connection. It learns of the error only through
	// its own ResponseWriter, and Gin wraps that one.
	limited := http.MaxBytesReader(flow.Unwrap(c.Writer), r.Body, limit)
	if r.ContentLength > limit {
		return &http.MaxBytesError{Limit: limit}
	}
	nextStepAt := stepBytes // the length of the body at which the client next gets more time
	for {
		if len(b.In) >= nextStepAt {
			nextStepAt += stepBytes
			if err := moveDeadlines(c); err != nil {
				return err
			}
		}
		if len(b.In) == cap(b.In) {
			if err := b.grow(c, limit); err != nil {
				return err
			}
		}
		n, err := limited.Read(b.In[len(b.In):cap(b.In)])
		b.In = b.In[:len(b.In)+n]
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = nil
			}
			return errors.Join(err, b.liftReadDeadline(c))
		}
	}
}

// A client has stepWithin for each stepBytes of a body, because an attachment can take minutes on a slow
// connection. responseWithin is the time for the response after the last step.
const (
	stepBytes      = 256 << 10
	stepWithin     = 30 * time.Second
	responseWithin = 60 * time.Second
)

func moveDeadlines(c *gin.Context) error {
	rc, now := http.NewResponseController(c.Writer), time.Now()
	return errors.Join(
		flow.IgnoreUnsupported(rc.SetReadDeadline(now.Add(stepWithin))),
		flow.IgnoreUnsupported(rc.SetWriteDeadline(now.Add(stepWithin+responseWithin))),
	)
}

// How much of a body that is too large is still read, and for how long. A client on a slow connection gets its
// response meanwhile.
const (
	discardBytes  = 64 << 20
	discardWithin = 5 * time.Second
)

// discardBody continues to read a body that was rejected for its size. If the connection closed while the client
// is still sending, the client could lose the response (RFC 9112, 9.6) and send the same body again. A client
// that sends "Expect: 100-continue" does not need this.
func discardBody(c *gin.Context) {
	if c.Request.Header["Expect"] == nil {
		_ = http.NewResponseController(c.Writer).SetReadDeadline(time.Now().Add(discardWithin)) // writers in tests have no deadlines
		_, _ = io.CopyN(io.Discard, c.Request.Body, discardBytes)
	}
}

// liftReadDeadline removes the server's read deadline after a large body, which may have used most of that time.
// Otherwise the deadline would cancel the request while its write is waiting.
func (b *Body) liftReadDeadline(c *gin.Context) error {
	// A body that is known to be small needed little time, so it saves this call.
	if c.Request.ContentLength >= 0 && len(b.In) < SmallBodyBytes {
		return nil
	}
	return flow.IgnoreUnsupported(http.NewResponseController(c.Writer).SetReadDeadline(time.Time{}))
}

// BodyError returns the API's error for a failed read of a request's body.
func BodyError(err error) error {
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return err
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return response.Invalid("body", "", "ended before its announced length")
	}
	return response.Invalid("body", "", "could not be read to its end")
}
