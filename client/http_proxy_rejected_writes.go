package client

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// A proxy can reject one write for good: because of its size, or because a firewall objects to its content. A host that
// retries would then never get on. This file detects such a write, and turns the rejection into the refusal too_large.
//
// A proxy response is one that does not come from runlog. It is "lasting" if it will probably come again, as a 403 or a 413
// does, and a 502 does not.
//
// A refusal promises that nothing was written, but an earlier attempt may have passed the proxy. So the client first asks
// a node about the write, with a request that does not have its content. That request is the look-up. There is one for appends
// (http_proxy_rejected_appends.go), and one for the calls that create child runs (http_proxy_rejected_calls.go).

// blockedAfter is for how long a write must get proxy responses, while runlog serves other requests, until it counts as
// rejected.
const blockedAfter = time.Minute

// streak tracks for how long something has kept happening. A pause of half of blockedAfter begins a new streak.
type streak struct {
	mu          sync.Mutex
	since, last time.Time
}

// extend adds the present moment.
func (s *streak) extend() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.last) >= blockedAfter/2 {
		s.since = now
	}
	s.last = now
}

// isLong reports whether the streak has lasted for blockedAfter, and still goes on.
func (s *streak) isLong() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.last) < blockedAfter/2 && time.Since(s.since) >= blockedAfter
}

// proxyGuard tracks the writes of one producer that have no response from runlog yet. It finds them by the hash of
// their body.
type proxyGuard struct {
	mu     sync.Mutex
	writes map[[sha256.Size]byte]blockedWrite
}

// blockedWrite is what is known about one such write.
type blockedWrite struct {
	rejections     *streak // the proxy responses in a row. It is nil if the last call has ended in another way
	status         int     // of the last proxy response
	outcomeUnknown bool    // an attempt may have been carried out
	// rejection is set if a look-up has failed, and must be repeated. Until it succeeds, the write itself is not sent again.
	// The reason is that the look-up of an append can store a placeholder event, which uses up the append's sequence number.
	rejection error
}

// isFinal reports whether a proxy has rejected this write for blockedAfter, while the client's other requests have
// succeeded. The rejection is then about this write, and is no outage.
func (b blockedWrite) isFinal(s *servers) bool {
	// Each successful response of a node extends s.successes (http_attempt.go).
	return b.rejections != nil && b.rejections.isLong() && s.successes.isLong()
}

// update records the result of a request.
func (b *blockedWrite) update(err error) {
	if err == nil || isRefusal(err) {
		b.outcomeUnknown, b.rejections = false, nil
		return
	}
	b.outcomeUnknown = b.outcomeUnknown || errors.Is(err, ErrOutcomeUnknown)
	response := asProxyResponse(err)
	if !isLasting(response) {
		b.rejections = nil
		return
	}
	b.rejections, b.status = cmp.Or(b.rejections, new(streak)), response.Status
	b.rejections.extend()
}

// guardedWrite is a write that a proxy may reject. A proxy knows nothing about earlier attempts, so only a node can say
// whether the write was carried out.
type guardedWrite struct {
	body func() []byte // the content, whose hash identifies the write when the caller repeats it
	send func() error
	// lookUp asks a node about the write without sending its content. It returns nil if the write was carried out, and
	// rejection if it was not. If outcomeUnknown is true, an earlier attempt may still arrive at a node.
	lookUp func(rejection error, outcomeUnknown bool) error
	// giveUp can be nil. It makes the error for the worst case: an earlier attempt may have been carried out, and the
	// proxy rejects the look-up for good, too.
	giveUp func(rejection error) error
}

// send makes a write. The caller repeats it after a failure, and the guard keeps what the earlier calls have found. If a
// proxy rejects the write for good, the error is a refusal only if nothing was written.
func (g *proxyGuard) send(s *servers, w guardedWrite) error {
	known := g.find(w.body)
	if known.rejection != nil {
		return g.resolveRejection(s, w, known, known.rejection)
	}
	if known.isFinal(s) {
		return g.resolveRejection(s, w, known, proxyRefusal{status: known.status})
	}
	err := w.send()
	known = g.record(w.body, known, err)
	// The proxy at each address has said that the request is too large. That is final, without the wait for blockedAfter.
	if limit, isOver := errors.AsType[overLimit](err); isOver {
		return g.resolveRejection(s, w, known, proxyRefusal{status: limit.Status, response: limit.Problem})
	}
	return err
}

// resolveRejection makes the look-up for a write that a proxy rejects for good, and returns the result of the write.
func (g *proxyGuard) resolveRejection(s *servers, w guardedWrite, b blockedWrite, rejection error) error {
	err := w.lookUp(rejection, b.outcomeUnknown)
	b.rejection = nil
	switch {
	case isLookUpResult(err):
		// A node has responded, so err is the result of the write.
	case !b.outcomeUnknown && isLasting(asProxyResponse(err)):
		// The proxy rejects the look-up, too. But no attempt can have passed it, so nothing was written.
		err = rejection
	case w.giveUp != nil && isLasting(asProxyResponse(err)) && b.isFinal(s):
		// An attempt may have passed, and the proxy has long rejected each request that could tell.
		err = w.giveUp(rejection)
	default:
		// The look-up has failed in another way, so the next call repeats it. The error has the rejection only as text
		// (%v), because callers must not take it for a refusal.
		b.rejection = rejection
		err = fmt.Errorf("%v: %w: %w", rejection, ErrOutcomeUnknown, err)
	}
	g.record(w.body, b, err)
	return err
}

// isLookUpResult reports whether a node has responded to a look-up. The write is then stored (nil), or it is not
// ([proxyRefusal]), or it is a call whose earlier attempt can still arrive and create a child run ([ErrCallInDoubt]).
func isLookUpResult(err error) bool {
	return err == nil || errors.As(err, new(proxyRefusal)) || errors.Is(err, ErrCallInDoubt)
}

// find returns what is known about a write, or the zero value. It computes the hash only if some write is tracked.
func (g *proxyGuard) find(body func() []byte) blockedWrite {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.writes) == 0 {
		return blockedWrite{}
	}
	return g.writes[sha256.Sum256(body())]
}

// record updates b with the result of a request, and returns it. The guard tracks the write for as long as its outcome is
// unknown, or a proxy keeps rejecting it.
func (g *proxyGuard) record(body func() []byte, b blockedWrite, err error) blockedWrite {
	b.update(err)
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case b.outcomeUnknown || b.rejections != nil:
		if g.writes == nil {
			g.writes = map[[sha256.Size]byte]blockedWrite{}
		}
		g.writes[sha256.Sum256(body())] = b
	case len(g.writes) > 0:
		delete(g.writes, sha256.Sum256(body()))
	}
	return b
}

// proxyRefusal is the refusal of a proxy: because of its limit, or by its firewall, which counts as a limit.
type proxyRefusal struct {
	status   int
	response error // only for a limit
}

func (b proxyRefusal) Error() string {
	if b.response != nil {
		return "a proxy rejected the request as too large: " + b.response.Error()
	}
	return fmt.Sprintf("a proxy keeps rejecting this request with the status %d, although it passes others on", b.status)
}

func (proxyRefusal) Code() string { return event.CodeTooLarge }

func (proxyRefusal) Is(target error) bool { return target == event.ErrTooLarge }

func (b proxyRefusal) Unwrap() error { return b.response }
