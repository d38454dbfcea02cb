package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/runlog/runlog/event"
)

// A claim is the request by which a host asks for runs that are ready, and gets their leases. This file sends claims,
// and makes a [Handle] for a claimed run.

// Claim asks the cluster for runs that are ready.
type Claim struct {
	Holder event.HolderID `json:"holder"` // required
	// Agent selects the runs that were created with this name. Empty selects those without a name.
	Agent event.AgentName `json:"agent,omitempty"`
	// Prefix selects the runs whose thread id begins with it.
	Prefix string `json:"prefix,omitempty"`
	// Max is the largest number of runs in the response, up to 1,000. A claim with 0 gets no run. It only tells the
	// cluster that a host is alive, so that the ready runs keep waiting.
	Max int `json:"max"`
	// LeaseMs is the duration of the leases. 0 means the server's default.
	LeaseMs int64 `json:"leaseMs,omitempty"`
	// Wait is how long to wait for the first run, up to one minute. 0 means no waiting.
	Wait time.Duration `json:"-"`
	// TakeoverMs is the takeover window of the runs that have none. nil means one minute.
	TakeoverMs *int64 `json:"takeoverMs,omitempty"`
	// MaxTakeovers is how often in a row a run may crash its host without progress. After that, the cluster ends the
	// run with the code too_many_takeovers. nil means 5.
	MaxTakeovers *int `json:"maxTakeovers,omitempty"`
	// Instance names the process for [Handle.GiveBack], with up to 64 letters, digits, "_" and "-". It can be empty.
	Instance string `json:"-"`
	// Leaves says that Instance takes no more runs, now or later. Max must be 0. For the next ready run, the cluster then
	// sends its wake (the webhook that starts a host) at once, and not only after LeaseMs.
	Leaves bool `json:"-"`
	// If AboveChars is not 0, ClaimedRun.Messages has the newest summary instead of the messages that it covers. If even that
	// conversation has more characters than AboveChars, the run comes without messages; see [SummaryQuery].
	AboveChars int `json:"-"`
	// IdempotencyKey identifies the claim. A claim with the same key gets the runs of the first one, whatever its Max
	// and Wait are. If it is empty, the client uses a random key, so that its own retries are safe.
	IdempotencyKey string `json:"-"`
}

// ClaimedRun is a run whose lease a claim has acquired.
type ClaimedRun struct {
	RunID    event.RunID     `json:"runId"`
	ThreadID event.ThreadID  `json:"threadId"`
	Agent    event.AgentName `json:"agent,omitempty"`
	Epoch    event.Epoch     `json:"epoch"`
	Tail     event.Offset    `json:"tail"`
	// ExpiresInMs is the remaining time of the lease.
	ExpiresInMs int64 `json:"expiresInMs"`
	TakeoverMs  int64 `json:"takeoverMs"`
	// Takeovers is how many crashes of hosts the cluster counts against the run.
	Takeovers int `json:"takeovers"`
	// CallerRunID is the run whose call has created this one. Limit is as in [NewRun].
	CallerRunID event.RunID  `json:"callerRunId,omitempty"`
	Limit       *event.Limit `json:"limit,omitempty"`
	// CallerStatus is the status with which that run has ended, if this run is a deferred child.
	CallerStatus event.Status `json:"callerStatus,omitempty"`
	// ClockAhead estimates the time of the log minus this machine's clock, at the claim. It can be negative. The estimate ignores
	// how long the response was under way, so the true difference is never smaller. Clock has further comparisons of the clocks.
	ClockAhead time.Duration `json:"-"`
	Clock      *ClaimClock   `json:"-"`
	// SkippedMs is how far tests had moved the time of a temporary node; see [Client.AwaitSkips]. Other nodes leave it nil.
	SkippedMs *int64 `json:"-"`
	// Stay is for a run that only waits for its children. Normally its host releases it, and it is replayed when a child ends. To
	// save that replay, the host may keep the run for this time.
	Stay time.Duration `json:"-"`
	// Input is the RunAgentInput of the run, or {}. Messages are those of its branch, up to the user's message. The cluster
	// leaves them out if they are large or take long to read. They are then nil: use [Client.Events] and [Client.Branch].
	Input    json.RawMessage `json:"input,omitempty"`
	Messages []Message       `json:"messages,omitempty"`
	// Metadata is that of the run, or {}. It is nil if the cluster has left it out, too.
	Metadata json.RawMessage `json:"metadata,omitempty"`
	// RetryOf and FirstRunID are those of the [event.Run]. Input, Messages and CreatedBy are those of the first run.
	RetryOf    event.RunID    `json:"retryOf,omitempty"`
	FirstRunID event.RunID    `json:"firstRunId,omitempty"`
	CreatedBy  *event.Creator `json:"createdBy,omitempty"`
	// Job has KeepWaiting, Priority and ScheduledAt of the run.
	event.Job
	// WithoutSteps says that the run has no step records, and continues none of other runs. A host need not read them.
	WithoutSteps bool `json:"-"`

	lease       event.Lease
	acquired    time.Time // the estimated start of the lease, from which the first renewal is timed
	requestedAt time.Time // the lease began at this time or later
	token       Token     // of the claim's response
	receivedAt  time.Time
}

