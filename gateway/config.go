package gateway

import (
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/gateway/access"
)

// Config configures a [Gateway]. Fields without "required" have a useful zero value.
type Config struct {
	// Log, Reader and Cluster are this node; required.
	Log     Log
	Reader  Reader
	Cluster Cluster
	// Addresses returns the advertised HTTP addresses of this node and of the leader. If nil, responses do not name the leader.
	Addresses func() (own, leader string)
	// Archive is the archive as this node sees it. If nil, its routes and metrics do not exist.
	Archive Archive
	// Appender takes many appends at once. If nil, the route for streams of appends does not exist.
	Appender Appender
	// Leases are the leases of this node's state. If nil, the routes for leases, cancels and locks do not
	// exist.
	Leases Leases
	// Claims give ready runs to hosts. If nil, their routes do not exist.
	Claims Claims
	// Waits has what a run can wait for: the messages in its inbox, and the child runs that it calls. If nil, their routes do
	// not exist.
	Waits Waits
	// Schedules are those of this node's state. If nil, their routes do not exist.
	Schedules Schedules
	// Skips moves the test clock of a node. If nil, its routes do not exist.
	Skips Skips
	// Streams are the plain Durable Streams of this node's state. If nil, the routes of that protocol do not
	// exist.
	Streams Streams
	// RunStreams serve this node's runs as Durable Streams. If nil, runs are not served in that form.
	RunStreams RunStreams
	// Subscriptions are those of this node's state. If nil, the control routes of the protocol do not exist.
	Subscriptions Subscriptions
	// WebhookTargets lists the addresses that webhooks may use in addition to public ones.
	WebhookTargets WebhookTargets
	// Threads are those of this node's state. If nil, the routes for threads and changes do not exist.
	Threads Threads
	// Finder searches and counts in this node's state. If nil, the routes for searches and statistics do not exist, and
	// lists have no summaries.
	Finder Finder
	// Access checks who sends a request. If nil, everybody may do everything.
	Access *access.Checker
	// Keys are the access keys of this node's state. They are required with Access.
	Keys access.Source
	// Logger receives internal errors. If nil, they are discarded. Payloads are never logged.
	Logger *slog.Logger
	// Registry receives the gateway's metrics, and GET /metrics shows its content. If nil, a new one is used.
	Registry *prometheus.Registry
	// OnResponse is called after each response, with the pattern of the request's route or "". It can be nil.
	OnResponse func(r *http.Request, route string, status int)
	// AllowedNames are the query parameters and fields that pass although no route knows them, such as those that a proxy adds.
	AllowedNames []string
	// Heartbeat is the interval of comments in an idle server-sent event stream. Default 15 s.
	Heartbeat time.Duration
	// FlushTimeout is the time limit for one write to a reader. A slower reader is disconnected, and can
	// continue from its cursor. Default 15 s.
	FlushTimeout time.Duration
	// ReadWait is how long a read waits at most for this node to catch up. Default 5 s.
	ReadWait time.Duration
	// LongPoll is how long a long poll of a stream waits for a message. Default 15 s.
	LongPoll time.Duration
	// StreamWindow is how long a Durable Stream's server-sent events last. Then the reader reconnects, so that
	// caches and load balancers can distribute the readers again. Default 60 s.
	StreamWindow time.Duration
	// MaxTails is the highest number of open tails. Further ones get 429. Default 10,000.
	MaxTails int
	// MinLease is the shortest lease that clients can request. Default 1 s; tests use less.
	MinLease time.Duration
}

func orDefault[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

// withDefaults returns the config with its defaults, or an error if a field is not valid.
func (c Config) withDefaults() (Config, error) {
	switch {
	case c.Log == nil:
		return c, errors.New("config: Log is nil")
	case c.Reader == nil:
		return c, errors.New("config: Reader is nil")
	case c.Cluster == nil:
		return c, errors.New("config: Cluster is nil")
	case c.Access != nil && c.Keys == nil:
		return c, errors.New("config: Keys is nil")
	}
	orDefault(&c.Logger, slog.New(slog.DiscardHandler))
	orDefault(&c.Heartbeat, 15*time.Second)
	orDefault(&c.FlushTimeout, 15*time.Second)
	orDefault(&c.ReadWait, 5*time.Second)
	orDefault(&c.LongPoll, 15*time.Second)
	orDefault(&c.StreamWindow, time.Minute)
	orDefault(&c.MaxTails, 10_000)
	orDefault(&c.MinLease, time.Second)
	if c.Registry == nil {
		c.Registry = prometheus.NewRegistry()
	}
	for _, d := range []time.Duration{c.Heartbeat, c.FlushTimeout, c.ReadWait, c.MinLease, c.LongPoll, c.StreamWindow} {
		if d < 0 {
			return c, errors.New("config: a duration is negative")
		}
	}
	return c, nil
}
