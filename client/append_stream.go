package client

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strconv"
	"sync"
	"time"
)

// An append stream is one long request that carries many appends. Each append is a line of NDJSON with an id, and the
// server responds with a line that has the same id. An empty line is a ping. append_stream_policy.go decides when the
// client uses a stream.

// Reasons why a stream ended.
var (
	errIdle        = errors.New("the stream was idle")
	errUnsupported = errors.New("the server does not take streams of appends")
	errDelayed     = errors.New("the stream is slower than single requests")
	errEnded       = errors.New("the stream ended")
)

// appendStream is one open POST /v1/append. It is also the body of its request.
type appendStream struct {
	server uint32 // the server's index in servers.all; set before the stream is ready

	mu           sync.Mutex
	filled       sync.Cond // signalled when out has data or the stream is over
	out          []byte    // what was not sent yet
	sentBytes    int64     // how many bytes were sent
	last         uint64    // the number of the last line, which is also its id
	waiting      map[uint64]*waiter
	lastUsed     time.Time // when the last append began or ended
	lastReceived time.Time // when the server last sent something
	lastProgress time.Time // when the last append got its response, or the first one began to wait
	finished     bool      // no more lines are accepted
	failed       error     // why the rest is not sent
}

// waiter is an append that waits for its response. The other fields are set before done is closed.
type waiter struct {
	from int64 // the byte position at which its line begins in the request's body
	done chan struct{}
	line []byte // the response
	err  error  // there will be no response
	sent bool   // the server may have got the line
}

func newAppendStream() *appendStream {
	st := &appendStream{waiting: map[uint64]*waiter{}}
	st.filled.L = &st.mu
	return st
}

// send queues the line of an append. fields is that line without the opening brace and the id, which send adds. It
// returns nil if the stream takes no more lines now.
func (st *appendStream) send(fields []byte) *waiter {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.finished || len(st.waiting) >= maxInFlight {
		return nil
	}
	w := &waiter{from: st.sentBytes + int64(len(st.out)), done: make(chan struct{})}
	st.last++
	if st.lastUsed = time.Now(); len(st.waiting) == 0 {
		// No response was due until now. So the time before this append must not count as silence of the server.
		st.lastReceived, st.lastProgress = st.lastUsed, st.lastUsed
	}
	st.waiting[st.last] = w
	st.out = strconv.AppendUint(append(st.out, `{"id":`...), st.last, 10)
	st.out = append(append(st.out, ','), fields...)
	st.filled.Signal()
	return w
}

// Read implements io.Reader for the request's body. It waits until there is something to send.
func (st *appendStream) Read(p []byte) (int, error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	for len(st.out) == 0 && !st.finished {
		st.filled.Wait()
		// One read of responses wakes many writers. Those that can run add their lines first, and so share this write.
		st.mu.Unlock()
		runtime.Gosched()
		st.mu.Lock()
	}
	switch {
	case st.failed != nil:
		return 0, st.failed
	case len(st.out) == 0:
		return 0, io.EOF
	}
	n := copy(p, st.out)
	st.out = st.out[:copy(st.out, st.out[n:])]
	st.sentBytes += int64(n)
	return n, nil
}

// Close implements io.Closer. net/http calls it when it needs no more of the body.
func (st *appendStream) Close() error {
	st.finish()
	return nil
}

// finish ends the request's body after what is queued.
func (st *appendStream) finish() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.finished = true
	st.filled.Broadcast()
}

// close fails all appends that have no response yet. Such an append has an unknown outcome (waiter.sent) if a part of
// its line has left the client. If the server has ended the stream with a problem, it has carried out none of them.
func (st *appendStream) close(err error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.failed != nil {
		return
	}
	st.finished, st.failed = true, err
	st.filled.Broadcast()
	for id, w := range st.waiting {
		w.err, w.sent = err, w.from < st.sentBytes && !errors.As(err, new(closedByServer))
		close(w.done)
		delete(st.waiting, id)
	}
}

// closedByServer is the problem with which a server ends a stream. It has responded to all lines that it carried out.
type closedByServer struct{ error }

// run opens the stream, calls ready when data passes in both directions without delay, and reads responses until the stream ends.
// singleLatency returns how long an append takes as a request of its own. run always returns an error.
func (st *appendStream) run(s *servers, singleLatency func() time.Duration, ready func()) error {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	// When ctx ends, close the stream, which ends a Read that waits for lines. Otherwise Do could not return, because
	// net/http waits for a Read of the body before it reports an error.
	stopClosing := context.AfterFunc(ctx, func() { st.close(silentOr(ctx, ctx.Err())) })
	defer stopClosing()
	st.server = s.current.Load()
	req, err := s.request(ctx, st.server, &call{
		method: http.MethodPost, path: "/v1/append", header: http.Header{"Content-Type": {"application/x-ndjson"}, "Accept": {"application/x-ndjson"}},
	})
	if err != nil {
		return err
	}
	req.Body, req.ContentLength = st, -1
	st.ping()
	// The watchdog limits the opening of the stream, including the probe, to Config.AttemptTimeout. If it has fired, silentOr
	// replaces an error with errSilent.
	watchdog := time.AfterFunc(s.defaultAttemptTimeout, func() { cancel(errSilent) })
	defer watchdog.Stop()
	resp, err := s.http.Do(req)
	if err != nil {
		return silentOr(ctx, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		// A node that is busy, or a 5xx of a proxy, is a passing fault. Any other status means that streams do not work here.
		if f := classifyResponse(resp); !f.final && (asProxyResponse(f.err) == nil || resp.StatusCode >= http.StatusInternalServerError) {
			return f.err
		}
		return fmt.Errorf("%w: status %d", errUnsupported, resp.StatusCode)
	}
	s.followLeader(s.all, resp.Header)
	responses := bufio.NewReaderSize(resp.Body, 64<<10)
	if err := st.probe(responses, singleLatency); err != nil {
		return err
	}
	watchdog.Stop()
	ready()
	finished := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { st.watch(finished, s.defaultAttemptTimeout, cancel) })
	err = st.read(responses)
	close(finished)
	watching.Wait()
	return silentOr(ctx, err)
}

