package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/streams"
	"github.com/runlog/runlog/internal/dirlock"
	"github.com/runlog/runlog/internal/openfiles"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/telemetry"
	"github.com/runlog/runlog/server/archive"
	"github.com/runlog/runlog/server/tracing"
)

// Node is an open node: the state machine, the replicated log and the HTTP servers.
type Node struct {
	*runner

	raft     *raftlog.Node // owns state
	state    *fsm.Machine
	archive  *archive.Archive
	gateway  *gateway.Gateway
	webhooks *streams.Webhooks
	ports    []port
	lock     *dirlock.Lock
	tracer   *tracing.Tracer // nil: there are no traces
	fatal    chan error      // gets an error when the node must stop at once
	broken   chan error      // gets the error of a port that no longer serves

	serving    sync.WaitGroup // waits for the ports and the gateway
	delivering sync.WaitGroup // waits for the delivery of webhooks
}

// httpDrain limits how long a stopping node waits for requests in progress.
const httpDrain = 5 * time.Second

// fullDrain is the limit if the node stops because its disk is full.
const fullDrain = time.Second

// Open opens a node that serves requests until [Node.Close]. It is for tests that need the parts of a node. Unlike
// [Run], it does not watch the disk and the certificates, join a cluster or deliver webhooks.
func Open(ctx context.Context, cfg Config, hooks Hooks) (*Node, error) {
	r, err := newRunner(cfg, hooks)
	if err != nil {
		return nil, err
	}
	// openRepaired calls open, and calls it again if that has found damage which other nodes can repair.
	return r.openRepaired(ctx)
}

// open opens all parts of the node. If one fails, it closes the others.
func (r *runner) open(ctx context.Context) (_ *Node, err error) {
	n := &Node{runner: r, fatal: make(chan error, 1)}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.Close())
		}
	}()
	if err := r.cfg.Security.CheckDir(r.cfg.Dir); err != nil {
		return nil, err
	}
	if n.lock, err = dirlock.Take(r.cfg.Dir, "a node"); err != nil {
		return nil, err
	}
	if err := damage.CheckContradiction(r.cfg.Dir); err != nil {
		return nil, err
	}
	// If an earlier start has recorded damage, replace the damaged data before anything reads it.
	if err := r.repair(ctx); err != nil {
		return nil, err
	}
	if r.cfg.Traces != "" && !tracing.Disabled() {
		if n.tracer, err = tracing.Start(ctx, r.cfg.Traces, r.cfg.ID, r.cfg.Version, r.log); err != nil {
			return nil, err
		}
	}
	registry := r.registry(false) // for metrics. false: the node is not suspended
	if err := n.openLog(registry); err != nil {
		return nil, err
	}
	handler, err := n.openAPI(registry)
	if err != nil {
		return nil, err
	}
	// Record in the directory whether the node requires credentials, so that a later start without them is rejected (CheckDir).
	if err := r.cfg.Security.markDir(r.cfg.Dir); err != nil {
		return nil, err
	}
	if err := n.listen(handler); err != nil {
		return nil, err
	}
	return n, nil
}

// openLog opens the state machine, the replicated log and the archive.
func (n *Node) openLog(registry *prometheus.Registry) (err error) {
	c := n.cfg
	if c.RaftMetrics {
		if err := telemetry.RegisterMetrics(registry); err != nil {
			return err
		}
	}
	n.archive = archive.New(c.Archive, n.log)
	state := fsm.Config{
		Dir: c.stateDir(), Packs: n.archive.Packs(), Indexes: n.archive.Indexes(), IndexEvery: c.IndexEvery, IndexBytes: c.IndexBytes,
		SpareDisk: n.spareDisk, Prices: c.Prices, Logger: n.log, Registerer: registry, Fatal: n.failState,
	}
	if n.hooks.AdjustState != nil {
		n.hooks.AdjustState(&state)
	}
	n.state, err = openState(c.Dir, state)
	if err != nil {
		return err
	}
	cfg := raftlog.Config{
		NodeID:           c.ID,
		Dir:              c.Dir,
		RaftAddr:         c.RaftAddr,
		RaftAdvertised:   c.AdvertiseRaft,
		HTTPAddr:         c.AdvertiseHTTP,
		Network:          n.hooks.Network,
		Version:          c.Version,
		Security:         c.Security.Between(),
		Bootstrap:        c.Bootstrap,
		LogStore:         c.LogStore,
		Level:            c.Level,
		HoldLevel:        c.HoldLevel,
		State:            n.state,
		HeartbeatTimeout: c.HeartbeatTimeout,
		ElectionTimeout:  c.ElectionTimeout,
		CommitTimeout:    c.CommitTimeout,
		MinLease:         c.MinLease,
		WallClock:        n.hooks.WallClock,
		Skips:            n.hooks.Skips,
		ScrubInterval:    c.ScrubInterval,
		Logger:           n.throttled,
		Registerer:       registry,
		Fatal:            n.fail,
		HandleRequest:    n.archive.HandleRequest, // handles the requests that the archives of other nodes send
		OnStopped:        n.archive.FinishBackup,
	}
	if n.disk != nil {
		cfg.Disk = n.disk.Read
	}
	if n.tracer != nil {
		cfg.OnTraced = n.tracer.Learn
	}
	if n.hooks.AdjustLog != nil {
		n.hooks.AdjustLog(&cfg)
	}
	if n.raft, err = raftlog.Open(cfg); err != nil {
		return errors.Join(err, n.state.Close())
	}
	return n.archive.Start(archive.Node{
		ID: c.ID, Dir: c.Dir, Log: n.raft, Entries: n.raft.AppliedLog(), State: n.state, Secure: c.Security.required(),
		Disk: cfg.Disk, Now: cfg.WallClock, Fatal: n.fail,
	})
}

