package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client/internal/inflight"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// This file sends every call of the client. It builds the request, limits the time of each attempt, and retries at the
// next server. A parameter named "at" is the index of a server in servers.all.

// servers sends requests to the cluster's nodes. Everything in this package that sends a request uses it. It is
// safe for concurrent use.
type servers struct {
	all       []*url.URL // never empty
	http      *http.Client
	log       *slog.Logger
	retry     time.Duration     // Config.RetryFor
	attempt   time.Duration     // Config.AttemptTimeout
	idle      time.Duration     // Config.IdleTimeout
	current   atomic.Uint32     // index of the server that responded last
	reached   atomic.Bool       // runlog has responded at least once
	successes streak            // for how long nodes have kept responding with success; see http_proxy_blocked_writes.go
	longPolls inflight.Requests // the open long polls
	retryable inflight.Requests // all attempts that may be repeated; AvoidSilentNodes aborts them
	ownWrites ownWrites         // the token of the client's newest write, for read-your-writes
	short     shortRequests     // limits the number of concurrent requests
	// probing has an element while a call of AvoidSilentNodes sends probes.
	probing chan struct{}
	// level is a level that a node has reported for the cluster, or 0.
	level atomic.Uint64
	// authorization is the header that every request has. It is empty for an open cluster.
	authorization string
	// ownTransport says that http is from newTransport, and so uses the proxy of the environment.
	ownTransport bool
}

func newServers(cfg Config) (*servers, error) {
	credential := ""
	if cfg.Access != nil {
		var err error
		if credential, err = cfg.Access.apply(&cfg); err != nil {
			return nil, err
		}
		credential = "Bearer " + credential
	}
	s := &servers{
		authorization: credential,
		ownTransport:  cfg.HTTPClient == nil,

		short:   shortRequests{newSlots(), newSlots(), newSlots()},
		probing: make(chan struct{}, 1),
		http:    cfg.HTTPClient,
		log:     cfg.Logger,
		retry:   orDefault(cfg.RetryFor, 4500*time.Millisecond),
		attempt: orDefault(cfg.AttemptTimeout, 2*time.Second),
		idle:    orDefault(cfg.IdleTimeout, 20*time.Second),
	}
	if len(cfg.Servers) == 0 {
		return nil, errors.New("client: no servers")
	}
	for _, text := range cfg.Servers {
		u, err := url.Parse(strings.TrimRight(strings.TrimSpace(text), "/"))
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return nil, fmt.Errorf("client: server %q is not an http:// or https:// URL", text)
		}
		s.all = append(s.all, u)
	}
	if s.http != nil && cfg.TLS != nil {
		return nil, errors.New("client: HTTPClient and TLS are both set; set TLSClientConfig of the HTTPClient's transport")
	}
	if s.http == nil {
		s.http = &http.Client{Transport: newTransport(cfg.TLS)}
	}
	s.http = withSafeRedirects(s.http)
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	return s, nil
}

// newTransport returns a transport that detects an unreachable server quickly. It keeps enough idle connections
// for many concurrent writers to one node.
func newTransport(secured *tls.Config) *http.Transport {
	return &http.Transport{
		TLSClientConfig:     secured,
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 2 * time.Second, KeepAlive: 15 * time.Second}).DialContext,
		TLSHandshakeTimeout: 5 * time.Second,
		MaxIdleConns:        512,
		MaxIdleConnsPerHost: 256,
		IdleConnTimeout:     60 * time.Second,
	}
}

// do sends the call until a server responds. The package comment has the rules. If a request is rejected after
// an attempt that may have been carried out, the error also wraps [ErrOutcomeUnknown]. Some callers can then
// find out what happened.
func (s *servers) do(ctx context.Context, r *call) (_ *response, err error) {
	limit := r.remainingWait() + s.retry + transferTime(len(r.body))
	if slots := s.short.slotsFor(ctx, r); slots != nil {
		if limit, err = slots.acquire(ctx, limit); err != nil {
			return nil, err
		}
		defer func() { slots.release(err) }()
	}
	return s.repeat(ctx, r, time.Now().Add(limit))
}

