package appends

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/internal/createhint"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/raftlog"
)

// This file serves append streams. The body of such a request is NDJSON, and each line is one append. A line that does not fit
// into the reader's small buffer is "long": it has its own buffer, which counts against the node's memory budget.

// Limits of streams.
const (
	// maxOpen is how many streams can be open at the same time on a node.
	maxOpen = 1000
	// A stream is not read further while this many lines, or bytes of lines, still wait for their responses.
	maxWaitingLines = 1000
	maxWaitingBytes = 256 << 10
	// One long line can fill maxWaitingBytes, so that the next one would not be read before its response. To read ahead, a long
	// line counts with only 1/readAheadFactor of its size, as long as all streams together have less than readAheadBytes of such
	// lines. That is well below the limits at which the node rejects bodies and proposals.
	readAheadFactor = 16
	readAheadBytes  = 16 << 20
	// maxUnreadBytes is how many bytes of responses can wait for the client. Then the stream is not read further.
	maxUnreadBytes = 64 << 10
	// maxWholeBytes is the size up to which a request with a Content-Length is read before the response begins. Its
	// connection can then carry further requests.
	maxWholeBytes = 256 << 10
	// closeGrace is how long a client has to end its request after the node has ended the response. If the node closed the
	// connection at once, the client could lose the last responses (RFC 9112, section 9.6).
	closeGrace = 2 * time.Second
)

// stream is one POST /v1/append request, with appends to many runs. A line gets its response when its append is durable or
// rejected. Lines of the same run are carried out in their order, and the others do not wait for them.
//
// The handler's goroutine reads and parses lines (read, submit), and puts them into groups (arrange). Each group has a
// goroutine that proposes it and writes its responses (respond). A run has lines in at most one group at a time, which keeps
// their order. One more goroutine sends heartbeats (watch).
type stream struct {
	api     *API
	c       *gin.Context
	ctx     context.Context
	cancel  context.CancelFunc // ends the waiting for responses that nobody will read
	w       flow.Writer
	body    io.Reader
	whole   bool           // the body was small, and has been read into memory before the response began
	sending sync.WaitGroup // the goroutines that propose groups

	mu           sync.Mutex
	room         sync.Cond // signalled when the limits may allow to read further
	lines, bytes int       // the number and the size (see line.weight) of the lines without a response
	queues       map[event.RunID]*runQueue
	out, spare   []byte // responses that were not written yet; memory for the next ones
	writing      bool   // a goroutine is writing responses
	broken       bool   // the client is gone or does not read
}

// runQueue keeps the order of one run's lines: those in group are being proposed, and the others wait for them.
type runQueue struct {
	group   *group
	left    int // appends without a response
	waiting []*line
}

// group is a number of lines that are proposed together.
type group struct {
	lines []*line
	bytes int
}

// Limits of a group. It always fits into one entry of the log, unless it is a single line.
const (
	maxGroupLines = 1000
	maxGroupBytes = 256 << 10
)

// postStream is POST /v1/append.
func (api *API) postStream(c *gin.Context) error {
	if err := request.CheckEncoding(c.Request.Header); err != nil {
		return err
	}
	for _, name := range []string{"Run-Epoch", "Expected-Offset", "Producer-Id", "Producer-Epoch", "Producer-Seq"} {
		if c.Request.Header[name] != nil { // ignoring it would remove a protection that the client counts on
			return response.Invalid("header", name, "is for single appends; here it is a field of each line")
		}
	}
	if c.Request.Header["Idempotency-Key"] != nil {
		return response.Invalid("header", "Idempotency-Key", "is for single appends; here each line needs producerId, producerEpoch and producerSeq")
	}
	if api.Live.Drain.Begun() {
		return response.ErrUnavailable
	}
	// The stream counts against maxOpen until the handler returns.
	if err := api.open.Take(c.Request.Context()); err != nil {
		return err
	}
	defer api.open.Free(c.Request.Context())
	body := io.Reader(c.Request.Body)
	whole := c.Request.ContentLength >= 0 && c.Request.ContentLength <= maxWholeBytes
	if whole {
		b, err := request.ReadBodyUpTo(c, maxWholeBytes)
		if err != nil {
			return err
		}
		defer b.Free()
		defer flow.RestoreDeadline(c)
		body = bytes.NewReader(b.In)
	}
	if err := flow.LiftDeadlines(c); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(c.Request.Context())
	defer cancel()
	s := &stream{api: api, c: c, ctx: ctx, cancel: cancel, w: api.Live.Writer(c), body: body, whole: whole, queues: map[event.RunID]*runQueue{}}
	s.room.L = &s.mu
	if err := s.begin(); err != nil {
		return nil //nolint:nilerr // the client is gone
	}
	done := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { s.watch(done) })
	err := s.read()
	s.sending.Wait()
	close(done)
	watching.Wait()
	// The body has not ended and the client is still there, so it is the node that ends the stream.
	if !errors.Is(err, io.EOF) && !s.broken {
		s.dismiss()
	}
	return nil
}

