package leases

import (
	"context"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
)

// API serves the leases of runs, locks, and requests to cancel a run. All fields except Skips are required.
type API struct {
	Leases Node
	Runs   interface {
		RunHead(ctx context.Context, id event.RunID) (event.Run, error)
		Watch(id event.RunID) flow.Watch
	}
	State    *replica.State
	Log      replica.Log
	Live     *flow.Live
	Folds    *flow.Folds
	MinLease time.Duration // the shortest lease that clients can request
	Skips    Skips
}

// Routes registers the handlers of this package.
func (api *API) Routes(route request.Router) {
	shared := acquirer{api.Log, api.Leases, api.Live, api.MinLease}
	(&leaseAPI{shared, api.Leases, api.Runs, Clock{api.Leases, api.Skips}}).Routes(route)
	(&lockAPI{shared, api.Leases}).Routes(route)
	(&holderAPI{api.Leases, api.State, api.Log, api.MinLease}).Routes(route)
	(&cancelAPI{api.State, api.Log, Clock{Leases: api.Leases}, api.Folds}).Routes(route)
}
