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
	State    *replica.State // makes reads of this node's state fresh
	Log      replica.Log    // proposes commands
	Live     *flow.Live     // the limits of requests that wait, and the signal that ends them
	Folds    *flow.Folds    // limits the memory of responses that are computed from events
	MinLease time.Duration  // the shortest lease that clients can request
	Skips    Skips          // how far tests have moved the node's clock. nil outside tests
}

// Routes registers the handlers of this package.
func (api *API) Routes(route request.Router) {
	// The leases of runs and the locks are acquired and renewed by the same code.
	shared := acquirer{api.Log, api.Leases, api.Live, api.MinLease}
	// The lease of one run. A Clock adds to responses how long the lease still lasts.
	(&leaseAPI{shared, api.Leases, api.Runs, Clock{api.Leases, api.Skips}}).Routes(route)
	(&lockAPI{shared, api.Leases}).Routes(route)
	// Requests that renew or release all leases of one holder at once.
	(&holderAPI{api.Leases, api.State, api.Log, api.MinLease}).Routes(route)
	(&cancelAPI{api.State, api.Log, Clock{Leases: api.Leases}, api.Folds}).Routes(route)
}