// begin sends the header at once, so that the client knows that it can send lines.
func (s *stream) begin() error {
	rc := http.NewResponseController(flow.Unwrap(s.c.Writer))
	if err := flow.IgnoreUnsupported(rc.EnableFullDuplex()); err != nil {
		return err
	}
	// A client that has sent "Expect: 100-continue" waits for this status before it sends its body.
	if s.c.Request.Header["Expect"] != nil && !s.whole {
		flow.Unwrap(s.c.Writer).WriteHeader(http.StatusContinue)
	}
	h := s.c.Writer.Header()
	h["Content-Type"] = response.ContentTypeNDJSON
	if s.c.Request.ProtoMajor == 1 && !s.whole {
		// If the node ends the response first, net/http would take the rest of this request for the next one.
		h["Connection"] = []string{"close"}
	}
	s.api.State.NameLeader(s.c)
	response.NoCache(h)
	flow.Unbuffered(h)
	s.c.Writer.WriteHeader(http.StatusOK)
	return s.w.Send(nil)
}

// watch sends heartbeats. It stops the reading when the node is about to stop, and when the request's credential ends.
func (s *stream) watch(done <-chan struct{}) {
	beat := time.NewTicker(s.api.Live.Heartbeat)
	defer beat.Stop()
	drain, ended := s.api.Live.Drain, s.ctx.Done()
	for {
		select {
		case <-beat.C:
			s.writeText("\n")
		case <-drain:
			s.interruptRead()
			drain = nil
		case <-ended:
			s.interruptRead()
			ended = nil
		case <-done:
			return
		}
	}
}

// interruptRead ends a Read of the body that is waiting.
func (s *stream) interruptRead() {
	if s.whole {
		return // no Read waits, and the deadline would break the connection
	}
	_ = http.NewResponseController(flow.Unwrap(s.c.Writer)).SetReadDeadline(time.Now()) // writers in tests have no deadlines
}

// endReason returns why the node ends the stream, or nil if it does not.
func (s *stream) endReason() error {
	if s.api.Live.Drain.Begun() {
		return response.ErrUnavailable
	}
	return access.Ended(s.ctx)
}

// read takes lines until the body ends (io.EOF), the client is gone or the node ends the stream.
func (s *stream) read() error {
	r := &lineReader{ctx: s.ctx, body: s.body}
	defer r.release()
	var lines []rawLine
	for number := 1; ; number += len(lines) {
		if err := s.awaitRoom(); err != nil {
			return err
		}
		var err error
		lines, err = r.read(lines[:0])
		s.submit(lines, number)
		if err != nil {
			if !errors.Is(err, io.EOF) && s.endReason() == nil {
				s.abandon()
			}
			return err
		}
	}
}

// abandon ends the stream because the client is gone, or does not read its responses.
func (s *stream) abandon() {
	s.mu.Lock()
	s.broken = true
	s.mu.Unlock()
	s.cancel()
	s.interruptRead()
}

// awaitRoom waits until the limits allow to read further. It returns an error if the stream is over.
func (s *stream) awaitRoom() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.broken && (s.lines >= maxWaitingLines || s.bytes >= maxWaitingBytes || len(s.out) >= maxUnreadBytes) {
		s.room.Wait()
	}
	if s.broken {
		return response.ErrUnavailable
	}
	return s.endReason()
}

// weight returns how much of maxWaitingBytes a line takes. A long line that has got room in the node's budget for reading
// ahead counts only with a fraction of its size.
func (l *line) weight() int {
	if l.freeAhead != nil {
		return l.size / readAheadFactor
	}
	return l.size
}

// submit proposes lines, or rejects them if they are not valid. number is that of the first line.
func (s *stream) submit(texts []rawLine, number int) {
	lines := make([]*line, 0, len(texts))
	for i, t := range texts {
		if len(t.bytes) == 0 && t.err == nil {
			if t.free != nil {
				t.free()
			}
			s.writeText("\n") // an empty line is a ping, and gets an empty line back
			continue
		}
		// The first line can begin with a byte-order mark.
		if number+i == 1 && t.err == nil {
			t.bytes, t.err = request.JSONText(t.bytes)
		}
		l, err := s.api.parse(t, number+i)
		l.free = t.free
		if t.err != nil {
			err = t.err
		}
		if err == nil {
			ctx := s.c.Request.Context()
			// Append writes nothing. It checks the caller's grants, and sets the epoch that a grant prescribes.
			err = access.Of(ctx).Append(ctx, &l.Batch)
		}
		if err != nil {
			s.reject(l, err)
			continue
		}
		// s.propose (propose_with_approval_check.go) first compares such a line with its thread, to check an approval.
		l.needsReview = s.api.NeedsReview != nil && s.api.NeedsReview(s.ctx, &l.Append)
		// Only a long line has l.free, which releases its buffer. If the budget for reading ahead is used up, l.freeAhead stays
		// nil, and the line counts with its full size.
		if l.free != nil && l.size <= event.MaxBatchBytes {
			l.freeAhead, _ = s.api.readAhead.Take(l.size)
		}
		lines = append(lines, l)
	}
	s.mu.Lock()
	for _, l := range lines {
		s.lines++
		s.bytes += l.weight()
	}
	groups := s.arrange(lines)
	s.mu.Unlock()
	s.send(groups)
}

