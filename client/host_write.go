package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file has the writes of a [Handle]. They are sent one at a time. The handle is a producer: it gives each batch a sequence
// number, by which the cluster recognises a duplicate. If the outcome of a write is unknown, for example after a timeout, the
// handle keeps its batch. It settles the batch before the next write: it sends it again with the same sequence number.

// Append writes events to the end of the run at the handle's epoch: all events or none. It retries on other
// nodes and during elections. The events are written only once.
//
// After any error except [ErrOutcomeUnknown], nothing was written. After [ErrOutcomeUnknown] the handle keeps
// the events and settles them before its next write. Do not append them again: when the next write succeeds,
// they are in the run. If the handle cannot settle them, the next write returns [ErrUnavailable], and its own
// events are neither written nor kept.
//
// A terminal event also ends the renewals.
func (h *Handle) Append(ctx context.Context, events ...event.Event) (Appended, error) {
	return h.append(ctx, nil, events)
}

// write is a batch, with the deferred children that are created together with it.
type write struct {
	event.Batch
	children []NewCall
}

func (h *Handle) append(ctx context.Context, children []NewCall, events []event.Event) (Appended, error) {
	ctx, endWrite, err := h.beginWrite(ctx, events...)
	if err != nil {
		return Appended{}, fmt.Errorf("append to run %s: %w", h.run.RunID, err)
	}
	defer endWrite()
	if err := h.settle(ctx); err != nil {
		return Appended{}, earlierWriteError(err)
	}
	return h.write(ctx, write{h.batch(events), children})
}

// Settle finds the outcome of a write that returned [ErrOutcomeUnknown], and makes the write if it was not made.
// After nil, its events are in the run. After a refusal, the handle no longer keeps them. After any other error,
// the outcome is still unknown.
func (h *Handle) Settle(ctx context.Context) error {
	ctx, endWrite, err := h.beginWrite(ctx)
	if err != nil {
		return fmt.Errorf("settle a write to run %s: %w", h.run.RunID, err)
	}
	defer endWrite()
	return h.settle(ctx)
}

