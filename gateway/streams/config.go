package streams

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
)

// Config names the parts of a node that the Durable Streams protocol needs. Fields can be nil only if their comment says so.
type Config struct {
	Log   replica.Log
	State *replica.State
	Live  *flow.Live
	Plain Plain // reads the plain streams, which are not runs
	Runs  runStates
	// RunStreams reads the runs as streams. If nil, runs are not served as streams.
	RunStreams RunStreams
	// Changes is the feed of changes to all runs. It is served as the stream _runs. If nil, that stream does not exist.
	Changes *replica.Changes
	// Subscriptions reads the durable consumers of streams. Clients manage them through the protocol's "control routes". If nil,
	// these routes do not exist.
	Subscriptions Subscriptions
	// WebhookTargets lists the addresses that webhooks may use in addition to public ones.
	WebhookTargets WebhookTargets

	LongPoll    time.Duration       // how long a long poll waits for a message
	Window      time.Duration       // how long a connection with server-sent events lasts
	MinLease    time.Duration       // the shortest lease that clients can request
	AppendSizes prometheus.Observer // events per append
}

// runStates is a node's own state of runs.
type runStates interface {
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
	Watch(id event.RunID) flow.Watch
}

// New returns the protocol's API.
func New(cfg *Config) *API {
	// A stream's name can stand for a plain stream, for the feed of changes, or for a run. all has one part for each.
	all := &streams{plain: &plainStreams{cfg.Plain, cfg.Log, cfg.State}, changes: cfg.Changes}
	if cfg.RunStreams != nil {
		all.runs = &runStreams{cfg.RunStreams, cfg.Runs, cfg.Log, cfg.State, cfg.MinLease, cfg.AppendSizes}
	}
	// The control routes have two parts with the same state: one for the subscriptions, and one for their wakes, which are the
	// notices of new messages.
	subscriptions := subscriptionState{cfg.Subscriptions, cfg.State, cfg.Log}
	control := &subscriptionAPI{subscriptions, wakeAPI{subscriptions}, cfg.WebhookTargets}
	return &API{streams: all, replica: cfg.State, reads: &reads{etags{cfg.State, cfg.Plain}, cfg.Live, cfg.LongPoll, cfg.Window}, control: control.control}
}