// probeDelay is how much later than a single append an empty line may come back. HAProxy can hold data back for 200 ms.
const probeDelay = 120 * time.Millisecond

// probe checks that no proxy buffers the stream. It sends pings until one comes back at most probeDelay later than a
// single append would. The response to the first ping, which run has sent, is not timed: it has waited for the
// connection. A line of length 1 has only the line break, so it is the response to a ping. If all pings are late, the watchdog
// of run ends the request, and so the loop.
func (st *appendStream) probe(responses *bufio.Reader, singleLatency func() time.Duration) error {
	if first, err := responses.ReadSlice('\n'); err != nil || len(first) != 1 {
		return errors.Join(errUnsupported, err)
	}
	for {
		sentAt := time.Now()
		st.ping()
		if line, err := responses.ReadSlice('\n'); err != nil || len(line) != 1 {
			return errDelayed
		}
		if time.Since(sentAt)-probeDelay <= singleLatency() {
			return nil
		}
	}
}

// ping queues an empty line. A server responds to it at once, so this shows whether the stream works.
func (st *appendStream) ping() {
	st.mu.Lock()
	defer st.mu.Unlock()
	// An empty line counts, too, so that the id of each append stays the number of its line.
	st.last++
	st.out = append(st.out, '\n')
	st.filled.Signal()
}

// maxResponseWait is how long appends can wait for their responses. A server holds them for up to 10 s during an election.
const maxResponseWait = 15 * time.Second

// watch ends an idle stream, and one whose server is silent for too long. An append can wait for an election, but the
// server responds to pings even then.
func (st *appendStream) watch(finished <-chan struct{}, timeout time.Duration, cancel context.CancelCauseFunc) {
	tick := time.NewTicker(timeout / 4)
	defer tick.Stop()
	for {
		select {
		case <-finished:
			return
		case <-tick.C:
		}
		st.mu.Lock()
		waiting, idleFor := len(st.waiting), time.Since(st.lastUsed)
		silentFor, stuckFor := time.Since(st.lastReceived), time.Since(st.lastProgress)
		st.mu.Unlock()
		switch {
		case waiting == 0 && idleFor > streamIdle:
			st.finish()
		case waiting > 0 && (silentFor > timeout || stuckFor > maxResponseWait):
			// The server sends nothing at all, or it responds only to pings while the appends get no response.
			cancel(errSilent)
		case waiting > 0 && silentFor > timeout/4:
			// The appends may only be waiting for an election. A ping shows whether the server is alive.
			st.ping()
		}
	}
}

// read gives the responses to the appends that wait for them.
func (st *appendStream) read(responses *bufio.Reader) error {
	for {
		line, err := responses.ReadBytes('\n')
		if err != nil {
			return st.endReason(err)
		}
		st.mu.Lock()
		st.lastReceived = time.Now()
		if len(line) > 1 {
			err = st.deliverResponse(line)
		}
		st.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

// endReason returns why the response ended.
func (st *appendStream) endReason(err error) error {
	st.mu.Lock()
	defer st.mu.Unlock()
	if errors.Is(err, io.EOF) && st.finished && len(st.waiting) == 0 {
		return errIdle
	}
	return fmt.Errorf("%w: %w", errEnded, err)
}

// The beginnings of the lines of a server. If it could not read a line's id, for example because it has no memory for the
// line, it responds with the line's number.
var idPrefix, numberPrefix, problemPrefix = []byte(`{"id":`), []byte(`{"line":`), []byte(`{"problem":`)

// deliverResponse finds the append of a response. The caller holds the lock.
func (st *appendStream) deliverResponse(line []byte) error {
	if bytes.HasPrefix(line, problemPrefix) {
		return closedByServer{fmt.Errorf("%w: %s", errEnded, bytes.TrimSpace(line))}
	}
	rest, found := bytes.CutPrefix(line, idPrefix)
	if !found {
		rest = bytes.TrimPrefix(line, numberPrefix)
	}
	end := bytes.IndexByte(rest, ',')
	id, err := strconv.ParseUint(string(rest[:max(end, 0)]), 10, 64)
	if err != nil {
		return fmt.Errorf("%w: the response %.100q names no line", errEnded, line)
	}
	if w := st.waiting[id]; w != nil {
		delete(st.waiting, id)
		st.lastUsed, st.lastProgress = st.lastReceived, st.lastReceived
		w.line = line
		close(w.done)
	}
	return nil
}
