package leases

import (
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// lockAPI serves locks: leases that do not belong to a run.
type lockAPI struct {
	acquirer
	leases interface {
		LockRemaining(name event.LockName) (time.Duration, bool)
		Lock(name event.LockName) (command.LeaseView, bool)
		WatchLock(name event.LockName) flow.Watch
	}
}

// Routes registers the handlers of this resource.
func (api *lockAPI) Routes(route request.Router) {
	route(http.MethodPost, "/v1/locks/:name", access.Lock, api.acquireLock)
	route(http.MethodPut, "/v1/locks/:name", access.Lock, api.renewLock)
	route(http.MethodDelete, "/v1/locks/:name", access.Lock, api.releaseLock)
}

func lockName(c *gin.Context) (event.LockName, error) {
	s, err := request.PathID(c, "name")
	return event.LockName(s), err
}

// acquireLock is POST /v1/locks/{name}.
func (api *lockAPI) acquireLock(c *gin.Context) error {
	name, err := lockName(c)
	if err != nil {
		return err
	}
	key, err := request.LeaseKey(c, "lock "+string(name))
	if err != nil {
		return err
	}
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	cmd := command.AcquireLock{Name: name, Key: key}
	var wait time.Duration
	// terms reads from the body who wants the lock, for how long, and how long the request may wait for it.
	cmd.Holder, cmd.LeaseMs, wait = api.terms(o)
	if o.Err != nil {
		return o.Err
	}
	free := func() bool {
		_, taken := api.leases.Lock(name)
		return !taken
	}
	watch := api.leases.WatchLock(name)
	defer watch.Close()
	res, err := api.acquire(c, cmd, wait, watch, free)
	remaining := func() (time.Duration, bool) { return api.leases.LockRemaining(name) }
	if err != nil {
		return withRemainingTime(err, remaining) // adds the remaining time to a lease_held error
	}
	a := leaseResponse{Epoch: res.LockEpoch, ExpiresInMs: cmd.LeaseMs}
	if left, ok := remaining(); ok {
		a.ExpiresInMs = min(left.Milliseconds(), cmd.LeaseMs)
	}
	return response.Value(c, http.StatusOK, a)
}

// renewLock is PUT /v1/locks/{name}.
func (api *lockAPI) renewLock(c *gin.Context) error {
	name, err := lockName(c)
	if err != nil {
		return err
	}
	r, err := api.parseRenewal(c)
	if err != nil {
		return err
	}
	// Runs and locks share the request for a renewal. With Lock, its field Run has the name of the lock.
	r.Run, r.Lock = event.RunID(name), true
	return api.renew(c, r)
}

// releaseLock is DELETE /v1/locks/{name}.
func (api *lockAPI) releaseLock(c *gin.Context) error {
	name, err := lockName(c)
	if err != nil {
		return err
	}
	epoch, err := request.RequiredEpoch(c)
	if err != nil {
		return err
	}
	if _, err := api.log.Write(c, command.ReleaseLock{Name: name, Epoch: epoch}); err != nil {
		return err
	}
	c.Writer.WriteHeader(http.StatusNoContent)
	return nil
}