// Finished has the optional fields of RUN_FINISHED. The zero value means success without a result.
type Finished struct {
	// Outcome is AG-UI's outcome: {"type":"success"}, or {"type":"interrupt",…} when the run waits for the
	// client.
	Outcome json.RawMessage `json:"outcome,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Usage   json.RawMessage `json:"usage,omitempty"`
}

// Cancelled is the end of a run after [ErrCancelRequested].
var Cancelled = Finished{Outcome: json.RawMessage(`{"type":"cancelled"}`)}

// Finish ends the run with RUN_FINISHED. The host must first close everything that it has open. Finish may be
// called again after a success or an unknown outcome. If the run was ended by the earlier call, it returns the
// same result.
func (h *Handle) Finish(ctx context.Context, f Finished) (Appended, error) {
	return h.finish(ctx, struct {
		Type     string         `json:"type"`
		ThreadID event.ThreadID `json:"threadId"`
		RunID    event.RunID    `json:"runId"`
		Finished
	}{"RUN_FINISHED", h.run.ThreadID, h.run.RunID, f})
}

// Fail ends the run with RUN_ERROR. Otherwise it works like Finish.
func (h *Handle) Fail(ctx context.Context, e event.RunError) (Appended, error) {
	return h.finish(ctx, struct {
		Type string `json:"type"`
		event.RunError
	}{"RUN_ERROR", e})
}

func (h *Handle) finish(ctx context.Context, terminal any) (Appended, error) {
	raw, err := rawjson.Marshal(terminal)
	if err != nil {
		return Appended{}, fmt.Errorf("end run %s: %w", h.run.RunID, err)
	}
	ctx, endWrite, err := h.beginWrite(ctx)
	if err != nil {
		return Appended{}, fmt.Errorf("end run %s: %w", h.run.RunID, err)
	}
	defer endWrite()
	if err := h.settle(ctx); err != nil {
		return Appended{}, err
	}
	if h.terminal != nil {
		return *h.terminal, nil
	}
	return h.write(ctx, write{Batch: h.batch([]event.Event{{Raw: raw}})})
}

// Replay sends the host's whole stream again from its first event, like [Client.Replay]. After it, continue
// with Append. Other writes of the handle wait until the replay is over.
func (h *Handle) Replay(ctx context.Context, source Source, progress func(ReplayProgress)) (ReplayResult, error) {
	if err := h.lockWrites(ctx); err != nil {
		return ReplayResult{}, fmt.Errorf("replay run %s: %w", h.run.RunID, err)
	}
	defer h.unlockWrites()
	if err := h.settle(ctx); err != nil {
		return ReplayResult{}, earlierWriteError(err)
	}
	result, err := h.c.Replay(ctx, h.run.RunID, h.run.Epoch, source, func(p ReplayProgress) {
		h.cancelIfRequested(p.CancelRequested)
		if progress != nil {
			progress(p)
		}
	})
	h.cancelIfRequested(result.CancelRequested)
	h.stopIfLost(err)
	return result, err
}

// beginWrite waits until no other write is in progress. It returns a context with the deadline for the whole call, and
// the function that ends the write. The deadline grows with the size of the events, and of an unsettled batch, which
// is sent first.
func (h *Handle) beginWrite(ctx context.Context, events ...event.Event) (context.Context, func(), error) {
	until := time.Now().Add(h.c.retryFor) // Config.RetryFor
	waiting, stop := context.WithDeadline(ctx, until)
	defer stop()
	if err := h.lockWrites(waiting); err != nil {
		return nil, nil, err
	}
	if h.unsettled != nil {
		events = append(events[:len(events):len(events)], h.unsettled.Events...)
	}
	size := 0
	for _, e := range events {
		size += len(e.Raw)
	}
	ctx, cancel := context.WithDeadline(ctx, until.Add(transferTime(size)))
	return ctx, func() { h.unlockWrites(); cancel() }, nil
}

func (h *Handle) lockWrites(ctx context.Context) error {
	select {
	case <-h.writeToken:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: an earlier write is still in progress: %w", ErrUnavailable, context.Cause(ctx))
	}
}

func (h *Handle) unlockWrites() { h.writeToken <- struct{}{} }

func (h *Handle) batch(events []event.Event) event.Batch {
	p := h.producer
	return event.Batch{Run: h.run.RunID, Epoch: &h.run.Epoch, Producer: &p, Events: events}
}

// settle sends a batch of unknown outcome again. The batch is written now if it was not written before.
func (h *Handle) settle(ctx context.Context) error {
	if h.unsettled == nil {
		return nil
	}
	if _, err := h.write(ctx, *h.unsettled); err != nil {
		return fmt.Errorf("the outcome of an earlier write must be known before the next write: %w", err)
	}
	return nil
}

// earlierWriteError converts an error of the earlier write to an error of the write after it. Nothing of the later write
// was sent, whatever happened to the earlier one.
func earlierWriteError(err error) error {
	if refusal, ok := errors.AsType[event.Refusal](err); ok {
		return fmt.Errorf("the outcome of an earlier write must be known before the next write: %w", refusal)
	}
	return fmt.Errorf("%w: %v", ErrUnavailable, err) // %v, so that errors.Is does not find ErrOutcomeUnknown
}

// write sends a batch and records its outcome.
func (h *Handle) write(ctx context.Context, b write) (Appended, error) {
	// firstAttempt is false if b is the unsettled batch, which has been sent before.
	firstAttempt, sent := h.unsettled == nil, time.Now()
	appended, err := h.sendGuarded(ctx, b)
	switch {
	case err == nil:
		// A duplicate was stored at an earlier time, so it does not show that the host still has the lease.
		if !appended.Duplicate {
			h.confirm(sent)
		}
		h.recordWritten(b.Batch, appended)
	case isRefusal(err):
		// The batch is not stored. If a proxy has rejected it, the guard may have used up its sequence number with a placeholder,
		// so that a delayed attempt cannot be stored any more (lookUpAppend). b.Producer.Seq is the next free number in any case.
		h.unsettled, h.producer.Seq = nil, b.Producer.Seq
		// If err says that this handle no longer holds the run, as after a takeover, the handle stops.
		h.stopIfLost(err)
		err = withoutUnknownOutcome(h.run.RunID, err)
	case errors.Is(err, ErrOutcomeUnknown):
		h.unsettled = &b
	case !firstAttempt:
		// This attempt wrote nothing, but the outcome of the attempt before it is still unknown.
		err = fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	return appended, err
}

// sendGuarded sends a write. If a proxy, such as a firewall, rejects it, the guard finds out whether the batch is stored.
func (h *Handle) sendGuarded(ctx context.Context, w write) (Appended, error) {
	if len(w.children) > 0 {
		return h.proxyGuard.appendWithChildren(ctx, h.c, w)
	}
	return h.proxyGuard.append(ctx, h.c, w.Batch)
}

// recordWritten moves on to the next sequence number after a stored batch. If the batch has ended the run, it stops the handle.
func (h *Handle) recordWritten(b event.Batch, appended Appended) {
	h.producer.Seq++
	h.unsettled = nil
	h.cancelIfRequested(appended.CancelRequested)
	for _, e := range b.Events {
		if e, err := event.ParseEvent(e.Raw); err == nil && e.Header.Type.Terminal() {
			h.terminal = &appended
			h.stop(context.Canceled)
		}
	}
}

func isRefusal(err error) bool {
	var refusal event.Refusal
	return errors.As(err, &refusal)
}

// withoutUnknownOutcome removes [ErrOutcomeUnknown] from a refusal when the refusal proves that nothing was written. The
// cluster first checks the run and its epoch, then looks for a duplicate, and then checks all else. So after a refusal
// from the last group, it has found no duplicate, and no earlier attempt was carried out.
func withoutUnknownOutcome(run event.RunID, err error) error {
	var refusal event.Refusal
	if !errors.Is(err, ErrOutcomeUnknown) || !errors.As(err, &refusal) {
		return err
	}
	switch refusal.Code() {
	case event.CodeRunNotFound, event.CodeRunDeleted, event.CodeEpochRequired, event.CodeFenced:
		// These refusals come before the search for a duplicate, so an earlier attempt may still have been stored.
		return err
	}
	return fmt.Errorf("append to run %s: %w", run, refusal)
}
