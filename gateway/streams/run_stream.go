package streams

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/raftlog"
)

// RunStreams reads runs for the Durable Streams protocol. fsm.Machine implements it.
type RunStreams interface {
	// RunMessages is like the Records of the native API, but returns the messages as they were sent. An event that came in the
	// wrapper of TanStack AI's adapter keeps that wrapper.
	RunMessages(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
}

// runStream is the stream runs/<id>. It is the run with that id, which the native API serves too. So a client of Durable
// Streams can create, write, read and delete a run. The protocol knows no leases, so they use extra headers such as
// Run-Epoch and Run-Holder.
//
// It implements [stream]. The uint64 that create, append and delete return is the log index at which the write was applied.
type runStream struct {
	*runStreams
	id  event.RunID
	out http.Header // headers of the response for which the protocol has no field
	// records says that the request came through the path of TanStack AI's adapter. That adapter reads only events in its
	// own wrapper, which it calls records. They are not step records.
	records bool
	// generation tells this run from others that had its id. head sets it, and read puts it into each page. It holds for the
	// whole request, because a read ends when its run is deleted. It is a pointer, because runStream is passed by value.
	generation *command.Generation
}

// runStreams gives access to all runs as streams.
type runStreams struct {
	messages RunStreams
	runs     runStates
	log      replica.Log
	replica  *replica.State
	minLease time.Duration
	sizes    prometheus.Observer // events per append
}

// onRun calls a handler of the protocol for a run, and adds what is special for runs.
func (s runStream) onRun(c *gin.Context, h func(*gin.Context, stream) error) error {
	s.out = c.Writer.Header()
	s.records = strings.HasPrefix(c.Request.URL.Path, tanstackPrefix)
	err := request.CheckID("path", "runId", string(s.id))
	if err == nil {
		err = h(c, s)
	}
	if c.Request.Method != http.MethodGet && c.Request.Method != http.MethodHead {
		err = s.fencedFirst(c.Request, err)
	}
	return s.protocolError(err)
}

// fencedFirst returns Fenced instead of any other error if the request's Run-Epoch is below the run's epoch. A
// writer with an old epoch must learn this first.
func (s runStream) fencedFirst(r *http.Request, cause error) error {
	if access.Hidden(cause) {
		return cause // the caller may not know whether the run exists
	}
	epoch, err := request.NumberHeader(r.Header, "Run-Epoch")
	// Keep the error if the request has no valid epoch, has succeeded, or is fenced already, or if this node cannot catch up.
	if epoch == nil || err != nil || cause == nil || errors.Is(cause, event.ErrFenced) || s.replica.Freshen(r.Context()) != nil {
		return cause
	}
	if run, err := s.runs.RunHead(r.Context(), s.id); err == nil && event.Epoch(*epoch) < run.Epoch {
		return &event.Fenced{Epoch: event.Epoch(*epoch), CurrentEpoch: run.Epoch}
	}
	return cause
}

// protocolError returns the error that clients of the protocol understand. If another writer has the run, the native API
// responds with 409 or 428. A producer of the protocol stops only at 403, and reads the epoch from Producer-Epoch.
func (s runStream) protocolError(err error) error {
	var fenced *event.Fenced
	var required *event.EpochRequired
	switch {
	case errors.Is(err, raftlog.ErrOutcomeUnknown): // a retry was refused, and the first attempt may have succeeded
		return err
	case errors.As(err, &fenced):
		s.out["Producer-Epoch"] = []string{fmt.Sprint(fenced.CurrentEpoch)}
	case errors.As(err, &required):
		s.out["Producer-Epoch"] = []string{fmt.Sprint(required.CurrentEpoch)}
	case errors.Is(err, event.ErrLeaseHeld): // also gets 403, but has no epoch to report
	default:
		return err
	}
	return response.Forbid(err) // the status at which this protocol's producers stop
}

// writer holds the headers that identify the writer.
type writer struct {
	epoch      *event.Epoch
	holder     event.HolderID
	leaseMs    int64
	takeoverMs *int64
}

func (s runStream) writer(h http.Header) (w writer, err error) {
	epoch, err := request.NumberHeader(h, "Run-Epoch")
	if err != nil {
		return w, err
	}
	w.epoch = (*event.Epoch)(epoch)
	holder, named, err := request.Header(h, "Run-Holder")
	if err == nil && named {
		err = request.CheckID("header", "Run-Holder", holder)
	}
	if err != nil {
		return w, err
	}
	w.holder = event.HolderID(holder)
	lease, err := msHeader(h, "Run-Lease-Ms", s.minLease.Milliseconds(), request.MaxLeaseMs)
	switch {
	case err != nil:
		return w, err
	case lease != nil && !named:
		return w, response.Invalid("header", "Run-Lease-Ms", "needs a Run-Holder")
	case lease != nil:
		w.leaseMs = *lease
	}
	w.takeoverMs, err = msHeader(h, "Run-Takeover-Ms", 0, request.MaxTakeoverMs)
	return w, err
}

func msHeader(h http.Header, name string, least, most int64) (*int64, error) {
	n, err := request.NumberHeader(h, name)
	if n == nil || err != nil {
		return nil, err
	}
	if ms := int64(*n); ms >= least && ms <= most {
		return &ms, nil
	}
	return nil, response.Invalid("header", name, fmt.Sprintf("must be from %d to %d", least, most))
}

// runMessages reads the body of a write. Runs accept only JSON.
func runMessages(contentType string, body []byte) (m command.RunMessages, err error) {
	if contentType != command.JSONContentType && (contentType != "" || len(body) > 0) {
		return m, &event.ContentTypeConflict{ContentType: command.JSONContentType}
	}
	messages, err := splitBody(command.JSONContentType, body)
	if err != nil || len(messages) == 0 {
		return m, err
	}
	if len(messages) > event.MaxBatchEvents {
		return m, &event.TooLarge{What: "events in the batch", Limit: event.MaxBatchEvents}
	}
	// Seqs has the numbers in the wrappers of TanStack AI's adapter, and is nil for bare events.
	if m.Events, m.Seqs, err = event.ParseMessages(messages); err != nil {
		return m, err
	}
	return m, request.CheckNewEvents(m.Events, 0)
}

// propose submits a command, and puts the run's epoch into the response's header Run-Epoch.
func (s runStream) propose(ctx context.Context, c command.Command) (command.Result, error) {
	r, err := s.log.Submit(ctx, c)
	if r.Run != nil && r.Run.Epoch > 0 {
		s.out["Run-Epoch"] = []string{fmt.Sprint(r.Run.Epoch)}
	}
	return r, err
}

func (s runStream) create(ctx context.Context, r *createRequest) (command.Stream, bool, uint64, error) {
	w, err := s.writer(r.header)
	switch {
	case err != nil:
		return command.Stream{}, false, 0, err
	case r.ttlSeconds != nil || r.expiresAt != nil:
		return command.Stream{}, false, 0, response.Invalid("header", "Stream-TTL", "and Stream-Expires-At are not for runs: a run ends with its terminal event")
	case r.fork != nil:
		return command.Stream{}, false, 0, response.Invalid("header", "Stream-Forked-From", "makes a plain stream, whose name must not begin with runs/")
	}
	thread, named, err := request.Header(r.header, "Run-Thread")
	if err == nil && named {
		err = request.CheckID("header", "Run-Thread", thread)
	}
	if err != nil {
		return command.Stream{}, false, 0, err
	}
	c := &command.OpenRunStream{Run: s.id, Thread: event.ThreadID(thread), Epoch: w.epoch, Holder: w.holder, LeaseMs: w.leaseMs, TakeoverMs: w.takeoverMs, Closed: r.closed, Records: s.records}
	if c.Holder != "" && c.LeaseMs == 0 {
		c.LeaseMs = request.DefaultLeaseMs
	}
	if c.Messages, err = runMessages(r.contentType, r.body); err != nil {
		return command.Stream{}, false, 0, err
	}
	_, _ = rand.Read(c.Key[:]) // a new idempotency key: if the log repeats the command, it gets the first result again
	res, err := s.propose(ctx, c)
	if err != nil {
		return command.Stream{}, false, res.Index, err
	}
	return s.view(res.Run), res.Created, res.Index, nil
}

func (s runStream) append(ctx context.Context, r *appendRequest) (command.StreamResult, uint64, error) {
	w, err := s.writer(r.header)
	if err != nil {
		return command.StreamResult{}, 0, err
	}
	c := &command.AppendRunStream{
		Run: s.id, Epoch: w.epoch, Holder: w.holder, LeaseMs: w.leaseMs, Close: r.close, Seq: r.seq, Producer: r.producer,
	}
	if c.Messages, err = runMessages(r.contentType, r.body); err != nil {
		return command.StreamResult{}, 0, err
	}
	if len(r.body) > 0 && len(c.Messages.Events) == 0 {
		return command.StreamResult{}, 0, response.Invalid("body", "", "is an empty array; an append holds at least one message")
	}
	s.sizes.Observe(float64(len(c.Messages.Events)))
	res, err := s.propose(ctx, c)
	if err != nil {
		return command.StreamResult{}, res.Index, err
	}
	result := *res.Stream
	result.Stream = s.view(res.Run)
	// A writer that has asked to close the stream is told that it is closed, even if the run stays open for another writer.
	result.Stream.Closed = result.Stream.Closed || r.close
	return result, res.Index, nil
}

func (s runStream) delete(ctx context.Context, h http.Header) (uint64, error) {
	// The command for a deletion has no epoch. So a writer with an old Run-Epoch is rejected here, before the command.
	if epoch, err := request.NumberHeader(h, "Run-Epoch"); err != nil {
		return 0, err
	} else if epoch != nil {
		if err := s.replica.Freshen(ctx); err != nil {
			return 0, err
		}
		if run, err := s.runs.RunHead(ctx, s.id); err == nil && event.Epoch(*epoch) < run.Epoch {
			return 0, &event.Fenced{Epoch: event.Epoch(*epoch), CurrentEpoch: run.Epoch}
		}
	}
	res, err := s.propose(ctx, command.DeleteRun{Run: s.id})
	return res.Index, err
}

// view returns the run as a stream. The stream is closed when the run has ended, no matter what its writers
// closed.
func (s runStream) view(run *event.Run) command.Stream {
	return command.Stream{
		Name: event.StreamName(runPrefix + string(s.id)), Generation: generationOf(run), ContentType: command.JSONContentType,
		Tail: run.Tail, Closed: run.Ended,
	}
}

// generationOf contains the run's start, because another run can get its id after a restore or when the id is forgotten.
func generationOf(run *event.Run) command.Generation {
	return command.Generation("run:" + url.PathEscape(string(run.RunID)) + ":" + strconv.FormatInt(int64(run.StartedAt), 36))
}

func (s runStream) head(ctx context.Context) (command.Stream, error) {
	run, err := s.runs.RunHead(ctx, s.id)
	if err != nil {
		return command.Stream{}, err
	}
	if run.Epoch > 0 {
		s.out["Run-Epoch"] = []string{fmt.Sprint(run.Epoch)}
	}
	v := s.view(&run)
	*s.generation = v.Generation
	return v, nil
}

func (s runStream) read(ctx context.Context, from event.Offset, maxMessages, maxBytes int) (command.StreamPage, error) {
	p, err := s.messages.RunMessages(ctx, s.id, from, maxMessages, maxBytes)
	return command.StreamPage{Messages: p.Records, Tail: p.Tail, Closed: p.Ended, Generation: *s.generation}, err
}

// touch need not record a read, because a run has no TTL that a read could extend.
func (s runStream) touch(context.Context, *command.Stream) error { return nil }

func (s runStream) watch() flow.Watch { return s.runs.Watch(s.id) }
