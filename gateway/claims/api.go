package claims

import (
	"context"
	"net/http"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/raftlog"
)

// API serves claims. A claim is the request with which a host asks for ready runs, and gets their leases. All fields except
// Skips are required.
type API struct {
	Claims   Node
	Runs     Reader
	State    *replica.State
	Log      replica.Log
	Live     *flow.Live
	Folds    *flow.Folds
	MinLease time.Duration // the shortest lease that clients can request

	// Skips is nil, unless tests move the node's time.
	Skips interface{ SkippedMs(at event.Time) int64 }
}

// Node is what a node knows and does about claims, in addition to the log. raftlog.Claims and fsm.Machine together
// implement it. All methods can be called from any goroutine.
type Node interface {
	// Take asks the leader which runs a claim gets; see [raftlog.Claims.Take].
	Take(ctx context.Context, c command.Claim, wait time.Duration) (raftlog.Picked, error)
	// Withdraw tells the leader that a claim takes no more runs.
	Withdraw(ctx context.Context, key event.IdempotencyKey)
	// CancelledRuns returns the open runs of a holder whose cancel was requested, according to this node's state.
	CancelledRuns(holder event.HolderID) ([]command.LeaseView, error)
	// WatchCancels subscribes to changes of CancelledRuns.
	WatchCancels(holder event.HolderID) flow.Watch
	// Service asks the leader, for each agent, how many live hosts it has, and how long its oldest ready run has waited.
	Service(ctx context.Context) (map[event.AgentName]raftlog.AgentService, error)
	// RunsByAgent counts the open runs of each agent in this node's state. The caller owns the result.
	RunsByAgent() (map[event.AgentName]*event.AgentStatus, error)
	// Agents returns the settings of all agents.
	Agents() *command.Agents
}

// Reader reads from this node's own state what a host needs to begin a claimed run, such as its input and its step records.
type Reader interface {
	hosthistory.Branches
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
	Records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
	EarlierSteps(ctx context.Context, id event.RunID) (reads.EarlierSteps, error)
}

// Routes registers the handlers of this package.
func (api *API) Routes(route request.Router) {
	route(http.MethodPost, "/v1/claims", access.Some(event.MayWrite), api.claim)
	route(http.MethodPost, "/v1/runs/:runId/give-back", access.Run(event.MayWrite), api.giveBack)
	route(http.MethodPost, "/v1/cancels", access.Some(event.MayWrite), api.awaitCancels)
	route(http.MethodGet, "/v1/agents", access.Whole(event.MayObserve), api.listAgents)
}