// repeat makes the attempts of a call, each at the next server, until one is final or the time is over.
func (s *servers) repeat(ctx context.Context, r *call, until time.Time) (*response, error) {
	waiting, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	start := s.current.Load()
	maybeApplied := false              // an attempt may have been carried out
	isWaiting := r.remainingWait() > 0 // the server may wait before it responds
	stalled := false                   // a server has stopped sending during an attempt
	var cause error                    // the most informative error so far
	var proxyStreak proxyResponseStreak
	for n := 0; ; n++ {
		at := s.next(start, n)
		a, f := s.tryFirstAttempt(ctx, n, r, time.Until(until))
		if a == nil && f == nil {
			a, f = s.try(ctx, at, r, time.Until(until))
		}
		if f == nil {
			// Later calls begin at this server. But a first attempt that has waited long does not decide that, because other
			// calls may have found a better server meanwhile.
			if n > 0 || r.waitUntil.IsZero() {
				s.current.Store(at)
			}
			// This call has had to leave its first server, so the long polls there may hang, too. Abort them, so that they
			// retry. After a stall this also applies to the same address, because a proxy there may have chosen another node.
			if !isWaiting && (at != start || stalled) {
				s.longPolls.AbortAt(start)
			}
			s.ownWrites.add(a.header)
			a.repeated = a.repeated || maybeApplied
			return a, nil
		}
		maybeApplied, stalled = maybeApplied || f.resent, stalled || errors.Is(f.err, errSilent)
		// If only a proxy keeps responding at every address, the request is too large for it, or the addresses are wrong.
		if proxyStreak.final(s, f.err, maybeApplied, len(r.body)) {
			f.final = true
			if p := asProxyResponse(f.err); isOverLimit(p, len(r.body)) {
				f.err = overLimit{p}
			} else {
				// The address is wrong, so these attempts have reached no node, even if the proxy has responded with 2xx.
				// Only the attempts before them can have been carried out.
				maybeApplied = proxyStreak.maybeApplied
			}
		}
		f.err = s.withProxy(at, f.err)
		p, isProblem := errors.AsType[*Problem](f.err)
		hasFinalCode := isProblem && r.finalCode != "" && p.Code == r.finalCode
		// End the call if no other server would respond differently.
		if f.final || s.isUnreadable(n, f.err) || hasFinalCode {
			s.current.Store(at)
			if maybeApplied {
				return nil, fmt.Errorf("%w (earlier attempt: %w)", f.err, ErrOutcomeUnknown)
			}
			return nil, f.err
		}
		maybeApplied = maybeApplied || f.ambiguous
		// A long poll keeps the error "unavailable" of a live node. By that error, Client.Result knows to poll again.
		if !r.isLongPoll || !isNodeUnavailable(cause) {
			cause = mostInformative(cause, f.err)
		}
		// This attempt may have been carried out, and a retry could carry it out twice.
		if f.ambiguous && !r.repeatable {
			if !explainsSilence(cause) {
				cause = f.err // an earlier rejection would say that nothing was written
			}
			return nil, fmt.Errorf("%w: %w", ErrOutcomeUnknown, cause)
		}
		s.log.DebugContext(ctx, "attempt failed", "server", s.all[at].Host, "attempt", n+1, "error", f.err)
		if !s.pause(waiting, n, f.retryAfter) {
			return nil, fmt.Errorf("%w: %w", gaveUp(r, maybeApplied), cause)
		}
	}
}

// isNodeUnavailable reports whether a live node has rejected a poll, for example because it is not up to date.
func isNodeUnavailable(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Code == "unavailable"
}

// isUnreadable reports whether attempt n shows that no server can read a run. If its pack in the archive is damaged, another
// node may still have a copy, but waiting does not help.
func (s *servers) isUnreadable(n int, err error) bool {
	return n+1 >= len(s.all) && errors.Is(err, event.ErrArchiveDamaged)
}

// tryFirstAttempt makes the first attempt of a call in a special way, if the call has one. It returns nothing if there was no
// such attempt.
func (s *servers) tryFirstAttempt(ctx context.Context, n int, r *call, timeout time.Duration) (*response, *failure) {
	if n > 0 || r.firstAttempt == nil {
		return nil, nil
	}
	return r.firstAttempt(ctx, s.attemptTimeout(r, timeout))
}

// attemptTimeout returns how long one attempt may take until its response begins.
func (s *servers) attemptTimeout(r *call, left time.Duration) time.Duration {
	if !r.repeatable {
		return left
	}
	return min(left, r.remainingWait()+orDefault(r.timeout, s.attempt)+transferTime(len(r.body)))
}

// gaveUp returns the error of a call that ran out of time. A read never has an unknown outcome.
func gaveUp(r *call, maybeApplied bool) error {
	if maybeApplied && r.method != http.MethodGet {
		return ErrOutcomeUnknown
	}
	return ErrUnavailable
}