// openAPI returns the handler of the HTTP API.
func (n *Node) openAPI(registry *prometheus.Registry) (_ http.Handler, err error) {
	c, api := n.cfg, apiConfig(n.raft, n.state, n.archive, n.cfg.Security)
	api.AllowedNames = c.AllowedNames
	api.WebhookTargets = gateway.WebhookTargets{Allow: c.WebhookAllow}
	api.LongPoll, api.StreamWindow, api.MinLease = c.LongPoll, c.StreamWindow, c.MinLease
	api.Logger, api.Registry, api.Access = n.log, registry, n.access
	// Skips turns on the test clock, with which tests move the node's time.
	if n.hooks.Skips {
		api.Skips = testClock{raftlog.NewSkipper(n.raft), n.state}
	}
	if err := n.exportRuns(registry); err != nil {
		return nil, err
	}
	if n.tracer != nil {
		n.tracer.Wrap(&api)
	}
	if n.hooks.AdjustAPI != nil {
		n.hooks.AdjustAPI(&api)
		n.access = api.Access // the hook can have replaced the checker of credentials, which the ports use, too
	}
	if n.gateway, err = gateway.New(api); err != nil {
		return nil, err
	}
	// A stale node has not been up to date for longer than an election takes. It disconnects its live readers, so that they try
	// another node.
	stale := func() bool { return n.raft.Status().Stale }
	n.serving.Go(func() { n.gateway.DismissReadersWhile(stale) })
	n.webhooks = streams.NewWebhooks(api.Subscriptions, n.raft, api.WebhookTargets, n.log)
	if n.tracer == nil {
		return n.gateway, nil
	}
	// The tracer tells other nodes which events a traced request has written. They receive that through OnTraced.
	n.tracer.ShareWith(n.raft.ShareTraced)
	return n.tracer.Handler(n.gateway), nil
}

// exportRuns starts the export of ended runs as traces, if it is wanted. The file "exported" has the export's checkpoint. If the export
// is off, the file is removed. Otherwise a later export would begin at the old checkpoint, and count all runs since then as dropped.
func (n *Node) exportRuns(registry *prometheus.Registry) error {
	file := filepath.Join(n.cfg.Dir, "exported")
	if n.cfg.TraceRuns && n.tracer != nil {
		leads := subscriptions{n.state, n.raft}.Leads
		return n.tracer.ExportRuns(tracing.Runs{State: n.state, Leads: leads, Texts: n.cfg.TraceTexts, Registerer: registry}, file)
	}
	if err := os.Remove(file); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// listen opens the ports and serves them.
func (n *Node) listen(h http.Handler) (err error) {
	c := n.cfg
	if n.ports, err = n.openPorts(h); err != nil {
		return err
	}
	if c.DebugAddr != "" {
		l, err := net.Listen("tcp", c.DebugAddr)
		if err != nil {
			return err
		}
		n.ports = append(n.ports, port{debugServer(n.log, c.Origins), l})
	}
	n.broken = make(chan error, len(n.ports))
	for _, p := range n.ports {
		// Guard limits the number of connections, so that clients cannot use up the file descriptors.
		guarded := openfiles.Guard(p.listener, p.Server, openfiles.Own(), n.log)
		n.serving.Go(func() { n.broken <- p.Serve(guarded) })
	}
	n.log.Info("serving", "http", n.ports[0].listener.Addr().String())
	return nil
}

// Log returns the node's replicated log.
func (n *Node) Log() *raftlog.Node { return n.raft }

// State returns the node's state machine.
func (n *Node) State() *fsm.Machine { return n.state }

// Archive returns the archive as this node sees it.
func (n *Node) Archive() *archive.Archive { return n.archive }

// Failed returns a channel that gets a serious error, after which the node must not be used.
func (n *Node) Failed() <-chan error { return n.fatal }

// fail stops the node because of a serious error. Any goroutine may call it.
func (n *Node) fail(err error) {
	select {
	case n.fatal <- err:
	default: // one reason is enough
	}
}

// Disconnect closes the HTTP ports and all their connections at once, as when the process dies.
func (n *Node) Disconnect() {
	for _, p := range n.ports {
		_ = p.Close() // the error does not matter any more
	}
}

// Close stops the node in this order: readers are sent to other nodes, requests in progress are finished, leadership is
// handed over, the continuous backup gets the last entries, and files are closed.
func (n *Node) Close() error { return n.close(httpDrain) }

// close closes all open parts, in the reverse order of opening. drain limits the wait for requests in progress.
func (n *Node) close(drain time.Duration) error {
	var errs []error
	if n.gateway != nil {
		n.gateway.Drain()
	}
	// The caller has ended the delivery of webhooks. It reads the state, so wait for it before the state is closed. After a serious
	// error, close is not called, because a hanging disk could block this wait.
	n.delivering.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), drain)
	defer cancel()
	for _, p := range n.ports {
		if err := p.Shutdown(ctx); err != nil {
			n.log.Warn("closing although requests are still in progress", "error", err)
			errs = append(errs, p.Close())
		}
		if err := p.listener.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	n.serving.Wait()
	if n.tracer != nil {
		if err := n.tracer.Close(); err != nil {
			n.log.Warn("the last traces are lost", "error", err)
		}
	}
	if n.archive != nil {
		n.archive.Close()
	}
	if n.raft != nil {
		if err := n.raft.Close(); err != nil {
			errs = append(errs, fmt.Errorf("close node %s: %w", n.cfg.ID, err))
		}
	}
	if n.lock != nil {
		errs = append(errs, n.lock.Release())
	}
	return errors.Join(errs...)
}
