package appends

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/leases"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/raftlog"
)

// Appender is the part of a replicated log that takes many appends at once. raftlog.Node implements it.
type Appender interface {
	// AppendAll proposes appends; see [raftlog.Node.AppendAll].
	AppendAll(ctx context.Context, appends []*command.Append, onResults func([]raftlog.AppendResult))
}

// Config is what appends need from a node. Every field is required, except where it says what nil means.
//
// A stream is one long request, POST /v1/append, with one append in each line.
type Config struct {
	Log      replica.Log
	State    *replica.State
	Appender Appender // nil: the node does not serve streams
	Leases   leases.Clock
	Live     *flow.Live
	Logger   *slog.Logger
	Sizes    prometheus.Observer    // events per append
	Problems *prometheus.CounterVec // counts the errors of the lines of streams, by code
	// NeedsReview reports whether a line of a stream must be compared with its thread, for example because it resumes an
	// interrupt. Such a line goes through Log instead of Appender. It can be nil.
	NeedsReview func(context.Context, *command.Append) bool
}

// API serves appends to runs.
type API struct {
	Config
	open      *flow.Slots  // limits the number of open streams
	readAhead *flow.Budget // limits reading ahead: a stream reads on while its long line still waits for a result
}

// New returns the API.
func New(cfg *Config) *API {
	return &API{*cfg, flow.NewSlots(maxOpen), flow.NewBudget(readAheadBytes)}
}

// Routes registers the handlers of this package.
func (api *API) Routes(route request.Router) {
	route(http.MethodPost, "/v1/runs/:runId/events", access.Run(event.MayWrite), api.postEvents)
	if api.Appender != nil {
		route(http.MethodPost, "/v1/append", access.Some(event.MayWrite), api.postStream)
	}
}

// parseEvents sets the events of a batch from JSON in one of the forms of [event.ParseBody]. They keep their original
// bytes, and only the fields that the state machine needs are decoded.
func (api *API) parseEvents(b *event.Batch, events []byte) (err error) {
	if b.Events, err = event.ParseBody(events); err != nil {
		return err
	}
	if err := request.CheckBatch(b.Events); err != nil {
		return err
	}
	if err := request.CheckNewEvents(b.Events, 0); err != nil {
		return err
	}
	if b.Producer != nil {
		b.BodyHash = command.HashBody(b.Events)
	}
	api.Sizes.Observe(float64(len(b.Events)))
	return nil
}
