package client

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// Reasons why a stream ended.
var (
	errIdle     = errors.New("the stream was idle")
	errUnsuited = errors.New("the server does not take streams of appends")
	errDelayed  = errors.New("the stream is slower than single requests")
	errEnded    = errors.New("the stream ended")
)

// appendStream is one open POST /v1/append. It is also the body of its request.
type appendStream struct {
	server uint32 // its index; set before the stream is ready

	mu      sync.Mutex
	filled  sync.Cond // signalled when out has data or the stream is over
	out     []byte    // what was not sent yet
	taken   int64     // how many bytes were sent
	last    uint64    // the number of the last line, which is also its id
	waiting map[uint64]*waiter
	used    time.Time // when the last append began or ended
	heard   time.Time // when the server last sent something
	moved   time.Time // when the last append was answered, or the first one began to wait
	over    bool      // no more lines are accepted
	failed  error     // why the rest is not sent
}

// waiter is an append that waits for its answer. The other fields are set before done is closed.
type waiter struct {
	from int64 // the position of its line in the stream
	done chan struct{}
	line []byte // the answer
	err  error  // there will be no answer
	sent bool   // the server may have got the line
}

func newAppendStream() *appendStream {
	st := &appendStream{waiting: map[uint64]*waiter{}}
	st.filled.L = &st.mu
	return st
}

// send queues a line. It returns nil if the stream takes no more lines now.
func (st *appendStream) send(members []byte) *waiter {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.over || len(st.waiting) >= maxUnanswered {
		return nil
	}
	w := &waiter{from: st.taken + int64(len(st.out)), done: make(chan struct{})}
	st.last++
	if st.used = time.Now(); len(st.waiting) == 0 {
		st.heard, st.moved = st.used, st.used
	}
	st.waiting[st.last] = w
	st.out = strconv.AppendUint(append(st.out, `{"id":`...), st.last, 10)
	st.out = append(append(st.out, ','), members...)
	st.filled.Signal()
	return w
}

// Read implements io.Reader for the request's body. It waits until there is something to send.
func (st *appendStream) Read(p []byte) (int, error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	for len(st.out) == 0 && !st.over {
		st.filled.Wait()
	}
	switch {
	case st.failed != nil:
		return 0, st.failed
	case len(st.out) == 0:
		return 0, io.EOF
	}
	n := copy(p, st.out)
	st.out = st.out[:copy(st.out, st.out[n:])]
	st.taken += int64(n)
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
	st.over = true
	st.filled.Broadcast()
}

// close gives up all appends without an answer. A line that was not sent, or that the server has not taken, was certainly
// not carried out.
func (st *appendStream) close(err error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.failed != nil {
		return
	}
	st.over, st.failed = true, err
	st.filled.Broadcast()
	for id, w := range st.waiting {
		w.err, w.sent = err, w.from < st.taken && !errors.As(err, new(dismissed))
		close(w.done)
		delete(st.waiting, id)
	}
}

// dismissed is the problem with which a server ends a stream. It has answered all lines that it carried out.
type dismissed struct{ error }

// run opens the stream, calls ready when data passes in both directions without delay, and reads answers until the stream ends.
// single returns the time of a single append. run always returns an error.
func (st *appendStream) run(s *servers, single func() time.Duration, ready func()) error {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	// net/http waits for a Read of the body before it reports an error.
	unbound := context.AfterFunc(ctx, func() { st.close(silence(ctx, ctx.Err())) })
	defer unbound()
	st.server = s.current.Load()
	req, err := s.request(ctx, st.server, &call{
		method: http.MethodPost, path: "/v1/append", header: http.Header{"Content-Type": {"application/x-ndjson"}, "Accept": {"application/x-ndjson"}},
	})
	if err != nil {
		return err
	}
	req.Body, req.ContentLength = st, -1
	st.ask()
	watchdog := time.AfterFunc(s.attempt, func() { cancel(errSilent) })
	defer watchdog.Stop()
	resp, err := s.http.Do(req)
	if err != nil {
		return silence(ctx, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		if f := judge(resp); !f.final && (foreign(f.err) == nil || resp.StatusCode >= http.StatusInternalServerError) {
			return f.err
		}
		return fmt.Errorf("%w: status %d", errUnsuited, resp.StatusCode)
	}
	answers := bufio.NewReaderSize(resp.Body, 64<<10)
	if err := st.probe(answers, single); err != nil {
		return err
	}
	watchdog.Stop()
	ready()
	over := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { st.watch(over, s.attempt, cancel) })
	err = st.read(answers)
	close(over)
	watching.Wait()
	return silence(ctx, err)
}

