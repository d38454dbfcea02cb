package client

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// A proxy can reject one write for good: because of its size, or because a firewall objects to its content. A host that
// retries would then never get on. This file detects such a write, and turns the rejection into the refusal too_large.
// It does so for appends, and for the calls that create child runs.
//
// A refusal promises that nothing was written, but an earlier attempt may have passed the proxy. So the client first asks
// a node about the write, with a request that does not have its content. That request is the look-up.
//
// An earlier attempt can also still be on its way, and arrive after the look-up. To prevent that for an append, the
// look-up stores a small placeholder event, the fence, under the append's producer sequence number. The cluster accepts
// each number only once, so it then refuses the late attempt.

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
	// rejection is set if a look-up has failed, and must be repeated. Until it succeeds, the write itself is not sent
	// again, because the failed look-up may have stored a fence under the write's sequence number.
	rejection error
}

// isFinal reports whether a proxy has rejected this write for blockedAfter, while the client's other requests have
// succeeded. The rejection is then about this write, and is no outage.
func (b blockedWrite) isFinal(s *servers) bool {
	return b.rejections != nil && b.rejections.isLong() && s.successes.isLong()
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
	b := g.find(w.body)
	rejection := cmp.Or[error](b.rejection, proxyRefusal{status: b.status})
	// The usual case: no look-up is pending, and the write does not count as blocked. So send it.
	if b.rejection == nil && !b.isFinal(s) {
		err := w.send()
		limit, isOver := errors.AsType[overLimit](err)
		b = g.record(w.body, b, err)
		if !isOver {
			return err
		}
		// The request is over the proxy's size limit. That is final at once, without the wait for blockedAfter.
		rejection = proxyRefusal{status: limit.Status, response: limit.Problem}
	}
	// The proxy rejects the write for good. Find out whether an earlier attempt has passed.
	err := w.lookUp(rejection, b.outcomeUnknown)
	b.rejection = nil
	switch {
	case err == nil || errors.As(err, new(proxyRefusal)) || errors.Is(err, ErrCallInDoubt):
		// A node has responded: the write is stored, or it is not, or a child may still be created. That is the result.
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
	// An unknown outcome stays unknown through later failures. Only a success or a refusal resolves it.
	b.outcomeUnknown = err != nil && !isRefusal(err) && (b.outcomeUnknown || errors.Is(err, ErrOutcomeUnknown))
	if p := asProxyResponse(err); isLasting(p) && !isRefusal(err) {
		b.rejections, b.status = cmp.Or(b.rejections, new(streak)), p.Status
		b.rejections.extend()
	} else {
		b.rejections = nil
	}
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

// Appender makes the numbered appends of one producer that repeats each append until it is written or refused. Unlike
// [Client.Append], it returns [event.ErrTooLarge] if a proxy rejects a batch for good, and a node says that it is not stored.
// A [Handle] does this by itself. The zero value is ready to use.
type Appender struct{ proxyGuard proxyGuard }

// Append writes a batch, which must have a producer. If a proxy rejects the batch while an earlier attempt can still arrive,
// Append stores a small RAW event under the batch's sequence number, so that the attempt fails. It then raises b.Producer.Seq.
func (a *Appender) Append(ctx context.Context, c *Client, b event.Batch) (Appended, error) {
	return a.proxyGuard.append(ctx, c, b)
}

func (g *proxyGuard) append(ctx context.Context, c *Client, b event.Batch) (done Appended, err error) {
	err = g.send(c.servers, guardedWrite{
		body: func() []byte { return batchBody(b.Events) },
		send: func() (err error) { done, err = c.Append(ctx, b); return err },
		lookUp: func(rejection error, outcomeUnknown bool) (err error) {
			done, err = lookUpAppend(ctx, c, b, rejection, outcomeUnknown)
			return err
		},
	})
	return done, err
}

// fenceEvent is the placeholder that uses up the sequence number of a rejected append.
const fenceEvent = `{"type":"RAW","source":"runlog","event":{"omitted":"an append that a proxy has rejected"}}`

// lookUpAppend finds out whether a batch is stored. It appends fenceEvent with the batch's producer sequence number. A
// node checks that number before anything about the offset, so a producer conflict proves that the batch is stored.
//
// Usually the append has an impossible expected offset, so it stores nothing. If outcomeUnknown is true, an earlier attempt
// can still arrive. The append then has no expected offset, so that it stores the fence.
func lookUpAppend(ctx context.Context, c *Client, b event.Batch, rejection error, outcomeUnknown bool) (Appended, error) {
	noTail := event.Offset(1<<53 - 1) // no run has this tail, so nothing is written
	b.Expect, b.Events = &noTail, []event.Event{{Raw: []byte(fenceEvent)}}
	if outcomeUnknown {
		b.Expect = nil
	}
	_, err := c.Append(ctx, b)
	switch {
	case err == nil:
		// The fence is stored, so the batch is not, and never will be. The producer's next append needs the next number.
		b.Producer.Seq++
		fallthrough
	case errors.Is(err, event.ErrOffsetConflict), errors.Is(err, event.ErrRunEnded):
		// The number was still free, so the batch is not stored.
		return Appended{}, fmt.Errorf("append to run %s: %w", b.Run, rejection)
	case !errors.Is(err, event.ErrProducerConflict):
		// The look-up itself has failed.
		return Appended{}, err
	}
	// The number is used, so the batch is stored. Another append that must fail reveals the run's tail.
	b.Producer, b.Expect = nil, &noTail
	_, err = c.Append(ctx, b)
	if conflict, ok := errors.AsType[*event.OffsetConflict](err); ok {
		return Appended{Tail: conflict.Tail, Duplicate: true}, nil
	}
	if ended, ok := errors.AsType[*event.RunEnded](err); ok {
		return Appended{Tail: ended.TerminalOffset + 1, Duplicate: true}, nil
	}
	return Appended{}, fmt.Errorf("the events are stored, but their tail is unknown: %v", err) // %v, because err is not about them
}

// ErrCallInDoubt says that a proxy rejects calls for good, and that an earlier attempt can still create their children. Only the
// end of the run prevents that, so the calls must not count as failed. It comes with [ErrOutcomeUnknown].
var ErrCallInDoubt = errors.New("an earlier attempt may still create the child")

func unknownCallOutcome(rejection error) error {
	return fmt.Errorf("%v, but %w: %w", rejection, ErrCallInDoubt, ErrOutcomeUnknown)
}

// lookUpCalls finds out which of the calls have a child run already. It sends their keys with the JSON value false as input.
// An input must be an object, so the node creates no child. For a key whose child exists, it ignores the input, and
// responds with the state of that call.
func lookUpCalls(ctx context.Context, h *Handle, calls []NewCall, rejection error, outcomeUnknown bool) ([]event.Call, error) {
	probes := make([]NewCall, len(calls))
	for i := range calls {
		probes[i] = NewCall{Key: calls[i].Key, Input: []byte("false")}
	}
	states, err := sendCalls(ctx, h, probes)
	if err != nil {
		return nil, err
	}
	missing := 0
	for i, c := range states {
		// A call that has ended without an end time has no child: the node has rejected the invalid input.
		if c.Ended && c.EndedAt == 0 {
			states[i].Error = event.CodeTooLarge + ": " + rejection.Error()
			missing++
		}
	}
	if outcomeUnknown && missing > 0 {
		// An earlier attempt may still create the missing children, and calls have no fence.
		return nil, unknownCallOutcome(rejection)
	}
	if missing == len(states) {
		return nil, rejection
	}
	return states, nil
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
