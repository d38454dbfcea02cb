package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// This file sends every call of the client. It makes one attempt after another (http_attempt.go), each at the next server, and
// keeps track of whether a failed attempt may have been carried out. The package comment has the rules.

// do sends the call until a server responds. If a request is rejected after
// an attempt that may have been carried out, the error also wraps [ErrOutcomeUnknown]. Some callers can then
// find out what happened.
func (s *servers) do(ctx context.Context, r *call) (_ *response, err error) {
	limit := r.remainingWait() + s.retryFor + transferTime(len(r.body))
	// Only a limited number of short requests run at once, so the call may have to wait for a slot (http_request_slots.go).
	if slots := s.short.slotsFor(ctx, r); slots != nil {
		if limit, err = slots.acquire(ctx, limit); err != nil {
			return nil, err
		}
		defer func() { slots.release(err) }()
	}
	return s.repeat(ctx, r, time.Now().Add(limit))
}

// repeat makes the attempts of a call, until one is final or the time is over.
func (s *servers) repeat(ctx context.Context, r *call, until time.Time) (*response, error) {
	history := attemptHistory{firstServer: s.current.Load(), serverMayWait: r.remainingWait() > 0}
	for n := 0; ; n++ {
		// The attempts go round the servers, beginning with the current one.
		server := s.next(history.firstServer, n)
		resp, failed := s.attempt(ctx, n, server, r, until)
		if failed == nil {
			s.switchTo(server, &history)
			s.followLeader(s.all, resp.header)
			s.ownWrites.add(resp.token) // keep the token of a write, so that later reads see that write
			resp.repeated = resp.repeated || history.maybeApplied
			return resp, nil
		}
		history.recordFailure(s, failed, len(r.body))
		failed.err = s.withProxy(server, failed.err) // name the environment's HTTP proxy, which may be the cause
		if s.isFinal(failed, n, r) {
			s.move(history.firstServer, server)
			return nil, history.finalError(failed)
		}
		history.recordCause(failed, r)
		if failed.ambiguous && !r.repeatable { // a retry could carry the call out twice
			return nil, history.unknownOutcomeError(failed)
		}
		s.log.DebugContext(ctx, "attempt failed", "server", s.all[server].Host, "attempt", n+1, "error", failed.err)
		if !s.pauseUntil(ctx, until, n, failed.retryAfter) {
			return nil, fmt.Errorf("%w: %w", gaveUp(r, history.maybeApplied), history.cause)
		}
	}
}

// attempt makes attempt n of a call.
func (s *servers) attempt(ctx context.Context, n int, server uint32, r *call, until time.Time) (*response, *failure) {
	// The status must also show a cluster that has no leader, or waits for its upgrade.
	if r.path != clusterPath {
		if failed := s.checkLevel(ctx, server, time.Until(until)); failed != nil {
			return nil, failed
		}
	}
	// The first attempt of an append can use an open append stream. If that has sent nothing, both results are nil.
	if resp, failed := s.tryFirstAttempt(ctx, n, r, time.Until(until)); resp != nil || failed != nil {
		return resp, failed
	}
	return s.try(ctx, server, r, time.Until(until))
}

// attemptHistory is what the attempts of one call have shown so far.
type attemptHistory struct {
	firstServer   uint32 // index in servers.all
	serverMayWait bool   // the call allows the server to wait before it responds
	maybeApplied  bool   // an attempt may have been carried out
	stalled       bool   // a server has stopped sending during an attempt
	cause         error  // the most informative error
	proxyStreak   proxyResponseStreak
}

// recordFailure records a failed attempt. If only a proxy keeps responding at every address, it makes the failure final.
func (h *attemptHistory) recordFailure(s *servers, failed *failure, bodySize int) {
	// resent: net/http had sent the request once before, on a connection that closed without a response.
	h.maybeApplied = h.maybeApplied || failed.resent
	h.stalled = h.stalled || errors.Is(failed.err, errSilent)
	// proxyStreak counts the responses in a row that come from a proxy. It calls them final for two reasons: the request is too
	// large for the proxy, or the client's addresses seem wrong.
	if !h.proxyStreak.final(s, failed.err, h.maybeApplied, bodySize) {
		return
	}
	failed.final = true
	if p := asProxyResponse(failed.err); isOverLimit(p, bodySize) {
		failed.err = overLimit{p}
		return
	}
	// The addresses are wrong, so these attempts have reached no node, even if the proxy has responded with 2xx. Only the attempts
	// before them can have been carried out.
	h.maybeApplied = h.proxyStreak.maybeApplied
}