// claimTokenFor is how long the token of a claim serves the reads at the start of a run. A later read must see what was deleted since.
const claimTokenFor = time.Second

// Fresh returns how to read the run's history. Right after the claim, such a read needs no round trip between the nodes.
func (r *ClaimedRun) Fresh() Read {
	if r.token == "" || time.Since(r.receivedAt) > claimTokenFor {
		return Read{Linearizable: true}
	}
	return Read{MinToken: r.token}
}

// ClaimClock relates the clock of this machine to those of the cluster, at the time of a claim.
type ClaimClock struct {
	// MostAhead is the upper bound for what ClaimedRun.ClockAhead estimates.
	MostAhead time.Duration
	// Leaps is the sum of the jumps of the log's time between the terms of leaders. If it has grown since an earlier claim, up to
	// that much less time may have passed than the log's time says.
	Leaps time.Duration
	// ClusterAhead is how far the clock that a majority of the nodes has reached was ahead. Interrupts expire by that clock.
	ClusterAhead time.Duration
}

// Claim acquires the leases of ready runs: first those of the tenant with the fewest runs on hosts, then by priority,
// then the oldest. The result can be empty, also before the wait is over. The caller must renew or release each lease;
// [Client.Hold] does the first. Most hosts should use Serve of package steps, which is a loop of claims.
//
// After [ErrOutcomeUnknown], also if ctx has ended, the cluster may have given runs to the holder. Repeat the claim with
// the same IdempotencyKey to get them. Otherwise their leases expire, and that counts as a crash of the host.
//
// A claim takes no run from a [Handle] of this client. If the lease of a handle has expired, the claim renews it.
func (c *Client) Claim(ctx context.Context, claim Claim) ([]ClaimedRun, error) {
	claim.IdempotencyKey = cmp.Or(claim.IdempotencyKey, rand.Text())
	// The loop repeats only if the claim would take over expired leases; see the comment above nothingConfirmed.
	for confirmed := nothingConfirmed; ; claim.Wait = 0 {
		runs, takeover, err := c.sendClaim(ctx, claim, confirmed)
		if takeover.Confirmation == "" {
			return runs, err
		}
		confirmed = takeover.Confirmation
		// Some of the expired leases can belong to handles of this client. Renew those, so that the claim leaves them alone.
		// The list of expired leases has then changed, so the node must send a new one.
		for _, held := range c.renewers.among(takeover.Expired) {
			if _, err := c.Renew(ctx, held.RunID, held.Epoch, 0); err != nil {
				return nil, nil // the handle's next renewal deals with the cause
			}
			confirmed = nothingConfirmed
		}
	}
}

// A claim could take over a run whose lease has expired, although this client still has a handle for it, for example
// after a pause of the process. So a node first responds with the expired leases and a confirmation code, instead of runs.
// If the client works on none of these runs, it repeats the claim with that code, and then gets them.

// nothingConfirmed makes a node request a confirmation before each takeover.
const nothingConfirmed = "none"

// unconfirmed is what a node sends instead of runs, if a claim would take over leases that the host has not seen.
type unconfirmed struct {
	Expired      []Held
	Confirmation string
}