// probeDelay is how much later than a single append an empty line may come back. HAProxy can hold data back for 200 ms.
const probeDelay = 120 * time.Millisecond

// probe sends empty lines until one comes back in time. The first one has waited for the connection, and does not count.
func (st *appendStream) probe(answers *bufio.Reader, single func() time.Duration) error {
	if first, err := answers.ReadSlice('\n'); err != nil || len(first) != 1 {
		return errors.Join(errUnsuited, err)
	}
	for {
		asked := time.Now()
		st.ask()
		if line, err := answers.ReadSlice('\n'); err != nil || len(line) != 1 {
			return errDelayed
		}
		if time.Since(asked)-probeDelay <= single() {
			return nil
		}
	}
}

// ask queues an empty line. A server answers it at once, so this shows whether the stream works.
func (st *appendStream) ask() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.last++
	st.out = append(st.out, '\n')
	st.filled.Signal()
}

// longestAnswer is how long appends can wait for their answers. A server holds them for up to 10 s during an election.
const longestAnswer = 15 * time.Second

// watch ends an idle stream, and one whose server is silent for too long. An append can wait for an election, but empty
// lines are answered also then.
func (st *appendStream) watch(over <-chan struct{}, patience time.Duration, cancel context.CancelCauseFunc) {
	tick := time.NewTicker(patience / 4)
	defer tick.Stop()
	for {
		select {
		case <-over:
			return
		case <-tick.C:
		}
		st.mu.Lock()
		waiting, idle, silent, stuck := len(st.waiting), time.Since(st.used), time.Since(st.heard), time.Since(st.moved)
		st.mu.Unlock()
		switch {
		case waiting == 0 && idle > streamIdle:
			st.finish()
		case waiting > 0 && (silent > patience || stuck > longestAnswer):
			cancel(errSilent)
		case waiting > 0 && silent > patience/4:
			st.ask()
		}
	}
}

// read gives the answers to the appends that wait for them.
func (st *appendStream) read(answers *bufio.Reader) error {
	for {
		line, err := answers.ReadBytes('\n')
		if err != nil {
			return st.ending(err)
		}
		st.mu.Lock()
		st.heard = time.Now()
		if len(line) > 1 {
			err = st.answered(line)
		}
		st.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

// ending returns why the answer ended.
func (st *appendStream) ending(err error) error {
	st.mu.Lock()
	defer st.mu.Unlock()
	if errors.Is(err, io.EOF) && st.over && len(st.waiting) == 0 {
		return errIdle
	}
	return fmt.Errorf("%w: %w", errEnded, err)
}

// The beginnings of the lines of a server. If it could not read a line's id, for example because it has no memory for the
// line, it answers with the line's number.
var idMember, numberMember, problemMember = []byte(`{"id":`), []byte(`{"line":`), []byte(`{"problem":`)

// answered finds the append of an answer. The caller holds the lock.
func (st *appendStream) answered(line []byte) error {
	if bytes.HasPrefix(line, problemMember) {
		return dismissed{fmt.Errorf("%w: %s", errEnded, bytes.TrimSpace(line))}
	}
	rest, found := bytes.CutPrefix(line, idMember)
	if !found {
		rest = bytes.TrimPrefix(line, numberMember)
	}
	end := bytes.IndexByte(rest, ',')
	id, err := strconv.ParseUint(string(rest[:max(end, 0)]), 10, 64)
	if err != nil {
		return fmt.Errorf("%w: the response %.100q names no line", errEnded, line)
	}
	if w := st.waiting[id]; w != nil {
		delete(st.waiting, id)
		st.used, st.moved = st.heard, st.heard
		w.line = line
		close(w.done)
	}
	return nil
}
