package leases

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/raftlog"
)

// Node is what a node knows and does about leases, in addition to the log. raftlog.Node and fsm.Machine
// together implement it. All methods can be called from any goroutine.
type Node interface {
	// Renew renews leases on the leader; see [raftlog.Node.Renew]. If it fails, the error is
	// raftlog.ErrUnavailable.
	Renew(ctx context.Context, renewals []raftlog.Renewal) ([]raftlog.RenewResult, error)
	// LeaseRemaining and LockRemaining return how long a live lease still lasts. Only the leader knows this.
	LeaseRemaining(run event.RunID) (time.Duration, bool)
	LockRemaining(name event.LockName) (time.Duration, bool)
	// HolderRuns returns the open runs that holder has leased and not released, according to this node's
	// state.
	HolderRuns(holder event.HolderID) ([]command.LeaseView, error)
	// Lock returns the holder of a lock according to this node's state. It returns false if nobody has the
	// lock.
	Lock(name event.LockName) (command.LeaseView, bool)
	// WatchLock subscribes to changes of a lock.
	WatchLock(name event.LockName) flow.Watch
}

// leaseAPI serves the lease of one run.
type leaseAPI struct {
	acquirer
	leases interface {
		LeaseRemaining(run event.RunID) (time.Duration, bool)
	}
	runs interface {
		RunHead(ctx context.Context, id event.RunID) (event.Run, error)
		Watch(id event.RunID) flow.Watch
	}
	clock Clock
}

// Routes registers the handlers of this resource.
func (api *leaseAPI) Routes(route request.Router) {
	route(http.MethodPost, "/v1/runs/:runId/lease", access.Run(event.MayWrite), api.acquireLease)
	route(http.MethodPut, "/v1/runs/:runId/lease", access.Run(event.MayWrite), api.renewLease)
	route(http.MethodDelete, "/v1/runs/:runId/lease", access.Run(event.MayWrite), api.releaseLease)
}

// acquireLease is POST /v1/runs/{runId}/lease.
func (api *leaseAPI) acquireLease(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	cmd := command.AcquireLease{Run: id}
	wait, err := api.parseAcquire(c, &cmd)
	if err != nil {
		return err
	}
	if cmd.Steal {
		access.Audited(c, string(id))
	}
	isFree := func() bool {
		run, err := api.runs.RunHead(c.Request.Context(), id)
		return err != nil || run.Ended || run.Lease == nil || run.Lease.State != event.LeaseStateHeld
	}
	watch := api.runs.Watch(id)
	defer watch.Close()
	if wait > 0 {
		stop := api.standBy(c.Request.Context(), id, wait)
		defer stop()
	}
	// While somebody else has the lease, acquire waits. It proposes the command again when a change wakes it and isFree says so.
	res, err := api.acquire(c, cmd, wait, watch, isFree)
	if err != nil {
		// If the lease is still held, the error also says for how long.
		return withRemainingTime(err, func() (time.Duration, bool) { return api.leases.LeaseRemaining(id) })
	}
	// SkippedMs is only for tests that move the node's clock: see [Clock.Skipped].
	granted := leaseResponse{Epoch: res.Run.Epoch, Tail: &res.Run.Tail, ExpiresInMs: cmd.LeaseMs, Open: res.Run.Open, SkippedMs: api.clock.Skipped(res.Run)}
	if left, ok := api.leases.LeaseRemaining(id); ok {
		granted.ExpiresInMs = min(left.Milliseconds(), cmd.LeaseMs) // less if the request was repeated
	}
	return response.Value(c, http.StatusOK, granted)
}

// parseAcquire reads an acquisition's body into cmd.
func (api *leaseAPI) parseAcquire(c *gin.Context, cmd *command.AcquireLease) (wait time.Duration, err error) {
	if cmd.Key, err = request.LeaseKey(c, "lease "+string(cmd.Run)); err != nil {
		return 0, err
	}
	o, err := request.ReadObject(c)
	if err != nil {
		return 0, err
	}
	// terms reads the fields holder, leaseMs and waitMs, which the acquisition of a lock has, too.
	cmd.Holder, cmd.LeaseMs, wait = api.terms(o)
	// With retries: true, the host says that it can continue the retry of a failed run.
	cmd.Agent, cmd.KnowsRetries = event.AgentName(o.ID("agent")), o.Flag("retries", false)
	cmd.IfEpoch = (*event.Epoch)(o.Natural("ifEpoch"))
	if cmd.Steal = o.Flag("steal", false); cmd.Steal && cmd.IfEpoch == nil {
		o.Fail("steal", "needs ifEpoch, the epoch of the lease to take")
	}
	return wait, o.Err
}

// renewLease is PUT /v1/runs/{runId}/lease.
func (api *leaseAPI) renewLease(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	r, err := api.parseRenewal(c)
	if err != nil {
		return err
	}
	r.Run = id
	return api.renew(c, r)
}

// releaseLease is DELETE /v1/runs/{runId}/lease.
func (api *leaseAPI) releaseLease(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	epoch, err := request.RequiredEpoch(c)
	if err != nil {
		return err
	}
	cmd := command.ReleaseLease{Run: id, Epoch: epoch}
	q := request.NewQuery(c.Request)
	if n := q.Number("takeoverMs"); n != nil {
		if *n > request.MaxTakeoverMs {
			q.Fail("takeoverMs", "must be at most "+strconv.Itoa(request.MaxTakeoverMs))
		}
		ms := int64(*n)
		cmd.TakeoverMs = &ms
	}
	if q.Err != nil {
		return q.Err
	}
	if _, err := api.log.Write(c, cmd); err != nil {
		return err
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}
