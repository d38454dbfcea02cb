package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
	"github.com/runlog/runlog/internal/sleep"
)

// This file has the single requests that acquire, renew and release a lease, and those that cancel a run.

// Acquisition says how to acquire a lease or a lock.
type Acquisition struct {
	Holder event.HolderID // required
	// LeaseMs is the duration of the lease. 0 means the server's default.
	LeaseMs int64
	// Wait is how long to wait until another holder's live lease ends. 0 means no waiting.
	Wait time.Duration
	// IfEpoch is only for a run's lease. If the run is not at this epoch, the request fails with
	// [event.ErrFenced].
	IfEpoch *event.Epoch
	// Steal takes the lease although it is still live. It requires IfEpoch.
	Steal bool
	// Agent is only for a run's lease. It must be the name with which the run was created.
	Agent event.AgentName
	// Retries says that the holder can continue the retry of a failed run: see [Takeover].
	Retries bool
}

// Lease is the result of an acquisition or a renewal.
type Lease struct {
	Epoch event.Epoch `json:"epoch"`
	// ExpiresInMs is the remaining time of the lease, counted from a moment between the request and the response.
	ExpiresInMs int64 `json:"expiresInMs"`
	// Tail and Open describe the run. They are set only when a run's lease was acquired.
	Tail event.Offset `json:"tail"`
	Open *event.Open  `json:"open"`
	// CancelRequested is set in the response to a renewal if somebody has requested the end of the run.
	CancelRequested bool `json:"cancelRequested"`
	// SkippedMs is as in [ClaimedRun]. It is set only when a run's lease was acquired.
	SkippedMs *int64 `json:"skippedMs,omitempty"`
}

// leases has the calls about leases and locks. A lock is a lease that belongs to a name, not to a run.
type leases struct{ *servers }

// Acquire acquires a run's lease at a new epoch. The caller must renew it. A host should use [Client.Takeover],
// which also renews the lease. Refusals: [event.ErrLeaseHeld], [event.ErrRunEnded], [event.ErrFenced],
// [event.ErrNotReady], [event.ErrRunNotFound], [event.ErrRunDeleted].
func (c *leases) Acquire(ctx context.Context, run event.RunID, a Acquisition) (Lease, error) {
	got, err := c.acquire(ctx, runPath(run, "/lease"), a)
	if err != nil {
		return Lease{}, fmt.Errorf("acquire run %s: %w", run, err)
	}
	return got, nil
}

// acquire sends requests until the lease is granted or the wait is over. All attempts use the same
// Idempotency-Key. Each attempt waits on the server for less than the attempt's time limit.
func (c *leases) acquire(ctx context.Context, path string, a Acquisition) (Lease, error) {
	header := http.Header{"Idempotency-Key": {rand.Text()}}
	deadline := time.Now().Add(a.Wait)
	for {
		wait := max(0, min(time.Until(deadline), c.defaultAttemptTimeout/2))
		body, err := rawjson.Marshal(struct {
			Holder  event.HolderID  `json:"holder"`
			LeaseMs int64           `json:"leaseMs,omitempty"`
			WaitMs  int64           `json:"waitMs,omitempty"`
			IfEpoch *event.Epoch    `json:"ifEpoch,omitempty"`
			Steal   bool            `json:"steal,omitempty"`
			Agent   event.AgentName `json:"agent,omitempty"`
			Retries bool            `json:"retries,omitempty"`
		}{a.Holder, a.LeaseMs, wait.Milliseconds(), a.IfEpoch, a.Steal, a.Agent, a.Retries})
		if err != nil {
			return Lease{}, err
		}
		resp, err := c.do(ctx, &call{method: http.MethodPost, path: path, header: header, body: body, repeatable: true})
		// The server's wait is over, and another holder still has the lease. If a.Wait has time left, ask again after a pause.
		if errors.Is(err, event.ErrLeaseHeld) && time.Now().Before(deadline) && sleep.For(ctx, 50*time.Millisecond) == nil {
			continue
		}
		if err != nil {
			return Lease{}, err
		}
		var got Lease
		return got, decode(resp, &got)
	}
}

// Renew extends a run's lease by leaseMs from now. 0 means the duration with which it was acquired. Refusals:
// [event.ErrFenced], [event.ErrRunEnded], [event.ErrRunNotFound], [event.ErrRunDeleted].
func (c *leases) Renew(ctx context.Context, run event.RunID, epoch event.Epoch, leaseMs int64) (Lease, error) {
	got, err := c.renew(ctx, runPath(run, "/lease"), epoch, leaseMs, 0)
	if err != nil {
		return Lease{}, fmt.Errorf("renew run %s: %w", run, err)
	}
	return got, nil
}

