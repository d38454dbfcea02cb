package gateway

import (
	"net/http"
	"slices"

	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/admin"
	"github.com/runlog/runlog/gateway/agents"
	"github.com/runlog/runlog/gateway/appends"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/claims"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/internal/inspect"
	"github.com/runlog/runlog/gateway/internal/review"
	"github.com/runlog/runlog/gateway/leases"
	"github.com/runlog/runlog/gateway/replay"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/runs"
	"github.com/runlog/runlog/gateway/schedules"
	"github.com/runlog/runlog/gateway/search"
	"github.com/runlog/runlog/gateway/skip"
	"github.com/runlog/runlog/gateway/streams"
	"github.com/runlog/runlog/gateway/tail"
	"github.com/runlog/runlog/gateway/threads"
	"github.com/runlog/runlog/gateway/waits"
	"github.com/runlog/runlog/gateway/web"
)

// This file wires the API's subpackages to the node: it gives each of them its part of the [Config].

// resource is a part of the API with its own routes and handlers.
type resource = inspect.Resource

// init lets the tests of another package reach a gateway's resources, without a public method.
func init() {
	inspect.Resources = func(g http.Handler) []resource { return g.(*Gateway).resources }
}

// resources returns the resources of a node. Each one gets only the parts of the node that it needs.
func resources(cfg *Config, m *metrics, live *flow.Live) ([]resource, error) {
	state := &replica.State{Log: cfg.Log, Runs: cfg.Reader, Streams: cfg.Streams, Wait: cfg.ReadWait, Addresses: cfg.Addresses}
	if cfg.Access != nil {
		hasLeader := func() bool {
			return slices.ContainsFunc(cfg.Cluster.Ready(), func(c Check) bool { return c.Name == "leader" && c.OK })
		}
		node := access.Node{Keys: cfg.Keys, Led: hasLeader, FindThread: state.FindThread}
		if err := cfg.Access.Open(node, cfg.Registry); err != nil {
			return nil, err
		}
	}
	if cfg.Archive != nil {
		if err := cfg.Registry.Register(admin.ArchiveMetrics{Archive: cfg.Archive}); err != nil {
			return nil, err
		}
	}
	folds := flow.NewFolds(cfg.ReadWait) // the shared memory budget for computing projections
	// A write passes two layers before Raft. replica.Log checks the caller's grants. review.Proposer then checks that an approval
	// still refers to the tool call that the person has seen.
	reviewed := &review.Proposer{Next: cfg.Log, Reader: cfg.Reader, State: state, Folds: folds}
	log, clock := replica.Log{Proposer: reviewed, State: state}, leases.Clock{Leases: cfg.Leases, Skips: cfg.Skips}
	tails := &tail.API{Reader: cfg.Reader, State: state, Log: log, Folds: folds, Live: live, Logger: cfg.Logger}
	all := []resource{
		web.API{},
		&admin.API{
			Cluster: cfg.Cluster, Archive: cfg.Archive, State: state, Log: log, Checker: cfg.Access, Keys: cfg.Keys,
			Metrics: cfg.Registry, Drain: live.Drain, Logger: cfg.Logger,
		},
		&runs.API{Reader: cfg.Reader, Summaries: cfg.Finder, State: state, Log: log, Leases: clock, Folds: folds, Live: live, MinLease: cfg.MinLease},
		&agents.API{Reader: cfg.Reader, State: state, Log: log},
		tails,
		appends.New(&appends.Config{
			Log: log, State: state, NeedsReview: reviewed.Needed, Appender: cfg.Appender, Leases: clock, Live: live, Logger: cfg.Logger,
			Sizes: m.appendEvents, Problems: m.problems,
		}),
		replay.New(&replay.Config{
			Runs: cfg.Reader, State: state, Log: log, Live: live, Logger: cfg.Logger, Sizes: m.appendEvents, Problems: m.problems,
		}),
	}
	if cfg.Leases != nil {
		all = append(all, &leases.API{
			Leases: cfg.Leases, Runs: cfg.Reader, State: state, Log: log, Live: live, Folds: folds, MinLease: cfg.MinLease, Skips: cfg.Skips,
		})
	}
	if cfg.Claims != nil {
		all = append(all, &claims.API{
			Claims: cfg.Claims, Runs: cfg.Reader, State: state, Log: log, Live: live, Folds: folds, MinLease: cfg.MinLease, Skips: cfg.Skips,
		})
	}
	if cfg.Skips != nil { // the node has a test clock, with which tests skip time
		all = append(all, skip.New(cfg.Skips, live))
	}
	if cfg.Waits != nil {
		waiting := &waits.API{Waits: cfg.Waits, Runs: cfg.Reader, State: state, Log: log, Live: live, Folds: folds}
		// A run can take over the stored steps of an earlier, failed run. Its host does not run them again, and so does not request
		// the child runs that they have deferred. Instead, RenewDeferred creates these children when the host reads those steps.
		all, tails.Continue = append(all, waiting), waiting.RenewDeferred
	}
	if cfg.Threads != nil {
		all = append(all,
			&threads.API{
				Threads: cfg.Threads, Runs: cfg.Reader, Summaries: cfg.Finder, Tails: tails, State: state, Log: log, Leases: clock, Folds: folds, Live: live,
				Attachments: attachment.NewFinder(cfg.Reader, cfg.Threads),
			},
			&tail.ChangeAPI{Changes: replica.Changes{State: cfg.Threads}, State: state, Live: live},
		)
	}
	if cfg.Schedules != nil {
		all = append(all, &schedules.API{Reader: cfg.Schedules, State: state, Log: log, Folds: folds})
	}
	if cfg.Finder != nil {
		all = append(all, search.New(cfg.Finder, state, folds))
	}
	if cfg.Streams != nil {
		protocol := streams.Config{
			Log: log, State: state, Live: live, Plain: cfg.Streams, Runs: cfg.Reader, RunStreams: cfg.RunStreams,
			Subscriptions: cfg.Subscriptions, WebhookTargets: cfg.WebhookTargets,
			LongPoll: cfg.LongPoll, Window: cfg.StreamWindow, MinLease: cfg.MinLease, AppendSizes: m.appendEvents,
		}
		if cfg.Threads != nil {
			protocol.Changes = &replica.Changes{State: cfg.Threads}
		}
		all = append(all, streams.New(&protocol))
	}
	return all, nil
}
