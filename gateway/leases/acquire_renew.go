package leases

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/raftlog"
)

// acquirer acquires and renews leases, both of runs and of locks.
type acquirer struct {
	log      replica.Log
	renewals renewer
	live     *flow.Live
	minLease time.Duration // the shortest lease that clients can request
}

// renewer is the part of a [Node] that renews leases.
type renewer interface {
	Renew(ctx context.Context, renewals []raftlog.Renewal) ([]raftlog.RenewResult, error)
}

// leaseResponse is the response when a lease was acquired or renewed. Open lists the messages and calls that the run has begun
// and not ended. SkippedMs is how far tests have moved the node's clock.
type leaseResponse struct {
	Epoch           event.Epoch   `json:"epoch"`
	Tail            *event.Offset `json:"tail,omitempty"`
	ExpiresInMs     int64         `json:"expiresInMs"`
	CancelRequested *bool         `json:"cancelRequested,omitempty"`
	Open            *event.Open   `json:"open,omitempty"`
	SkippedMs       *int64        `json:"skippedMs,omitempty"`
}

// terms reads the fields that every acquisition has: the holder, the lease time, and how long to wait for the
// lease.
func (g acquirer) terms(o *request.Object) (holder event.HolderID, leaseMs int64, wait time.Duration) {
	holder = event.HolderID(o.Required("holder"))
	leaseMs = request.DefaultLeaseMs
	if n := o.Number("leaseMs", g.minLease.Milliseconds(), request.MaxLeaseMs); n != nil {
		leaseMs = *n
	}
	if n := o.Number("waitMs", 0, request.MaxWaitMs); n != nil {
		wait = time.Duration(*n) * time.Millisecond
	}
	return holder, leaseMs, wait
}

// acquire proposes an acquisition. While the lease is held by somebody else, it waits and tries again, until the wait time is
// over. watch wakes it at each change, also at each append of the holder. So it first asks isFree, which reads this node's state,
// and proposes again only if the lease is free.
func (g acquirer) acquire(c *gin.Context, cmd command.Command, wait time.Duration, watch flow.Watch, isFree func() bool) (command.Result, error) {
	if wait == 0 {
		return g.log.Write(c, cmd)
	}
	var res command.Result
	var refused error
	err := g.live.Poll(c, watch, wait, func() (bool, error) {
		if refused != nil && !isFree() {
			return false, nil
		}
		res, refused = g.log.Write(c, cmd)
		// Keep waiting only if the lease is certainly held by somebody else. Any other result, also an error, ends the poll.
		return !errors.Is(refused, event.ErrLeaseHeld) || errors.Is(refused, raftlog.ErrOutcomeUnknown), nil
	})
	if err == nil {
		err = refused
	}
	return res, err
}

// withRemainingTime adds the remaining lease time to a lease_held error, if this node knows it.
func withRemainingTime(err error, remaining func() (time.Duration, bool)) error {
	var held *event.LeaseHeld
	if !errors.As(err, &held) || errors.Is(err, raftlog.ErrOutcomeUnknown) {
		return err
	}
	if left, ok := remaining(); ok {
		ms := left.Milliseconds()
		return &event.LeaseHeld{Holder: held.Holder, ExpiresInMs: &ms}
	}
	return err
}

// parseRenewal reads a renewal. The caller sets the run or lock.
func (g acquirer) parseRenewal(c *gin.Context) (raftlog.Renewal, error) {
	epoch, err := request.RequiredEpoch(c)
	if err != nil {
		return raftlog.Renewal{}, err
	}
	o, err := request.ReadObject(c)
	if err != nil {
		return raftlog.Renewal{}, err
	}
	r := raftlog.Renewal{Epoch: epoch}
	if n := o.Number("leaseMs", g.minLease.Milliseconds(), request.MaxLeaseMs); n != nil {
		r.LeaseMs = *n
	}
	return r, o.Err
}

// renew renews a lease and responds with the result.
func (g acquirer) renew(c *gin.Context, r raftlog.Renewal) error {
	// Check that the caller may renew. If its credential is limited to one epoch, this also sets r.Epoch.
	if err := access.Of(c.Request.Context()).Renewal(c.Request.Context(), &r); err != nil {
		return err
	}
	results, err := g.renewals.Renew(c.Request.Context(), []raftlog.Renewal{r})
	if err != nil {
		return err
	}
	if results[0].Refusal != nil {
		return results[0].Refusal
	}
	renewed := leaseResponse{Epoch: r.Epoch, ExpiresInMs: results[0].ExpiresInMs}
	if !r.Lock {
		renewed.CancelRequested = &results[0].CancelRequested
	}
	return response.Value(c, http.StatusOK, renewed)
}