// arrange divides lines into groups to propose now. A line of a run that is in an earlier group waits for its turn. The
// caller holds the lock.
func (s *stream) arrange(lines []*line) (groups []*group) {
	var g *group
	for _, l := range lines {
		if g == nil || len(g.lines) >= maxGroupLines || g.bytes+l.size > maxGroupBytes {
			g = &group{}
		}
		queue := s.queues[l.Run]
		if queue == nil {
			queue = &runQueue{group: g}
			s.queues[l.Run] = queue
		}
		if queue.group != g {
			queue.waiting = append(queue.waiting, l)
			continue
		}
		if len(g.lines) == 0 {
			groups = append(groups, g)
		}
		g.lines = append(g.lines, l)
		g.bytes += l.size
		queue.left++
	}
	return groups
}

// send proposes groups. It does not wait for their responses.
func (s *stream) send(groups []*group) {
	for _, g := range groups {
		s.sending.Go(func() { s.propose(g) })
	}
}

// respond writes the responses to lines of a group, and proposes the lines that waited for them.
func (s *stream) respond(lines []*line, results []raftlog.AppendResult) {
	var next []*line
	s.mu.Lock()
	for i := range results {
		a, l := &results[i], lines[results[i].At]
		if a.Err == nil {
			s.api.Log.State.Wrote(&l.Append, a.Result.Index) // later reads through this node wait for this write
			if a.Result.Refusal != nil {
				a.Err = a.Result.Refusal
			}
		}
		if a.Err == nil {
			s.out = l.appendResult(s.out, &a.Result, s.api.Leases.RenewedBy(&l.Batch, &a.Result.Appended))
		} else {
			s.out = s.problem(s.out, l, a.Err)
		}
		next = s.finish(l, next)
	}
	groups := s.arrange(next)
	s.mu.Unlock()
	s.send(groups)
	s.flush()
}

// finish releases a line that has its response. If no other line of its run is being proposed, finish adds the run's
// waiting lines to next.
func (s *stream) finish(l *line, next []*line) []*line {
	s.lines--
	s.bytes -= l.weight()
	if l.freeAhead != nil {
		l.freeAhead()
	}
	if l.free != nil {
		l.free()
	}
	queue := s.queues[l.Run]
	if queue.left--; queue.left == 0 {
		delete(s.queues, l.Run)
		next = append(next, queue.waiting...)
	}
	return next
}

// reject responds to a line that is not proposed.
func (s *stream) reject(l *line, err error) {
	if l.free != nil {
		l.free()
	}
	s.mu.Lock()
	s.out = s.problem(s.out, l, err)
	s.mu.Unlock()
	s.flush()
}

// problem appends to dst the response to a line that failed. It also counts the problem, and logs an internal error.
func (s *stream) problem(dst []byte, l *line, err error) []byte {
	p := response.ProblemOf(createhint.HowToCreate(err, createhint.CreateRun))
	if p.Code == response.CodeInternal && s.ctx.Err() == nil {
		s.api.Logger.Error("append of a stream failed", "error", err)
	}
	s.api.Problems.WithLabelValues(p.Code).Inc()
	return l.appendProblem(dst, &p)
}

// writeText writes text that belongs to no line.
func (s *stream) writeText(text string) {
	s.mu.Lock()
	s.out = append(s.out, text...)
	s.mu.Unlock()
	s.flush()
}

// flush writes all responses, unless another goroutine is writing. Then that one also writes these.
func (s *stream) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writing {
		return
	}
	s.writing = true
	for len(s.out) > 0 && !s.broken {
		b := s.out
		s.out = s.spare[:0]
		s.mu.Unlock()
		err := s.w.Send(b)
		s.mu.Lock()
		s.spare = b
		if err != nil {
			s.broken = true
			s.cancel()
			s.interruptRead()
		}
	}
	if s.broken {
		s.out = nil
	}
	s.writing = false
	s.room.Signal()
}

// dismiss tells the client why the node ends the stream, and waits until the client has read it. Lines without a response
// were not carried out.
func (s *stream) dismiss() {
	p, within := response.NewProblem(response.CodeUnavailable, "this node is shutting down; lines without a response were not carried out, so send them to another node", nil), closeGrace
	// If it is the request's credential that has ended, report that instead, and give the client less time.
	if ended := access.Ended(s.ctx); ended != nil {
		p, within = response.ProblemOf(ended), closeGrace/4
	}
	s.writeText(string(p.AppendJSON([]byte(`{"problem":`))) + "}\n")
	rc := http.NewResponseController(flow.Unwrap(s.c.Writer))
	if !s.whole && rc.SetReadDeadline(time.Now().Add(within)) == nil {
		_, _ = io.Copy(io.Discard, s.c.Request.Body)
	}
}
