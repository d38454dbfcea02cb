package access

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/hashicorp/golang-lru/v2/simplelru"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/response"
)

// Roots returns the public half of a root key, from this node's own files.
type Roots interface {
	RootKey(id string) (ed25519.PublicKey, bool)
}

// Config configures a [Checker]. Roots is required.
type Config struct {
	Roots Roots
	// NodeOf returns the id of the node whose certificate the client of a request showed, or "". If it is nil, no client
	// is a node.
	NodeOf func(*http.Request) string
	// Transition is for the time in which an operator turns access control on. Requests without a credential are then served as
	// if there were no access control, and are counted.
	Transition bool
	// NeedsTLS says that the node accepts only TLS after the transition. Requests without TLS are then counted, too.
	NeedsTLS bool
	// Logger gets the audit log. If it is nil, the log is discarded.
	Logger *slog.Logger
}

// Node is what a checker needs to know from an open node.
type Node struct {
	Keys Source
	// Led reports whether the node knows a leader. The function is nil while the node's files are closed, for example
	// during a repair: see [Checker.Closed].
	Led func() bool
	// FindThread returns the thread of a run. If the run does not exist or its thread is not accepted, the error is
	// event.ErrRunNotFound. Both cases take the same steps, so a caller cannot tell them apart.
	FindThread func(ctx context.Context, id event.RunID, accept func(event.ThreadID) bool) (event.ThreadID, error)
}

// Keys are the access keys in a node's state. fsm.Machine implements it. Returned keys are never changed.
type Keys interface {
	AccessKey(id event.KeyID) *command.Key // nil: there is none
	AccessKeys() []*command.Key            // in order of their ids
}

// Source has the keys of an open node, and knows how old they can be.
type Source interface {
	Keys
	// KeyIndex asks the leader for the last log entry that changed a key.
	KeyIndex(context.Context) (uint64, error)
	// Applied returns the last log entry in the node's state, and WaitApplied waits for one.
	Applied() uint64
	WaitApplied(ctx context.Context, index uint64) error
}

// Checker checks the requests to a secure node. It lives as long as the process. The node can close its files and open
// them again, for example for a repair. Meanwhile the Checker uses the keys as they were last.
//
// This file has its state. credential.go verifies credentials, and request_authentication.go serves a request.
type Checker struct {
	cfg       Config
	node      atomic.Pointer[Node] // nil before the first Open
	freshness keyFreshness         // how old the node's keys can be
	now       func() time.Time
	verified  simplelru.LRUCache[[sha256.Size]byte, *credential] // by the hash of the credential's text
	lookups   *lookups                                           // requests to the leader for the last change of a key
	requests  runningRequests                                    // the running requests, which must end with their credentials
	streams   openStreams
	audit     audit
	open      *prometheus.CounterVec // requests that were served only because of Config.Transition
}

// maxVerified is how many verified credentials a node caches. Verifying one costs as much as a small append.
const maxVerified = 4096

// New returns a checker without a node: it knows only root keys.
func New(cfg Config) *Checker {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	verified, err := lru.New[[sha256.Size]byte, *credential](maxVerified)
	if err != nil {
		panic(err) // only for a size that is not positive
	}
	return &Checker{
		cfg: cfg, now: time.Now, verified: verified, lookups: newLookups(),
		streams: openStreams{byTicket: map[[sha256.Size]byte]int{}}, audit: newAudit(cfg.Logger),
		open: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "runlog_open_requests_total",
			Help: "Requests without a credential or without TLS that --transition allowed, by route. A long request counts again every 10 s.",
		}, []string{"route"}),
	}
}

// Open gives the checker the node that is open now. registry gets the checker's metrics.
func (k *Checker) Open(n Node, registry prometheus.Registerer) error {
	k.node.Store(&n)
	if !k.cfg.Transition {
		return nil
	}
	return registry.Register(k.open)
}

// AddRoute creates the route's counter of the requests that only [Config.Transition] allows. Monitoring can only see the
// first increase of a counter that existed before.
func (k *Checker) AddRoute(route string) { k.open.WithLabelValues(route) }

// Closed tells the checker that the node has closed its files. The checker drops all of the [Node] except its last keys.
func (k *Checker) Closed() {
	if k == nil {
		return
	}
	if n := k.node.Load(); n != nil {
		k.node.Store(&Node{Keys: n.Keys})
	}
}

// Expired reports whether a key or its creator has expired or was revoked, according to keys.
func Expired(keys Keys, id event.KeyID, now time.Time) bool {
	for id != "" {
		k := keys.AccessKey(id)
		if k == nil || k.ExpiresAt != nil && now.UnixMilli() >= int64(*k.ExpiresAt) {
			return true
		}
		id = k.Creator
	}
	return false
}

// Key returns a key in this node's state, or nil.
func (k *Checker) Key(id event.KeyID) *command.Key { return k.key(id) }

// maxStreams is how many live responses and long polls one ticket, a short-lived credential, can have open on a node.
const maxStreams = 32

// openStreams counts the open streams of each ticket.
type openStreams struct {
	mu       sync.Mutex
	byTicket map[[sha256.Size]byte]int
}

func (s *openStreams) take(id [sha256.Size]byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byTicket[id] == maxStreams {
		return response.ErrOverloaded
	}
	s.byTicket[id]++
	return nil
}

func (s *openStreams) free(id [sha256.Size]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byTicket[id]--; s.byTicket[id] == 0 {
		delete(s.byTicket, id)
	}
}

type uncheckedKey struct{}

// Unchecked returns a context whose requests skip all access checks. It is for a port that serves everybody.
func Unchecked(ctx context.Context) context.Context {
	return context.WithValue(ctx, uncheckedKey{}, true)
}

func unchecked(ctx context.Context) bool { return ctx.Value(uncheckedKey{}) != nil }
