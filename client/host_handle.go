package client

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
)

// ErrCancelRequested is the cause of a [Handle]'s ended context when somebody has requested the end of the run.
// The host should then stop its work, close what it has open and call [Handle.Finish] with [Cancelled]. If it
// does not do so in time, the cluster ends the run.
var ErrCancelRequested = errors.New("the run was asked to end")

// ErrRunTimeout matches the errors that say that a run has failed because of its timeout: those of [Client.Result] and of
// package steps. A [Handle] hears of a timeout as [ErrCancelRequested]. The cluster then ends the run itself, and refuses
// the host's terminal event with [event.ErrRunEnded].
var ErrRunTimeout = errors.New("the run has timed out")

// ErrReleased is the cause of a Handle's ended context when the host itself has released the run.
var ErrReleased = errors.New("the host released the run")

// Handle lets a host write to a run and keeps the run's lease. Get one with [Client.Start], [Client.Takeover]
// or [Client.Hold], and close it when it is no longer needed. All handles of a client with the same holder
// renew their leases together in the background.
//
// A handle does not depend on one connection or one node. It keeps working after a restart of any node, or of
// all nodes. Each call returns within Config.RetryFor. An error says whether the events were written.
//
// All methods may be called from any goroutine. Writes are sent one after another, in the order of the calls.
type Handle struct {
	c   *Client
	run event.Run

	skippedMs *int64 // how far tests had moved the node's clock: see [Handle.SkippedMs]

	// ctx belongs to the run, like the context of a request in net/http. It lives longer than a single call.
	ctx    context.Context
	cancel context.CancelCauseFunc

	renewer *renewer    // shared by the client's handles of this holder
	unwatch func() bool // stops watching the context that the handle was made with

	confirmed atomic.Pointer[time.Time] // when the last request was sent whose response has confirmed the lease

	proxyGuard proxyGuard // tracks writes without a response from runlog, which a proxy may be blocking

	// writeToken is a lock for the writes, for which a caller can stop waiting when its context ends.
	writeToken chan struct{} // contains a token while no write is in progress
	// Only the goroutine that has taken the token may use the fields below.
	producer event.Producer // the id and the next sequence number, by which the cluster recognises a repeated append
	// unsettled is a batch whose outcome is unknown. Before any other write, the handle settles it: it sends the batch
	// again until the cluster says whether it is stored.
	unsettled *write
	terminal  *Appended // set when this handle has written the terminal event
}

// Start creates a run and acquires its lease for n.Holder, which is required. It renews the lease until the run
// ends, the handle is released or closed, or ctx is done. If the run already exists in the same thread, Start
// acquires it at a new epoch. Handle.Run then gives the current tail.
func (c *Client) Start(ctx context.Context, n NewRun) (*Handle, error) {
	if n.Holder == "" {
		return nil, errors.New("start run: a holder is required")
	}
	requestedAt := time.Now()
	run, err := c.CreateRun(ctx, n)
	if err != nil {
		return nil, err
	}
	return c.newHandle(ctx, run.Run, requestedAt, requestedAt).withSkips(run.SkippedMs), nil
}

// Takeover says how to take over a run.
type Takeover struct {
	Holder event.HolderID // required
	// LeaseMs is the duration of the lease. 0 means the server's default.
	LeaseMs int64
	// Wait is how long to wait until another holder's live lease ends. 0 means no waiting.
	Wait time.Duration
	// Steal takes the lease although it is still live, if the run is at this epoch. nil means that a live lease
	// is not taken.
	Steal *event.Epoch
	// Agent must be the name with which the run was created.
	Agent event.AgentName
	// Retries says that the host can continue a run from [Client.Retry] without repeating the effects of the failed one.
	// Set it if package steps gets the handle. Without it, such a run is refused with [event.ErrNotReady].
	Retries bool
}

// Takeover acquires an open run at a new epoch and returns a handle, like [Client.Start]. The previous holder
// can no longer write. Handle.Run gives the tail and what is open there. The host can either append what comes
// next, or send its whole stream again with [Handle.Replay].
//
// Refusals:
//
//   - [event.ErrLeaseHeld], when another holder still has a live lease after the wait;
//   - [event.ErrRunEnded], when the run has already ended;
//   - [event.ErrNotReady], when the run still waits, or is for another agent;
//   - [event.ErrRunNotFound] and [event.ErrRunDeleted];
//   - [event.ErrFenced], when the run is no longer at the epoch in t.Steal.
func (c *Client) Takeover(ctx context.Context, id event.RunID, t Takeover) (*Handle, error) {
	if t.Holder == "" {
		return nil, fmt.Errorf("take over run %s: a holder is required", id)
	}
	// Read the run, and with it the thread, before acquiring the lease. After that nothing may fail any more.
	run, err := c.Run(ctx, id, View{})
	if err != nil {
		return nil, fmt.Errorf("take over: %w", err)
	}
	requestedAt := time.Now()
	run, skippedMs, err := c.takeLease(ctx, run, t)
	if err != nil {
		return nil, fmt.Errorf("take over run %s: %w", id, err)
	}
	return c.newHandle(ctx, run, requestedAt, requestedAt).withSkips(skippedMs), nil
}

