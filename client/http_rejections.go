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

// blockedAfter is for how long a write gets pages, while runlog answers other requests, until it counts as rejected.
// A firewall then objects to its content.
const blockedAfter = time.Minute

// series is a row of moments without a pause of half of blockedAfter.
type series struct {
	mu          sync.Mutex
	since, last time.Time
}

// extend adds the present moment.
func (s *series) extend() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.last) >= blockedAfter/2 {
		s.since = now
	}
	s.last = now
}

// isLong reports whether the series has lasted for blockedAfter, and still goes on.
func (s *series) isLong() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.last) < blockedAfter/2 && time.Since(s.since) >= blockedAfter
}

// blockades has what a handle knows about its writes that have got no answer from runlog yet, by the hash of their body.
type blockades struct {
	mu     sync.Mutex
	writes map[[sha256.Size]byte]blockade
}

type blockade struct {
	pages   *series // those in a row. It is nil if the last call has ended in another way
	status  int     // of the last page
	unknown bool    // an attempt may have been carried out
	// rejection is set while a look-up has no outcome. The write is not sent again, because it could meet its own fence.
	rejection error
}

// isFinal reports whether the pages have lasted so long that they are no passing fault.
func (b blockade) isFinal(s *servers) bool {
	return b.pages != nil && b.pages.isLong() && s.served.isLong()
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
func (bs *blockades) send(s *servers, w guardedWrite) error {
	b := bs.find(w.body)
	rejection := cmp.Or[error](b.rejection, blocked{status: b.status})
	if b.rejection == nil && !b.isFinal(s) {
		err := w.send()
		limit, isOver := errors.AsType[overLimit](err)
		if b = bs.note(w.body, b, err); !isOver {
			return err
		}
		rejection = blocked{status: limit.Status, page: limit.Problem}
	}
	err := w.lookUp(rejection, b.unknown)
	switch b.rejection = nil; {
	case err == nil || errors.As(err, new(blocked)) || errors.Is(err, ErrCallInDoubt):
	case !b.unknown && isLasting(foreign(err)): // the proxy blocks the whole route
		err = rejection
	case w.giveUp != nil && isLasting(foreign(err)) && b.isFinal(s):
		err = w.giveUp(rejection)
	default: // %v, so that errors.As does not find the rejection
		b.rejection = rejection
		err = fmt.Errorf("%v: %w: %w", rejection, ErrOutcomeUnknown, err)
	}
	bs.note(w.body, b, err)
	return err
}

func (bs *blockades) find(body func() []byte) blockade {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if len(bs.writes) == 0 {
		return blockade{}
	}
	return bs.writes[sha256.Sum256(body())]
}

// note adds the end of a call to what was known about its write.
func (bs *blockades) note(body func() []byte, b blockade, err error) blockade {
	b.unknown = err != nil && !refused(err) && (b.unknown || errors.Is(err, ErrOutcomeUnknown))
	if p := foreign(err); isLasting(p) && !refused(err) {
		b.pages, b.status = cmp.Or(b.pages, new(series)), p.Status
		b.pages.extend()
	} else {
		b.pages = nil
	}
	bs.mu.Lock()
	defer bs.mu.Unlock()
	switch {
	case b.unknown || b.pages != nil:
		if bs.writes == nil {
			bs.writes = map[[sha256.Size]byte]blockade{}
		}
		bs.writes[sha256.Sum256(body())] = b
	case len(bs.writes) > 0:
		delete(bs.writes, sha256.Sum256(body()))
	}
	return b
}

// Appender makes the numbered appends of one producer that repeats each append until it is written or refused. Unlike
// [Client.Append], it returns [event.ErrTooLarge] if a proxy rejects a batch for good, and a node says that it is not stored.
// A [Handle] does this by itself. The zero value is ready to use.
type Appender struct{ blockades blockades }

// Append writes a batch, which must have a producer. If an attempt of a rejected batch can still arrive, Append stores a
// RAW event in its place, and raises b.Producer.Seq.
func (a *Appender) Append(ctx context.Context, c *Client, b event.Batch) (Appended, error) {
	return a.blockades.append(ctx, c, b)
}

func (bs *blockades) append(ctx context.Context, c *Client, b event.Batch) (done Appended, err error) {
	err = bs.send(c.servers, guardedWrite{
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
	if b.Expect, b.Events = &noTail, []event.Event{{Raw: []byte(fenceEvent)}}; unknown {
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

func callInDoubt(rejection error) error {
	return fmt.Errorf("%v, but %w: %w", rejection, ErrCallInDoubt, ErrOutcomeUnknown)
}

// lookUpCalls sends calls with an input that a node rejects. So it creates no child, and answers with those that exist.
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
		return nil, callInDoubt(rejection)
	}
	if missing == len(states) {
		return nil, rejection
	}
	return states, nil
}

// blocked is the refusal of a proxy: because of its limit, or by its firewall, which counts as a limit.
type blocked struct {
	status int
	page   error // only for a limit
}

func (b blocked) Error() string {
	if b.page != nil {
		return "a proxy rejected the request as too large: " + b.page.Error()
	}
	return fmt.Sprintf("a proxy keeps rejecting this request with the status %d, although it passes others on", b.status)
}

func (blocked) Code() string { return event.CodeTooLarge }

func (blocked) Is(target error) bool { return target == event.ErrTooLarge }

func (b blocked) Unwrap() error { return b.page }