// recordCause records a failure that is not final. It is "ambiguous" if its request may have been carried out.
func (h *attemptHistory) recordCause(failed *failure, r *call) {
	h.maybeApplied = h.maybeApplied || failed.ambiguous
	// A long poll keeps the error "unavailable" of a live node. By that error, Client.Result knows to poll again.
	if !r.isLongPoll || !isNodeUnavailable(h.cause) {
		h.cause = mostInformative(h.cause, failed.err)
	}
}

func (h *attemptHistory) finalError(last *failure) error {
	if h.maybeApplied {
		return fmt.Errorf("%w (earlier attempt: %w)", last.err, ErrOutcomeUnknown)
	}
	return last.err
}

// unknownOutcomeError returns the error of a call that must not be repeated. It names the last attempt's error, unless an
// earlier one blames the archive or a proxy, and so explains why there was no response (explainsSilence).
func (h *attemptHistory) unknownOutcomeError(last *failure) error {
	cause := h.cause
	if !explainsSilence(cause) {
		cause = last.err // an earlier rejection would say that nothing was written
	}
	return fmt.Errorf("%w: %w", ErrOutcomeUnknown, cause)
}

// switchTo makes later calls begin at the server at which a call has succeeded.
func (s *servers) switchTo(server uint32, history *attemptHistory) {
	s.move(history.firstServer, server)
	// If the call has had to leave its first server, the long polls there may hang, too. Abort them, so that they retry. After a
	// stall this also applies to the same address, because a proxy there may have chosen another node.
	// A call that allows the server to wait is such a poll itself, and aborts no others.
	if !history.serverMayWait && (server != history.firstServer || history.stalled) {
		s.longPolls.AbortAt(history.firstServer)
	}
}

// isFinal reports whether attempt n has failed in a way in which every other server would, too.
func (s *servers) isFinal(failed *failure, n int, r *call) bool {
	p, isProblem := errors.AsType[*Problem](failed.err)
	hasFinalCode := isProblem && r.finalCode != "" && p.Code == r.finalCode
	return failed.final || s.isUnreadable(n, failed.err) || hasFinalCode
}

// isUnreadable reports whether attempt n shows that no server can read a run. If its pack in the archive is damaged, another
// node may still have a copy, but waiting does not help.
func (s *servers) isUnreadable(n int, err error) bool {
	return n+1 >= len(s.all) && errors.Is(err, event.ErrArchiveDamaged)
}

// isNodeUnavailable reports whether a live node has rejected a poll, for example because it is not up to date.
func isNodeUnavailable(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Code == "unavailable"
}

// gaveUp returns the error of a call that ran out of time. A read never has an unknown outcome.
func gaveUp(r *call, maybeApplied bool) error {
	if maybeApplied && r.method != http.MethodGet {
		return ErrOutcomeUnknown
	}
	return ErrUnavailable
}

// pauseUntil is [servers.pause] with a deadline.
func (s *servers) pauseUntil(ctx context.Context, deadline time.Time, n int, retryAfter time.Duration) bool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return s.pause(ctx, n, retryAfter)
}

// pause waits before attempt n+1. It returns false if there is no time left. Within one round over all servers
// the attempts follow each other at once. After each round it waits, longer each time. A server's Retry-After
// may extend the wait.
func (s *servers) pause(ctx context.Context, n int, retryAfter time.Duration) bool {
	if ctx.Err() != nil {
		return false
	}
	round := (n + 1) / len(s.all)
	// Attempt n is not the last of its round, so an untried server follows.
	if (n+1)%len(s.all) != 0 {
		return true
	}
	// Exponential backoff from 25 ms to 500 ms, plus up to 50% of jitter.
	wait := min(25*time.Millisecond<<min(round-1, 5), 500*time.Millisecond)
	wait += rand.N(wait / 2)
	return sleep.For(ctx, max(wait, min(retryAfter, time.Second))) == nil
}

// get reads a JSON resource into v.
func (s *servers) get(ctx context.Context, path string, q url.Values, v any) error {
	a, err := s.do(ctx, &call{method: http.MethodGet, path: path, query: q, repeatable: true})
	if err != nil {
		return err
	}
	return decode(a, v)
}
