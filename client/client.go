package client

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"time"

	"github.com/runlog/runlog/event"
)

// Config holds the addresses of the cluster and the time limits. Only Servers or Access is required.
type Config struct {
	// Servers are the base URLs of the nodes ("http://127.0.0.1:4437"), in order of preference.
	Servers []string
	// Access is the credential for a secure cluster, usually from [ReadAccess]. Its servers and CA are used if Servers
	// and TLS are not set.
	Access *Access
	// HTTPClient sends the requests. Its Timeout must be 0, otherwise tails reconnect whenever it passes. nil
	// means a new client with its own connections.
	HTTPClient *http.Client
	// TLS is for https:// servers, for example from [TrustCA]. HTTPClient must then be nil. nil means the CAs that
	// the system trusts.
	TLS *tls.Config
	// Logger gets a debug message for each retry and reconnection. nil means no logging.
	Logger *slog.Logger
	// RetryFor limits one call with all its attempts. The deadline of the context may end it earlier. A tail or
	// a replay ends after this time without progress from any server. 0 means 4.5 s, so that a call returns
	// within 5 s. The wait for a free connection does not count while other calls get responses.
	RetryFor time.Duration
	// AttemptTimeout limits one attempt of a call that may be retried. A node that hangs then costs this time,
	// not the whole call. 0 means 2 s.
	//
	// Both limits grow by one second for each MiB that a request sends. A response that keeps arriving is read
	// to its end.
	AttemptTimeout time.Duration
	// IdleTimeout is how long a tail may receive nothing, not even a heartbeat, before it reconnects. 0 means
	// 20 s, a little more than the time between two heartbeats.
	IdleTimeout time.Duration

	// MinLevel is the lowest level of a cluster that the client uses: see [ErrUpgradePending]. 0 means [event.LevelCurrent], the
	// level of this version. A tool for operators sets [event.LevelFloor], so that it also works during an upgrade.
	MinLevel event.Level
	// Inject and Extract connect the client with OpenTelemetry. Both can be nil. Inject adds the span of ctx to a request that
	// creates a run. Extract returns a context with the span that a header names. Package steps calls it for each agent and
	// attempt, if the cluster exports runs:
	//
	//	Inject: func(ctx context.Context, h http.Header) {
	//		propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(h))
	//	},
	//	Extract: func(ctx context.Context, h http.Header) context.Context {
	//		return propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(h))
	//	},
	Inject  func(ctx context.Context, h http.Header)
	Extract func(ctx context.Context, h http.Header) context.Context
}

// Client is a connection to a cluster. Make one with [New] and share it.
type Client struct {
	*servers

	// The methods of these embedded types are part of Client's public API. Each type groups the calls of one subject.
	threads
	finder
	leases
	operator
	credentials
	schedules
	plainStreams
	tracing

	renewers renewers       // renew the leases of this client's handles in the background
	streams  *appendStreams // carry many concurrent appends in one request; unrelated to plainStreams
}

// New checks cfg and returns a client. It opens no connection.
func New(cfg Config) (*Client, error) {
	s, err := newServers(cfg)
	if err != nil {
		return nil, err
	}
	return &Client{
		servers:      s,
		threads:      threads{s},
		finder:       finder{s},
		leases:       leases{s},
		operator:     operator{s},
		credentials:  credentials{s},
		schedules:    schedules{s},
		plainStreams: plainStreams{s},
		tracing:      tracing{cfg.Inject, cfg.Extract},
		renewers:     renewers{leases: &leases{s}},
		streams:      newAppendStreams(s),
	}, nil
}

func orDefault(d, def time.Duration) time.Duration {
	if d <= 0 {
		return def
	}
	return d
}