// transferTime is the extra time for a request of this size: one second per MiB.
func transferTime(size int) time.Duration { return time.Duration(size) * time.Second >> 20 }

// errSilent is the error of an attempt whose server has sent nothing in time, or that was aborted because the server
// seems to hang.
var errSilent = errors.New("the server stopped sending")

// try makes one attempt. The response must begin within timeout. After that it may take as long as it needs,
// provided that data keeps arriving.
func (s *servers) try(ctx context.Context, at uint32, r *call, timeout time.Duration) (*response, *failure) {
	timeout = s.attemptTimeout(r, timeout)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(timeout, func() { cancel(errSilent) })
	defer watchdog.Stop()
	// Register the attempt until it ends, so that the client can abort it when it finds that this server hangs.
	if r.isLongPoll && r.remainingWait() > 0 {
		defer s.longPolls.Add(at, func() { cancel(errSilent) })()
	}
	if r.repeatable {
		defer s.retryable.Add(at, func() { cancel(errSilent) })()
	}
	connections := 0
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connections++ },
	})
	req, err := s.request(ctx, at, r)
	if err != nil {
		return nil, &failure{err: err, final: true}
	}
	if r.method == http.MethodGet || r.method == http.MethodPatch { // other requests do not read the archive
		announceTimeout(req, timeout)
	}
	resp, err := s.http.Do(req)
	if err != nil {
		// Without a connection, nothing was sent. With one, the server may have got the request.
		return nil, &failure{err: silentOr(ctx, err), ambiguous: connections > 0}
	}
	defer resp.Body.Close()
	resp.Body = watchedBody{&watched{r: resp.Body, timer: watchdog, d: s.attempt}, resp.Body}
	// net/http itself retries a request with an Idempotency-Key when a connection ends.
	resent := connections > 1 && r.header.Get("Idempotency-Key") != ""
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
	if !isFromNode(r, resp.StatusCode, body) {
		return nil, proxyFailure(proxyProblem(resp.StatusCode, resp.Header, body))
	}
	s.recordResponse(nil)
	return &response{status: resp.StatusCode, header: resp.Header, body: body, repeated: resent}, nil
}

// recordResponse records a response, whose error can be nil. One response of runlog shows that the address is right.
func (s *servers) recordResponse(err error) {
	if err == nil {
		s.successes.extend()
	}
	if !s.reached.Load() && asProxyResponse(err) == nil {
		s.reached.Store(true)
	}
}

// announceTimeout tells the node how long the attempt lasts. If the bucket of the archive hangs, the node then says so
// in time. The header has whole seconds.
func announceTimeout(req *http.Request, timeout time.Duration) {
	if timeout >= time.Second {
		req.Header.Set("Prefer", "wait="+strconv.Itoa(int(timeout.Round(time.Second/10)/time.Second)))
	}
}

// silentOr returns errSilent if the watchdog ended the attempt. Otherwise it returns err.
func silentOr(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), errSilent) {
		return errSilent
	}
	return err
}

// watchedBody is a response body that restarts a timer whenever data arrives.
type watchedBody struct {
	io.Reader
	io.Closer
}

// request builds the HTTP request for one attempt of a call at a server.
func (s *servers) request(ctx context.Context, at uint32, r *call) (*http.Request, error) {
	u := s.all[at].String() + r.path
	if q := s.ownWrites.query(r); len(q) > 0 {
		u += "?" + q.Encode()
	}
	body := r.body
	if r.encode != nil {
		var err error
		if body, err = r.encode(); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, r.method, u, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	for k, v := range r.header {
		req.Header[k] = v
	}
	req.Header.Set("Runlog-Client-Level", strconv.Itoa(int(event.LevelCurrent)))
	if r.sendsClock {
		req.Header.Set("Runlog-Now", strconv.FormatInt(time.Now().UnixMilli(), 10))
	}
	if strings.Contains(r.path, "%2F") { // some proxies decode the "/" of an id
		req.Header.Set("Runlog-Path", r.path)
	}
	if s.authorization != "" {
		req.Header.Set("Authorization", s.authorization)
	}
	if body == nil {
		req.Body, req.GetBody = http.NoBody, nil
	} else if req.Header.Get("Content-Type") == "" {
		req.Header.Set("Content-Type", "application/json")
	}
	if req.Header.Get("Accept") == "" {
		req.Header.Set("Accept", "application/json")
	}
	return req, nil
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

// next returns the index of the server for attempt n of a call that began with server start.
func (s *servers) next(start uint32, n int) uint32 {
	return (start + uint32(n)) % uint32(len(s.all))
}
