package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/runlog/runlog/client/internal/ssereader"
)

// follower follows one stream of server-sent events and reconnects when a connection ends.
type follower struct {
	s *servers
	// request makes the request for everything that has not been read yet. In this file, at is a server's index in s.all.
	request func(ctx context.Context, at uint32) (*http.Request, error)
	// read reads a connection to its end.
	read func(*ssereader.Reader) (end, error)
	// position returns the current position. It changes whenever something is read.
	position func() string

	from uint32 // the server that has last served the stream, or at which it begins
}

// end is the reason why a connection ended.
type end int

const (
	endLost    end = iota // reconnect
	endRun                // the last event was yielded, or there is nothing to read
	endStopped            // the caller left the loop
)

// follow reads and reconnects until the stream ends or the caller leaves the loop. In both cases it returns
// nil.
//
// It stays with a server whose connections make progress, and tries the next one otherwise. While no server
// makes progress, it waits longer and longer between attempts.
func (f *follower) follow(ctx context.Context) error {
	at := f.s.tails.Load()
	f.from = at
	lastResponse := time.Now()
	var cause error // the most informative error since a server last responded
	// untried counts down the attempts after a response. Before follow gives up, each server gets one, including the
	// one that has responded, because it may be the only one left.
	untried := 0
	var proxyStreak proxyResponseStreak
	for failures := 0; ; {
		began, from := time.Now(), f.position()
		how, alive, err := f.connect(ctx, at)
		err = f.s.withProxy(at, err)
		cause = mostInformative(cause, err)
		untried--
		switch {
		case how != endLost:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		// The last two arguments of final say that this is a read: it has changed nothing, and has no body.
		case errors.As(err, new(finalError)), f.s.isUnreadable(failures, err), proxyStreak.final(f.s, err, false, 0):
			// A retry cannot help: every server would reject the request, no node can read the archived run, or the
			// addresses lead only to a proxy.
			return err
		case alive:
			// The server has served the stream, and the connection has ended later. The time limit begins again.
			lastResponse, cause, untried = time.Now(), nil, len(f.s.all)
		case untried <= 0 && time.Since(lastResponse) > f.s.retryFor:
			// Each server had its attempt, and none has served the stream within Config.RetryFor.
			return fmt.Errorf("%w: %w", ErrUnavailable, cause)
		}
		f.s.log.DebugContext(ctx, "stream reconnects", "at", f.position(), "server", f.s.all[at].Host, "error", err)
		// Reconnect at once to the same server if it has sent something new, or has kept a quiet stream open for a while.
		madeProgress := f.position() != from
		wasStable := alive && time.Since(began) > time.Second && !errors.Is(err, errSilent)
		if madeProgress || wasStable {
			failures = 0
			continue
		}
		if !f.s.pause(ctx, failures, 0) {
			return context.Cause(ctx)
		}
		failures++
		at = f.s.next(at, 1)
	}
}

// tailRequest builds the request for one connection of a tail.
func (s *servers) tailRequest(ctx context.Context, at uint32, r *call) (*http.Request, error) {
	// If the calls have moved to the leader, none of them reveals that the server of the tails is cut off. And it may lack
	// what they have seen, such as a deletion.
	if at == s.tails.Load() && at != s.current.Load() {
		r.query.Set("consistency", "linearizable")
	}
	return s.request(ctx, at, r)
}

// finalError is an error response that every server would give.
type finalError struct{ error }

// Unwrap returns the wrapped error.
func (e finalError) Unwrap() error { return e.error }

// errorOf returns the error of a connection that has not opened.
func errorOf(failed *failure) error {
	if failed.final {
		return finalError{failed.err}
	}
	return failed.err
}

// connect opens one connection and reads it to its end. alive is true if the server has served the stream. It is false after an
// error response.
func (f *follower) connect(ctx context.Context, at uint32) (how end, alive bool, err error) {
	if failed := f.s.checkLevel(ctx, at, f.s.defaultAttemptTimeout); failed != nil {
		return endLost, false, errorOf(failed)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// The server has Config.AttemptTimeout to respond.
	watchdog := time.AfterFunc(f.s.defaultAttemptTimeout, func() { cancel(errSilent) })
	defer watchdog.Stop()

	req, err := f.request(ctx, at)
	if err != nil {
		return endLost, false, finalError{err}
	}
	announceTimeout(req, f.s.defaultAttemptTimeout)
	resp, err := f.s.http.Do(req)
	if err != nil {
		return endLost, false, err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusNoContent:
		// As in server-sent events, 204 means that there is nothing more to read.
		return endRun, true, nil
	case !hasType(resp, "text/event-stream"):
		failed := classifyResponse(resp)
		f.s.recordResponse(failed.err)
		return endLost, false, errorOf(failed)
	}
	f.s.recordResponse(nil)
	f.s.move(f.from, at)
	f.from = at
	// From here on, the watchdog limits the time without data, and no longer the wait for the response.
	body := &idleTimeoutReader{r: resp.Body, timer: watchdog, d: f.s.idleTimeout}
	watchdog.Reset(f.s.idleTimeout)
	how, err = f.read(ssereader.New(body))
	return how, true, silentOr(ctx, err)
}

// idleTimeoutReader is a reader that restarts a timer whenever data arrives.
type idleTimeoutReader struct {
	r     io.Reader
	timer *time.Timer
	d     time.Duration
}

// Read implements io.Reader.
func (w *idleTimeoutReader) Read(p []byte) (int, error) {
	n, err := w.r.Read(p)
	if n > 0 {
		w.timer.Reset(w.d)
	}
	return n, err
}
