package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"time"
)

// This file makes one attempt of a call at one server: it sends the HTTP request, limits its time, and reads the response.
// A server is given by its index in servers.all.

// errSilent is the error of an attempt whose server has sent nothing in time, or that was aborted because the server
// seems to hang.
var errSilent = errors.New("the server stopped sending")

// try makes one attempt. The response must begin within timeout. After that it may take as long as it needs,
// provided that data keeps arriving.
func (s *servers) try(ctx context.Context, server uint32, r *call, timeout time.Duration) (*response, *failure) {
	timeout = s.attemptTimeout(r, timeout)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(timeout, func() { cancel(errSilent) })
	defer watchdog.Stop()
	// The client aborts these two kinds of attempt when it finds that this server hangs.
	abort := func() { cancel(errSilent) }
	if r.isLongPoll && r.remainingWait() > 0 { // the server may still hold its response back
		unregister := s.longPolls.Add(server, abort)
		defer unregister()
	}
	if r.repeatable { // it is safe to send twice
		unregister := s.retryable.Add(server, abort)
		defer unregister()
	}
	connections := 0
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connections++ },
	})
	req, err := s.request(ctx, server, r)
	if err != nil {
		return nil, &failure{err: err, final: true}
	}
	if r.method == http.MethodGet || r.method == http.MethodPatch { // other requests do not read the archive
		// If the archive's bucket hangs, the node can then say so before the attempt is over.
		announceTimeout(req, timeout)
	}
	resp, err := s.http.Do(req)
	if err != nil {
		// Without a connection, nothing was sent. With one, the server may have got the request.
		return nil, &failure{err: silentOr(ctx, err), ambiguous: connections > 0}
	}
	defer resp.Body.Close()
	// From here on, each arrival of data restarts the watchdog.
	resp.Body = watchedBody{&idleTimeoutReader{r: resp.Body, timer: watchdog, d: s.defaultAttemptTimeout}, resp.Body}
	// net/http itself retries a request with an Idempotency-Key when a connection ends.
	resent := connections > 1 && r.header.Get("Idempotency-Key") != ""
	return s.readResponse(ctx, r, resp, resent)
}

// watchedBody is a response body that restarts a timer whenever data arrives.
type watchedBody struct {
	io.Reader
	io.Closer
}

// readResponse returns the result of an attempt whose response has begun.
func (s *servers) readResponse(ctx context.Context, r *call, resp *http.Response, resent bool) (*response, *failure) {
	if resp.StatusCode >= 300 {
		f := classifyResponse(resp)
		f.resent = resent
		s.recordResponse(f.err)
		return nil, f
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, &failure{err: silentOr(ctx, err), ambiguous: true}
	}
	// A proxy can respond with a success of its own, which lacks the fields that a node sends.
	if !isFromNode(r, resp.StatusCode, body) {
		return nil, proxyFailure(proxyProblem(resp.StatusCode, resp.Header, body))
	}
	s.recordResponse(nil)
	return &response{status: resp.StatusCode, header: resp.Header, body: body, token: resp.Header.Get(tokenHeader), repeated: resent}, nil
}

// recordResponse records a response, whose error can be nil. The first one that comes from a node, and not from a proxy, sets
// s.reached: it shows that the address is right.
func (s *servers) recordResponse(err error) {
	if err == nil {
		s.successes.extend() // for how long nodes have kept responding with success
	}
	if !s.reached.Load() && asProxyResponse(err) == nil {
		s.reached.Store(true)
	}
}

// silentOr returns errSilent if the watchdog ended the attempt. Otherwise it returns err.
func silentOr(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), errSilent) {
		return errSilent
	}
	return err
}

// tryFirstAttempt sends the first attempt of an append through an open append stream, instead of a request of its own. n is the
// number of earlier attempts. Both results are nil if it has sent nothing.
func (s *servers) tryFirstAttempt(ctx context.Context, n int, r *call, timeout time.Duration) (*response, *failure) {
	if n > 0 || r.firstAttempt == nil {
		return nil, nil
	}
	return r.firstAttempt(ctx, s.attemptTimeout(r, timeout))
}

// attemptTimeout returns how long one attempt may take until its response begins. left is the most that the caller allows. A
// request that is not safe to send twice gets all of that, because it cannot be repeated once it was sent.
func (s *servers) attemptTimeout(r *call, left time.Duration) time.Duration {
	if !r.repeatable {
		return left
	}
	return min(left, r.remainingWait()+orDefault(r.timeout, s.defaultAttemptTimeout)+transferTime(len(r.body)))
}

// transferTime is the extra time for a request of this size: one second per MiB.
func transferTime(size int) time.Duration { return time.Duration(size) * time.Second >> 20 }
