package client

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"math"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
)

// An append stream is one long request that carries many appends, each as one line (append_stream.go). This file decides
// when a client opens its one stream, and which appends use it. It also converts an append to a line, and the response
// line to the result that a request of its own would have.

// Rules for the use of a stream of appends (POST /v1/append) instead of single requests.
const (
	// minAppendsForStream is how many appends must be in progress at the same time before a client opens a stream.
	minAppendsForStream = 8
	// maxStreamed is the size limit for events in a stream. Larger ones would delay the others.
	maxStreamed = 64 << 10
	// maxInFlight limits the appends in a stream without a response. Further ones become single requests. It is below the 1000
	// waiting lines at which a node stops reading a stream.
	maxInFlight = 900
	// streamIdle is how long a stream stays open without appends.
	streamIdle = 2 * time.Second
	// After a failure, a client waits before it opens a stream again. It waits long if the server does not know
	// streams, or if a proxy holds all data back. A mere delay can be due to load.
	retryStream, retryDelayed, retryUnsupported = time.Second, 5 * time.Second, time.Minute
)

// appendStreams carries the appends of a client over one stream while many of them are in progress. The stream is opened
// in the background and carries appends only after it has proved that data passes in both directions without delay.
// Until then, and after a failure, appends are single requests.
type appendStreams struct {
	s        *servers
	suitable bool // the HTTP client has no time limit for whole requests
	active   atomic.Int32
	usable   atomic.Pointer[appendStream]

	mu               sync.Mutex
	opening          bool // run is in progress: a stream is being opened, or is open
	notBefore        time.Time
	singleAppendTime time.Duration // the latency of the last single append, or of the quickest one while opening is set
}

func newAppendStreams(s *servers) *appendStreams {
	return &appendStreams{s: s, suitable: s.http.Timeout == 0, singleAppendTime: math.MaxInt64}
}

// enter counts an append as in progress until leave is called. It opens a stream if many are in progress. While there is
// no usable stream, it also times the append. A new stream is used only if it is about as fast as that.
func (l *appendStreams) enter() (leave func()) {
	n := l.active.Add(1)
	if !l.suitable || l.usable.Load() != nil {
		return func() { l.active.Add(-1) }
	}
	if n >= minAppendsForStream {
		l.open()
	}
	began := time.Now()
	return func() {
		l.active.Add(-1)
		l.mu.Lock()
		defer l.mu.Unlock()
		if took := time.Since(began); took < l.singleAppendTime || !l.opening {
			l.singleAppendTime = took
		}
	}
}

// singleLatency returns the time that an append needs as a request of its own.
func (l *appendStreams) singleLatency() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.singleAppendTime
}

// open begins to open a stream, unless another call does or the last failure is too recent.
func (l *appendStreams) open() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.opening || time.Now().Before(l.notBefore) {
		return
	}
	l.opening = true
	go l.run()
}

// run opens a stream and stays until it has ended.
func (l *appendStreams) run() {
	st := newAppendStream()
	// st.run returns when the stream has ended. It calls the last argument once the stream has proved to be usable.
	err := st.run(l.s, l.singleLatency, func() { l.usable.Store(st) })
	l.usable.CompareAndSwap(st, nil)
	st.close(err)
	pause := retryStream
	switch {
	case errors.Is(err, errIdle):
		pause = 0
	case errors.Is(err, errDelayed):
		pause = retryDelayed
	case errors.Is(err, errUnsupported), errors.Is(err, errSilent):
		pause = retryUnsupported
	}
	l.s.log.Debug("stream of appends ended", "error", err)
	l.mu.Lock()
	l.opening, l.notBefore = false, time.Now().Add(pause)
	l.mu.Unlock()
}

