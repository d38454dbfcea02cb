package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/event"
)

// When a proxy rejects an append for good (http_proxy_rejected_writes.go), the client must find out whether an earlier attempt has
// passed. This file asks a node about that, without sending the events.
//
// An earlier attempt can also still be on its way, and arrive after this look-up. To prevent that, the look-up stores a small
// placeholder event, the fence, under the append's producer sequence number. The cluster accepts each number only once, so it then
// refuses the late attempt.

// Appender makes the numbered appends of one producer that repeats each append until it is written or refused. Unlike
// [Client.Append], it returns [event.ErrTooLarge] if a proxy rejects a batch for good, and a node says that it is not stored.
// A [Handle] does this by itself. The zero value is ready to use.
type Appender struct{ proxyGuard proxyGuard }

// Append writes a batch, which must have a producer. If a proxy rejects the batch while an earlier attempt can still arrive,
// Append stores a small RAW event under the batch's sequence number, so that the attempt fails. It then raises b.Producer.Seq.
func (a *Appender) Append(ctx context.Context, c *Client, b event.Batch) (Appended, error) {
	return a.proxyGuard.append(ctx, c, b)
}

// append sends a batch. The guard recognises a repeated batch by its body, and calls lookUp if a proxy rejects it for good.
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

// impossibleTail is a tail that no run has. An append that expects it writes nothing.
const impossibleTail = event.Offset(1<<53 - 1)

// lookUpAppend finds out whether a batch is stored. It appends fenceEvent with the batch's producer sequence number. A
// node checks that number before anything about the offset, so a producer conflict proves that the batch is stored.
//
// Usually the append has an impossible expected offset, so it stores nothing. If outcomeUnknown is true, an earlier attempt
// can still arrive. The append then has no expected offset, so that it stores the fence.
func lookUpAppend(ctx context.Context, c *Client, b event.Batch, rejection error, outcomeUnknown bool) (Appended, error) {
	b.Expect, b.Events = new(impossibleTail), []event.Event{{Raw: []byte(fenceEvent)}}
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
	return locateStoredBatch(ctx, c, b) // the number is used
}

// locateStoredBatch returns the result for a batch that is stored already. An append that must fail reveals the run's tail.
func locateStoredBatch(ctx context.Context, c *Client, probe event.Batch) (Appended, error) {
	probe.Producer, probe.Expect = nil, new(impossibleTail)
	_, err := c.Append(ctx, probe)
	if conflict, ok := errors.AsType[*event.OffsetConflict](err); ok {
		return Appended{Tail: conflict.Tail, Duplicate: true}, nil
	}
	if ended, ok := errors.AsType[*event.RunEnded](err); ok {
		return Appended{Tail: ended.TerminalOffset + 1, Duplicate: true}, nil
	}
	// The error is not wrapped. It is that of the probe, and errors.Is must not take it for a refusal of the events.
	return Appended{}, fmt.Errorf("the events are stored, but their tail is unknown: %v", err)
}