// newHandle makes the handle of a lease, and starts its renewals. acquired is the estimated start of the lease, from which the
// first renewal is timed. requestedAt is when the request for the lease was sent, so the lease cannot be older. acquired is
// later than that if a claim has waited for a run.
func (c *Client) newHandle(ctx context.Context, run event.Run, acquired, requestedAt time.Time) *Handle {
	h := &Handle{c: c, run: run, writeToken: make(chan struct{}, 1)}
	h.writeToken <- struct{}{}
	h.confirm(requestedAt)
	// Each epoch of a holder belongs to one handle, so the sequence numbers start again with each epoch. A host
	// that comes back many times still counts as one producer of the run.
	h.producer = event.Producer{ID: event.ProducerID(run.Lease.Holder), Epoch: uint64(run.Epoch)}
	h.ctx, h.cancel = context.WithCancelCause(ctx)
	h.cancelIfRequested(run.CancelRequested)
	// join also sets h.renewer and h.unwatch.
	c.renewers.join(ctx, h, acquired)
	return h
}

func (h *Handle) leaseTime() time.Duration {
	return time.Duration(h.run.Lease.LeaseMs) * time.Millisecond
}

// LeaseConfirmed reports whether the cluster has confirmed the lease in the response to a recent request: one that was sent
// less than a third of the lease's time ago. Only a steal can then have replaced this host.
func (h *Handle) LeaseConfirmed() bool { return time.Since(*h.confirmed.Load()) < h.leaseTime()/3 }

// confirm records that the cluster has accepted a request that was sent at this time or later.
func (h *Handle) confirm(sent time.Time) { h.confirmed.Store(&sent) }

// Run returns the run as it was when the handle acquired it, with its thread, epoch, tail and everything that
// was open.
func (h *Handle) Run() event.Run { return h.run }

// Client returns the client that made the handle.
func (h *Handle) Client() *Client { return h.c }

// Epoch returns the epoch at which the handle writes.
func (h *Handle) Epoch() event.Epoch { return h.run.Epoch }

// Context returns the context for the agent's work. It descends from the context that the handle was made with.
// It ends as soon as the handle learns that the work should stop. context.Cause then gives the reason:
//
//   - [ErrCancelRequested], when somebody has requested the end of the run, or its time is over;
//   - a *[event.Fenced], when another host has taken the run over;
//   - a *[event.RunEnded], when the cluster has ended the run;
//   - [event.ErrRunDeleted], when the run was deleted;
//   - [ErrReleased], when this host has released the run;
//   - context.Canceled, when this host has ended the run or closed the handle.
//
// To write after this context has ended, use another context. This works as long as the handle still holds the
// run.
func (h *Handle) Context() context.Context { return h.ctx }

// Close ends the renewals, but does not release the run: the lease expires when its time is over. Closing the
// last handle of a holder also waits for the goroutines that renew the leases. Close may be called twice, and
// after the run has ended.
func (h *Handle) Close() {
	h.stop(context.Canceled)
	h.renewer.wait()
}

// stop cancels the handle's context and ends the renewals.
func (h *Handle) stop(why error) {
	h.cancel(why)
	h.unwatch()
	h.renewer.leave(h)
}

// Release gives up the lease, so that another host can take the run over at once. Use it for a planned stop.
// The run stays open for takeoverMs. If takeoverMs is nil, it stays open for one minute or for its own takeover
// window, whichever is longer. Release waits for a write in progress, and first settles a write of unknown
// outcome.
func (h *Handle) Release(ctx context.Context, takeoverMs *int64) error {
	ctx, done, err := h.beginWrite(ctx)
	if err != nil {
		return fmt.Errorf("release run %s: %w", h.run.RunID, err)
	}
	defer done()
	if err := h.settle(ctx); err != nil {
		return fmt.Errorf("release run %s: %w", h.run.RunID, err)
	}
	if err := h.c.Release(ctx, h.run.RunID, h.run.Epoch, takeoverMs); err != nil {
		h.stopIfLost(err)
		return err
	}
	h.stop(ErrReleased)
	return nil
}

// cancelIfRequested cancels the handle's context if somebody has requested the end of the run. The lease is still renewed.
func (h *Handle) cancelIfRequested(cancel bool) {
	if cancel {
		h.cancel(ErrCancelRequested)
	}
}

// stopIfLost ends the work if err says that this handle no longer holds the run.
func (h *Handle) stopIfLost(err error) {
	var fenced *event.Fenced
	var ended *event.RunEnded
	switch {
	case errors.As(err, &fenced):
		h.stop(fenced)
	case errors.As(err, &ended):
		h.stop(ended)
	case errors.Is(err, event.ErrRunDeleted):
		h.stop(event.ErrRunDeleted)
	}
}