// renew renews a lease or a lock. timeout limits one attempt. 0 means Config.AttemptTimeout.
func (c *leases) renew(ctx context.Context, path string, epoch event.Epoch, leaseMs int64, timeout time.Duration) (Lease, error) {
	body, err := rawjson.Marshal(struct {
		LeaseMs int64 `json:"leaseMs,omitempty"`
	}{leaseMs})
	if err != nil {
		return Lease{}, err
	}
	resp, err := c.do(ctx, &call{method: http.MethodPut, path: path, header: epochHeader(epoch), body: body, repeatable: true, timeout: timeout})
	if err != nil {
		return Lease{}, err
	}
	var got Lease
	return got, decode(resp, &got)
}

func epochHeader(epoch event.Epoch) http.Header {
	return http.Header{"Run-Epoch": {strconv.FormatUint(uint64(epoch), 10)}}
}

// Release gives up a run's lease. The run stays open for takeoverMs. If takeoverMs is nil, it stays open for
// one minute or for its own takeover window, whichever is longer. Refusal: [event.ErrFenced], when another host
// has the run.
func (c *leases) Release(ctx context.Context, run event.RunID, epoch event.Epoch, takeoverMs *int64) error {
	q := url.Values{}
	if takeoverMs != nil {
		q.Set("takeoverMs", strconv.FormatInt(*takeoverMs, 10))
	}
	_, err := c.do(ctx, &call{method: http.MethodDelete, path: runPath(run, "/lease"), query: q, header: epochHeader(epoch), repeatable: true})
	if err != nil {
		return fmt.Errorf("release run %s: %w", run, err)
	}
	return nil
}

// Cancel requests the end of a run. A [Handle] learns of it at once, and other holders from their next responses.
// The cluster ends the run itself if the holder has not ended it within the given time (0: at once), or if no lease is
// live. Refusals: [event.ErrRunEnded], [event.ErrRunNotFound], [event.ErrRunDeleted].
func (c *leases) Cancel(ctx context.Context, id event.RunID, reason string, within time.Duration) (event.Run, error) {
	return c.cancel(ctx, id, reason, within, false)
}

// CancelWithQuestions is Cancel, after which no approval can continue the run's work. If the run has ended with
// interrupts, it cancels those that are pending. If the run is open, the interrupts that it has resumed do not open again.
func (c *leases) CancelWithQuestions(ctx context.Context, id event.RunID, reason string, within time.Duration) (event.Run, error) {
	return c.cancel(ctx, id, reason, within, true)
}

func (c *leases) cancel(ctx context.Context, id event.RunID, reason string, within time.Duration, withInterrupts bool) (event.Run, error) {
	body, err := rawjson.Marshal(struct {
		Reason    string `json:"reason,omitempty"`
		WithinMs  int64  `json:"withinMs"`
		Questions bool   `json:"questions,omitempty"`
	}{reason, within.Milliseconds(), withInterrupts})
	if err != nil {
		return event.Run{}, fmt.Errorf("cancel run %s: %w", id, err)
	}
	resp, err := c.do(ctx, &call{method: http.MethodPost, path: runPath(id, "/cancel"), body: body, repeatable: true})
	if err != nil {
		return event.Run{}, fmt.Errorf("cancel run %s: %w", id, err)
	}
	var run event.Run
	if err := decode(resp, &run); err != nil {
		return event.Run{}, fmt.Errorf("cancel run %s: %w", id, err)
	}
	return run, nil
}

// defaultLeaseMs is the server's default lease duration.
const defaultLeaseMs = 15_000

// takeLease acquires the lease of a run for [Client.Takeover]. run is the state that was read before. The result is that
// state with the new epoch, tail and lease. skippedMs is the offset of a test node's clock; see [Handle.SkippedMs].
func (c *leases) takeLease(ctx context.Context, run event.Run, t Takeover) (_ event.Run, skippedMs *int64, _ error) {
	got, err := c.acquire(ctx, runPath(run.RunID, "/lease"), Acquisition{
		Holder: t.Holder, LeaseMs: t.LeaseMs, Wait: t.Wait, IfEpoch: t.Steal, Steal: t.Steal != nil, Agent: t.Agent, Retries: t.Retries,
	})
	if err != nil {
		return run, nil, err
	}
	leaseMs := t.LeaseMs
	if leaseMs == 0 {
		leaseMs = defaultLeaseMs
	}
	run.Epoch, run.Tail, run.Open, run.Wait = got.Epoch, got.Tail, got.Open, nil
	run.Lease = &event.Lease{Holder: t.Holder, LeaseMs: leaseMs, State: event.LeaseStateHeld}
	return run, got.SkippedMs, nil
}
