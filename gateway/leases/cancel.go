package leases

import (
	"context"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
)

// Limits and defaults of a cancel request.
const (
	maxWithinMs    = 600_000
	maxReasonBytes = 1024
)

// cancelAPI serves requests to cancel a run.
type cancelAPI struct {
	replica *replica.State
	log     replica.Log
	leases  Clock
	folds   *flow.Folds
}

// Routes registers the handlers of this resource.
func (api *cancelAPI) Routes(route request.Router) {
	route(http.MethodPost, "/v1/runs/:runId/cancel", access.Run(event.MayCreate), api.cancelRun)
}

// cancelRun is POST /v1/runs/{runId}/cancel. It asks for the end of a run. The holder sees the request in its
// next response. If nobody ends the run in time, the cluster does.
func (api *cancelAPI) cancelRun(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	cmd := command.CancelRun{Run: id, Reason: o.Text("reason", maxReasonBytes), WithinMs: event.DefaultCancelWithinMs}
	if n := o.Number("withinMs", 0, maxWithinMs); n != nil {
		cmd.WithinMs = *n
	}
	var write command.Command = cmd
	// With questions: true, the cancel also cancels the run's pending interrupts.
	if o.Flag("questions", false) {
		write = command.CancelWithInterrupts(cmd)
	}
	if o.Err != nil {
		return o.Err
	}
	access.Audited(c, string(id))
	if err := api.checkCleanup(c.Request.Context(), id); err != nil {
		return err
	}
	res, err := api.log.Write(c, write)
	if err != nil {
		return err
	}
	// Respond with the run as JSON. Value counts a large response against the node's memory budget.
	return api.folds.Value(c, http.StatusAccepted, func(ctx context.Context) (any, error) {
		run, err := api.replica.Written(ctx, res)
		if err != nil {
			// The terminal event of an ended run cannot be read, for example from the archive. But the command has been applied, and can
			// have cancelled the run's interrupts. So respond without the fields of that event.
			run = res.Run
		}
		// Add how long the run's lease still lasts.
		api.leases.Show(run)
		return run, nil
	})
}

// checkCleanup lets only writers cancel a deferred child, which is a run with DeferOn. Such a child starts after the end of its
// caller, for example to clean up. Otherwise a frontend could prevent the cleanup after its own run.
func (api *cancelAPI) checkCleanup(ctx context.Context, id event.RunID) error {
	// who is the request's credential. Its methods return nil if it has the permission.
	who := access.Of(ctx)
	if who.Run(ctx, event.MayWrite, id) == nil {
		return nil
	}
	var run event.Run
	// Prove repeats the read if the run is missing only because this node is behind.
	err := api.replica.Prove(ctx, func() (err error) {
		run, err = api.replica.Runs.RunHead(ctx, id)
		return err
	})
	if err != nil || run.DeferOn == 0 {
		return err
	}
	return who.Thread(event.MayWrite, run.ThreadID)
}
