package flow

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/gateway/response"
)

// A live response stays open and sends new events as they arrive. It is also called a tail. This file has what all of them
// share on a node: the limits for their number and their memory ([Live]), writes with a deadline for slow readers
// ([Writer]), and the signal that the node is about to stop ([Drain]).

// Live holds what all live responses share: their limits and the signal to end.
type Live struct {
	Drain     Drain
	Heartbeat time.Duration // interval of heartbeats in an idle tail
	Pieces    *Budget       // memory of what tails read from runs and streams, until it is written

	Metrics

	tails        *Slots        // one for each tail and each long poll
	large        largeEvents   // one copy of each large event that is being sent
	dismissal    dismissal     // sends readers to other nodes while this one lags
	flushTimeout time.Duration // how long a reader may take to accept one write
	logger       *slog.Logger
}

// Config configures what live responses share. Every field is required.
type Config struct {
	MaxTails     int           // open at the same time; further ones are rejected
	Heartbeat    time.Duration // interval of heartbeats in an idle tail
	FlushTimeout time.Duration // how long a reader may take to accept one write
	Drain        Drain
	Logger       *slog.Logger
	Registry     prometheus.Registerer // receives the metrics of reads
}

// New returns what a node's live responses share.
func New(cfg Config) (*Live, error) {
	m, err := newMetrics(cfg.Registry)
	l := &Live{
		Drain: cfg.Drain, Heartbeat: cfg.Heartbeat, Pieces: NewBudget(piecesBytes), Metrics: m,
		tails: NewSlots(cfg.MaxTails), large: largeEvents{events: map[string]*largeEvent{}}, flushTimeout: cfg.FlushTimeout, logger: cfg.Logger,
	}
	l.dismissal.reset()
	return l, err
}

// piecesBytes is the memory for the pieces of all tails together. A piece is what a tail reads at once, and then writes.
const piecesBytes = 64 << 20

// Piece reserves memory for one read of a tail, and returns how many bytes the tail may read. Usually that is maxBytes. If tails
// with slow readers have used up the budget, it is a small size that needs no reservation. Call free when the data is written.
func (l *Live) Piece(maxBytes int) (bytes int, free func()) {
	if free, ok := l.Pieces.Take(maxBytes); ok {
		return maxBytes, free
	}
	return SmallChunkBytes, func() {}
}

// Client limits how many streams one client can have open. The context of a request can have one, with the key
// [ClientKey].
type Client interface {
	OpenStream() error
	CloseStream()
	// Tenant returns the only tenant that the client can use, or "". It stays the same during a request.
	Tenant() string
}

// ClientKey is the key of a [Client] in a context.
type ClientKey struct{}

// Enter counts a waiting reader, or returns an error if there are too many. Leave ends the count.
func (l *Live) Enter(ctx context.Context) error {
	if client, ok := ctx.Value(ClientKey{}).(Client); ok {
		if err := client.OpenStream(); err != nil {
			return err
		}
	}
	if err := l.tails.Take(ctx); err != nil {
		leaveClient(ctx)
		return err
	}
	l.openTails.Inc()
	return nil
}

// Leave ends what Enter began.
func (l *Live) Leave(ctx context.Context) {
	l.openTails.Dec()
	l.tails.Free(ctx)
	leaveClient(ctx)
}

func leaveClient(ctx context.Context) {
	if client, ok := ctx.Value(ClientKey{}).(Client); ok {
		client.CloseStream()
	}
}

// Admit is like Enter, for a tail. It also removes the server's time limits from the response. Call end when the
// tail ends.
func (l *Live) Admit(c *gin.Context) (end func(), err error) {
	ctx := c.Request.Context()
	if err := l.Enter(ctx); err != nil {
		return nil, err
	}
	if err := LiftDeadlines(c); err != nil {
		l.Leave(ctx)
		return nil, err
	}
	return func() {
		RestoreDeadline(c)
		l.Leave(ctx)
	}, nil
}

// Ended records why a tail ended after its response had begun. It counts readers that were too slow, and logs
// internal errors with attrs.
func (l *Live) Ended(ctx context.Context, err error, what string, attrs ...any) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		l.slowTails.Inc()
	}
	if err != nil && response.ProblemOf(err).Code == response.CodeInternal && ctx.Err() == nil && !errors.Is(err, errReader) {
		l.logger.Error(what+" ended", append(attrs, "error", err)...)
	}
}

// Write writes b to a request's reader. The time limit for one write applies to each part of b.
func (l *Live) Write(c *gin.Context, b []byte) error {
	return response.Write(c.Writer, http.NewResponseController(Unwrap(c.Writer)), b, l.flushTimeout)
}

// Deadline returns the time limit for a write that begins now.
func (l *Live) Deadline() time.Time { return time.Now().Add(l.flushTimeout) }

// Writer returns a writer to a request's reader.
func (l *Live) Writer(c *gin.Context) Writer {
	// This flushes without Gin, because Gin's Flush hides the error that the reader is gone.
	return Writer{Live: l, C: c, rc: http.NewResponseController(Unwrap(c.Writer))}
}

// Writer sends bytes to one reader at once, with the time limit for slow readers.
type Writer struct {
	// Filter changes whole events before they are sent, and leaves its argument as it is. It can be nil.
	Filter func([]byte) []byte

	Live     *Live
	C        *gin.Context
	rc       *http.ResponseController
	deadline time.Time // the write deadline that was set for the last small write
}

// errReader marks errors of writing to the reader.
var errReader = errors.New("the reader is gone or too slow")

// Send sends b. If b is empty, it sends only the headers.
func (w *Writer) Send(b []byte) error {
	if w.Filter != nil {
		b = w.Filter(b)
	}
	return w.send(b)
}

func (w *Writer) send(b []byte) error {
	switch {
	// There is no data, so only the headers are sent.
	case len(b) == 0:
		w.setDeadline()
		w.C.Writer.WriteHeaderNow()
	// A small write can reuse the last deadline.
	case len(b) <= smallWrite:
		w.setDeadline()
		if _, err := w.C.Writer.Write(b); err != nil {
			return errors.Join(errReader, err)
		}
	// A large write sets a deadline for each of its parts. So the cached deadline is wrong afterwards.
	default:
		if err := response.Write(w.C.Writer, w.rc, b, w.Live.flushTimeout); err != nil {
			return errors.Join(errReader, err)
		}
		w.deadline = time.Time{}
	}
	if err := IgnoreUnsupported(w.rc.Flush()); err != nil {
		return errors.Join(errReader, err)
	}
	return nil
}

// smallWrite is the size up to which a write is nearly always one packet or a few.
const smallWrite = 16 << 10

// setDeadline sets the write deadline before a small write. Setting a deadline costs as much as preparing the write. So the
// next writes reuse it, and have up to a sixteenth less time.
func (w *Writer) setDeadline() {
	now := time.Now()
	if within := w.Live.flushTimeout; w.deadline.Sub(now) < within-within/16 {
		w.deadline = now.Add(within)
		_ = w.rc.SetWriteDeadline(w.deadline) // writers in tests have no deadlines
	}
}

// Drain is closed when the node is about to stop. Then all waiting requests and live responses end.
type Drain <-chan struct{}

// Begun reports whether Drain is closed.
func (d Drain) Begun() bool { return closed(d) }

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Context returns a context that also ends when the drain begins. stop must be called.
func (d Drain) Context(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(parent)
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-d:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		cancel()
		<-done
	}
}