// attempt makes the first attempt of an append through the open stream. It returns neither a response nor a failure if the
// append must be a single request. events is the JSON array of the batch.
func (l *appendStreams) attempt(ctx context.Context, b *event.Batch, events []byte, timeout time.Duration) (*response, *failure) {
	st := l.usable.Load()
	if st == nil || ctx.Err() != nil {
		return nil, nil
	}
	// The client has moved to another server, because the stream's server has failed a call or does not lead. Retire the stream.
	if st.server != l.s.current.Load() {
		l.usable.CompareAndSwap(st, nil)
		st.finish()
		return nil, nil
	}
	fields, ok := streamLine(b, events)
	if !ok {
		return nil, nil
	}
	// send returns nil if the stream is retired, or has maxInFlight appends without a response.
	pending := st.send(fields)
	if pending == nil {
		return nil, nil
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-pending.done:
		return pending.outcome()
	case <-ctx.Done():
		return nil, &failure{err: context.Cause(ctx), ambiguous: true}
	case <-timer.C:
		return nil, &failure{err: errSilent, ambiguous: true}
	}
}

// streamLine returns the fields of an append's line, without its id. It returns false if the append must be a single
// request: a line must keep the bytes of its events, and a server must give the same response in both forms.
func streamLine(b *event.Batch, events []byte) ([]byte, bool) {
	size := 0
	for i := range b.Events {
		raw := b.Events[i].Raw
		if size += len(raw); size > maxStreamed || bytes.ContainsAny(raw, "\n\r") {
			return nil, false
		}
		if _, err := event.ParseEvent(raw); err != nil {
			return nil, false
		}
	}
	if len(b.Events) == 0 || event.CheckID("runId", string(b.Run)) != nil {
		return nil, false
	}
	p := b.Producer
	if p != nil && event.CheckID("producerId", string(p.ID)) != nil {
		return nil, false
	}
	// The stream adds the opening brace with the id. Valid ids are UTF-8, so they can be quoted.
	line := append(make([]byte, 0, len(events)+usualFieldBytes), `"runId":`...)
	line, _ = jsontext.AppendQuote(line, b.Run)
	if b.Epoch != nil {
		line = strconv.AppendUint(append(line, `,"runEpoch":`...), uint64(*b.Epoch), 10)
	}
	if b.Expect != nil {
		line = strconv.AppendUint(append(line, `,"expectedOffset":`...), uint64(*b.Expect), 10)
	}
	if p != nil {
		line, _ = jsontext.AppendQuote(append(line, `,"producerId":`...), p.ID)
		line = strconv.AppendUint(append(line, `,"producerEpoch":`...), p.Epoch, 10)
		line = strconv.AppendUint(append(line, `,"producerSeq":`...), p.Seq, 10)
	}
	line = append(append(line, `,"events":`...), events...)
	return append(line, "}\n"...), true
}

// usualFieldBytes is enough room for the other fields of most lines.
const usualFieldBytes = 192

// lineResponse is a response to a line.
type lineResponse struct {
	Appended
	Token   string          `json:"token"`
	Problem json.RawMessage `json:"problem"`
}

// outcome returns what a single request with the same response would return. A waiter is an append that was given to a stream.
// A failure is ambiguous if the append may have been carried out.
func (w *waiter) outcome() (*response, *failure) {
	if w.err != nil {
		return nil, &failure{err: w.err, ambiguous: w.sent}
	}
	var got lineResponse
	if err := json.Unmarshal(w.line, &got); err != nil {
		return nil, &failure{err: err, ambiguous: true}
	}
	if got.Problem != nil {
		return nil, problemOutcome(got.Problem)
	}
	return &response{status: http.StatusOK, token: got.Token, appended: &got.Appended}, nil
}

// problemOutcome classifies the problem in a response line as if it were the error response to a single request.
func problemOutcome(raw json.RawMessage) *failure {
	var p struct {
		Status int `json:"status"`
	}
	if err := json.Unmarshal(raw, &p); err != nil {
		return &failure{err: err, ambiguous: true}
	}
	f := classify(p.Status, decodeProblem(p.Status, nil, raw))
	if p.Status == http.StatusTooManyRequests || p.Status == http.StatusServiceUnavailable {
		f.retryAfter = time.Second // as the header Retry-After of a single request says
	}
	return f
}
