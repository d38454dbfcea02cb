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
//
// A refusal promises that nothing was written, but an earlier attempt may have passed the proxy. So the client first asks
// a node about the write, with a request that does not have its content. That request is the look-up.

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
	rejections *streak // the proxy responses in a row. It is nil if the last call has ended in another way
	status     int     // of the last proxy response
	unknown    bool    // an attempt may have been carried out
	// rejection is set while a look-up has no outcome. The write is not sent again, because it could meet its own fence.
	rejection error
}

// isFinal reports whether the proxy responses have lasted so long that they are no passing fault.
func (b blockedWrite) isFinal(s *servers) bool {
	return b.rejections != nil && b.rejections.isLong() && s.successes.isLong()
}

// guardedWrite is a write that a proxy may reject. A proxy knows nothing about earlier attempts, so only a node can say
// whether the write was carried out.
type guardedWrite struct {
	body func() []byte
	send func() error
	// lookUp asks a node about the write without sending its content. It returns the rejection if nothing was written.
	// With unknown, an attempt can still arrive.
	lookUp func(rejection error, unknown bool) error
	// giveUp, if it is set, makes the error of a write with an unknown outcome whose look-up is blocked for good, too.
	giveUp func(rejection error) error
}

// send makes a write. If a proxy rejects it for good, the error is a refusal only if nothing was written.
func (g *proxyGuard) send(s *servers, w guardedWrite) error {
	b := g.find(w.body)
	rejection := cmp.Or[error](b.rejection, proxyRefusal{status: b.status})
	if b.rejection == nil && !b.isFinal(s) {
		err := w.send()
		limit, isOver := errors.AsType[overLimit](err)
		b = g.record(w.body, b, err)
		if !isOver {
			return err
		}
		rejection = proxyRefusal{status: limit.Status, response: limit.Problem}
	}
	err := w.lookUp(rejection, b.unknown)
	b.rejection = nil
	switch {
	case err == nil || errors.As(err, new(proxyRefusal)) || errors.Is(err, ErrCallInDoubt): // the look-up has an outcome
	case !b.unknown && isLasting(asProxyResponse(err)): // the proxy blocks the whole route
		err = rejection
	case w.giveUp != nil && isLasting(asProxyResponse(err)) && b.isFinal(s):
		err = w.giveUp(rejection)
	default: // %v, so that errors.As does not find the rejection
		b.rejection = rejection
		err = fmt.Errorf("%v: %w: %w", rejection, ErrOutcomeUnknown, err)
	}
	g.record(w.body, b, err)
	return err
}

func (g *proxyGuard) find(body func() []byte) blockedWrite {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.writes) == 0 {
		return blockedWrite{}
	}
	return g.writes[sha256.Sum256(body())]
}

// record adds the end of a call to what was known about its write.
func (g *proxyGuard) record(body func() []byte, b blockedWrite, err error) blockedWrite {
	b.unknown = err != nil && !isRefusal(err) && (b.unknown || errors.Is(err, ErrOutcomeUnknown))
	if p := asProxyResponse(err); isLasting(p) && !isRefusal(err) {
		b.rejections, b.status = cmp.Or(b.rejections, new(streak)), p.Status
		b.rejections.extend()
	} else {
		b.rejections = nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case b.unknown || b.rejections != nil:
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

// Append writes a batch, which must have a producer. If an attempt of a rejected batch can still arrive, Append stores a
// RAW event instead, and raises b.Producer.Seq.
func (a *Appender) Append(ctx context.Context, c *Client, b event.Batch) (Appended, error) {
	return a.proxyGuard.append(ctx, c, b)
}

func (g *proxyGuard) append(ctx context.Context, c *Client, b event.Batch) (done Appended, err error) {
	err = g.send(c.servers, guardedWrite{
		body: func() []byte { return batchBody(b.Events) },
		send: func() (err error) { done, err = c.Append(ctx, b); return err },
		lookUp: func(rejection error, unknown bool) (err error) {
			done, err = lookUpAppend(ctx, c, b, rejection, unknown)
			return err
		},
	})
	return done, err
}

const fenceEvent = `{"type":"RAW","source":"runlog","event":{"omitted":"an append that a proxy has rejected"}}`

// lookUpAppend sends another event with the producer number of a batch. A node checks that number before the expected
// offset. If an attempt can still arrive, the event is stored as a fence: it uses the number up.
func lookUpAppend(ctx context.Context, c *Client, b event.Batch, rejection error, unknown bool) (Appended, error) {
	noTail := event.Offset(1<<53 - 1) // no run has this tail, so nothing is written
	b.Expect, b.Events = &noTail, []event.Event{{Raw: []byte(fenceEvent)}}
	if unknown {
		b.Expect = nil
	}
	_, err := c.Append(ctx, b)
	switch {
	case err == nil:
		b.Producer.Seq++
		fallthrough
	case errors.Is(err, event.ErrOffsetConflict), errors.Is(err, event.ErrRunEnded):
		return Appended{}, fmt.Errorf("append to run %s: %w", b.Run, rejection)
	case !errors.Is(err, event.ErrProducerConflict):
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

// lookUpCalls sends calls with an input that a node rejects. So it creates no child, and responds with those that exist.
func lookUpCalls(ctx context.Context, h *Handle, calls []NewCall, rejection error, unknown bool) ([]event.Call, error) {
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
		if c.Ended && c.EndedAt == 0 {
			states[i].Error = event.CodeTooLarge + ": " + rejection.Error()
			missing++
		}
	}
	if unknown && missing > 0 {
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