// sendClaim makes one claim. It returns either the runs, or the expired leases that the client must confirm first.
func (c *leases) sendClaim(ctx context.Context, claim Claim, confirmed string) ([]ClaimedRun, unconfirmed, error) {
	r := waitingCall("/v1/claims", claim.Wait, func(waitMs int64) any {
		return struct {
			Claim
			WaitMs int64 `json:"waitMs"`
		}{claim, waitMs}
	})
	r.header = http.Header{"Idempotency-Key": {claim.IdempotencyKey}}
	r.query = url.Values{"confirmed": {confirmed}}
	setText(r.query, "instance", claim.Instance)
	if claim.Leaves {
		r.query.Set("leaves", "true")
	}
	if claim.AboveChars != 0 {
		r.query.Set("summarized", "true")
		r.query.Set("aboveChars", strconv.Itoa(claim.AboveChars))
	}
	requestedAt := time.Now()
	a, err := c.do(ctx, r)
	respondedAt := time.Now()
	var got struct {
		Runs []struct {
			ClaimedRun
			// The step records of the run, and the steps that it continues from earlier runs. nil: the node has not sent them.
			Records, Earlier []json.RawMessage
		}
		// Now is the time of the log. Clock is the time of day that a majority of the nodes has reached.
		Now, Clock event.Time
		Leaps      *int64
		WaitedMs   int64 // the leases began at least this long after the request was sent
		SkippedMs  *int64
		StayMs     int64
		unconfirmed
	}
	if err == nil {
		err = decode(a, &got)
	}
	if err != nil {
		return nil, unconfirmed{}, fmt.Errorf("claim runs for %s: %w", claim.Holder, err)
	}
	lease := event.Lease{Holder: claim.Holder, LeaseMs: cmp.Or(claim.LeaseMs, defaultLeaseMs), State: event.LeaseStateHeld}
	runs := make([]ClaimedRun, len(got.Runs))
	for i, entry := range got.Runs {
		run := &runs[i]
		*run = entry.ClaimedRun
		run.requestedAt = requestedAt.Add(time.Duration(got.WaitedMs) * time.Millisecond)
		hasStepLists := entry.Records != nil && entry.Earlier != nil
		run.WithoutSteps = hasStepLists && len(entry.Records) == 0 && len(entry.Earlier) == 0
		run.lease, run.token, run.receivedAt = lease, Token(a.token), time.Now()
		// Estimate when the lease began: with 14 s left of a lease of 15 s, that was 1 s ago.
		run.acquired = time.Now().Add(time.Duration(run.ExpiresInMs-lease.LeaseMs) * time.Millisecond)
		run.Stay = time.Duration(got.StayMs) * time.Millisecond
		run.SkippedMs = got.SkippedMs
		if got.Now != 0 {
			run.ClockAhead = time.UnixMilli(int64(got.Now)).Sub(respondedAt)
		}
		if got.Leaps != nil {
			run.Clock = &ClaimClock{
				// The node has read its time between run.requestedAt and respondedAt. ClockAhead assumes respondedAt, and
				// MostAhead assumes run.requestedAt. It adds 1 ms, because the node's time is rounded down.
				MostAhead:    run.ClockAhead + max(respondedAt.Sub(run.requestedAt), 0) + time.Millisecond,
				Leaps:        time.Duration(*got.Leaps) * time.Millisecond,
				ClusterAhead: time.UnixMilli(int64(got.Clock)).Sub(respondedAt),
			}
		}
	}
	return runs, got.unconfirmed, nil
}

// Hold returns the handle of a run that [Client.Claim] has returned, like [Client.Start]. It sends no request. So
// Handle.Run has only what the claim has told. Its field Open, which lists the unfinished messages and tool calls, is nil.
func (c *Client) Hold(ctx context.Context, claimed ClaimedRun) *Handle {
	run := event.Run{
		RunID: claimed.RunID, ThreadID: claimed.ThreadID, Agent: claimed.Agent, Status: event.StatusRunning,
		Epoch: claimed.Epoch, Tail: claimed.Tail, Lease: &claimed.lease, TakeoverMs: &claimed.TakeoverMs,
		CallerRunID: claimed.CallerRunID, Limit: claimed.Limit, RetryOf: claimed.RetryOf, FirstRunID: claimed.FirstRunID,
		CreatedBy: claimed.CreatedBy, CallerStatus: claimed.CallerStatus, Job: claimed.Job,
	}
	if string(claimed.Metadata) != "{}" {
		run.Metadata = claimed.Metadata
	}
	return c.newHandle(ctx, run, claimed.acquired, claimed.requestedAt).withSkips(claimed.SkippedMs)
}
