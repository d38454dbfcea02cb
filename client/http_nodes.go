package client

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client/internal/inflight"
	"github.com/runlog/runlog/event"
)

// This file has the addresses of the cluster's nodes, and the state that all requests to them share. http_retries.go sends a call.

// servers sends requests to the cluster's nodes. Everything in this package that sends a request uses it. It is
// safe for concurrent use.
type servers struct {
	serverChoice

	all                   []*url.URL // never empty
	http                  *http.Client
	log                   *slog.Logger
	retryFor              time.Duration     // Config.RetryFor
	defaultAttemptTimeout time.Duration     // Config.AttemptTimeout
	idleTimeout           time.Duration     // Config.IdleTimeout
	reached               atomic.Bool       // runlog has responded at least once
	successes             streak            // for how long nodes have kept responding with success; see http_proxy_rejected_writes.go
	longPolls             inflight.Requests // the open long polls
	retryable             inflight.Requests // all attempts that may be repeated; AvoidSilentNodes aborts them
	ownWrites             ownWrites         // the token of the client's newest write, for read-your-writes
	short                 shortRequests     // limits the number of concurrent requests
	// probing has an element while a call of AvoidSilentNodes sends probes.
	probing  chan struct{}
	minLevel event.Level // Config.MinLevel
	hasLevel atomic.Bool // a node has reported minLevel or a higher one
	// authorization is the header that every request has. It is empty for an open cluster.
	authorization string
	// The default transport is from newTransport, and uses the proxy of the environment.
	hasDefaultTransport bool
}

func newServers(cfg Config) (*servers, error) {
	credential := ""
	if cfg.Access != nil {
		var err error
		// apply also takes the servers and the CA from the access file, unless cfg has them.
		if credential, err = cfg.Access.apply(&cfg); err != nil {
			return nil, err
		}
		credential = "Bearer " + credential
	}
	s := &servers{
		authorization:       credential,
		hasDefaultTransport: cfg.HTTPClient == nil,
		minLevel:            cmp.Or(cfg.MinLevel, event.LevelCurrent),

		// Reads, writes and cancels each have their own slots.
		short:                 shortRequests{newSlots(), newSlots(), newSlots()},
		probing:               make(chan struct{}, 1),
		http:                  cfg.HTTPClient,
		log:                   cfg.Logger,
		retryFor:              orDefault(cfg.RetryFor, 4500*time.Millisecond), // so that a call returns within 5 s
		defaultAttemptTimeout: orDefault(cfg.AttemptTimeout, 2*time.Second),
		idleTimeout:           orDefault(cfg.IdleTimeout, 20*time.Second),
	}
	var err error
	if s.all, err = parseServers(cfg.Servers); err != nil {
		return nil, err
	}
	s.leftAt = make([]atomic.Pointer[time.Time], len(s.all))
	if s.http != nil && cfg.TLS != nil {
		return nil, errors.New("client: HTTPClient and TLS are both set; set TLSClientConfig of the HTTPClient's transport")
	}
	if s.http == nil {
		s.http = &http.Client{Transport: newTransport(cfg.TLS)}
	}
	s.http = withSafeRedirects(s.http)
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	return s, nil
}

func parseServers(addresses []string) (urls []*url.URL, _ error) {
	if len(addresses) == 0 {
		return nil, errors.New("client: no servers")
	}
	for _, text := range addresses {
		u, err := url.Parse(strings.TrimRight(strings.TrimSpace(text), "/"))
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return nil, fmt.Errorf("client: server %q is not an http:// or https:// URL", text)
		}
		urls = append(urls, u)
	}
	return urls, nil
}

// newTransport returns a transport that detects an unreachable server quickly. It keeps enough idle connections
// for many concurrent writers to one node.
func newTransport(secured *tls.Config) *http.Transport {
	return &http.Transport{
		TLSClientConfig:     secured,
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 2 * time.Second, KeepAlive: 15 * time.Second}).DialContext,
		TLSHandshakeTimeout: 5 * time.Second,
		MaxIdleConns:        512,
		MaxIdleConnsPerHost: 256,
		IdleConnTimeout:     60 * time.Second,
	}
}

// next returns the index of the server for attempt n of a call that began with server start.
func (s *servers) next(start uint32, n int) uint32 {
	return (start + uint32(n)) % uint32(len(s.all))
}
