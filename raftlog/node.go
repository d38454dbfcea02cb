package raftlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/applied"
	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/failover"
	"github.com/runlog/runlog/raftlog/guard"
	"github.com/runlog/runlog/raftlog/logstore"
	"github.com/runlog/runlog/raftlog/peer"
	"github.com/runlog/runlog/raftlog/repair"
	"github.com/runlog/runlog/raftlog/snapshot"
	"github.com/runlog/runlog/raftlog/startup"
	"github.com/runlog/runlog/raftlog/transport"
	"github.com/runlog/runlog/raftlog/trimming"
)

// Node is one node of the cluster. All methods can be called from any goroutine.
//
// The node opens its parts (node_wiring.go) and closes them. They do the work, and each has only the fields that it needs.
type Node struct {
	cfg      Config
	id       raft.ServerID
	identity datadir.Identity
	logger   *slog.Logger
	metrics  *metrics

	// The storage and the network of the node.
	state         State
	stores        *logstore.Stores
	snapshots     *snapshot.Store
	guard         *guard.Log    // the log, with checks that stop the node if the disk fails
	log           *trimming.Log // the guard, as Raft uses it
	applied       *applied.Log  // the guard, as the continuous backup reads it
	network       Network
	early         *transport.Early    // the transport's layer that sends entries while the leader still writes them
	matching      *transport.Matching // the layer that sees incoming messages. It and early are nil with a test's plain transport
	raft          *raft.Raft
	exports       atomic.Int32   // how many snapshots are being exported for other nodes
	snapshotSpace *snapshotSpace // decides whether another node's snapshot fits on the disk
	terms         *termMemory    // remembers where the terms have begun, beyond the log

	configIndex configIndex

	// The connections to other nodes. There are two to each node, one for proposals and one for all other requests. If a
	// request is abandoned, its connection is closed, and that must not make the outcome of a proposal unknown. And a large
	// group of proposals must not delay a request for the read index.
	proposals, requests *peer.Client
	peerIdentity        *peerIdentity
	bootstrapGuard      *bootstrapGuard
	statusPoller        *statusPoller
	server              *peer.Server
	repairSource        repair.Lender

	// The parts that work with Raft. Calls of other nodes and errors of the store can come before Open has made these
	// parts. So the code that handles them must check [Node.started] first.
	leadership     *leadership          // follows who is the leader, and begins and ends this node's terms
	leaderTransfer *leaderTransfer      // gives the leadership to another voter
	assigner       *assigner            // serves the requests of hosts for ready runs, on the leader
	failover       *failover.Watch      // starts an election at once when the leader's process has ended
	contact        *failover.Contact    // checks whether this follower reaches its leader
	succession     *failover.Succession // replaces a leader from which a majority is cut off
	staleness      *staleness           // finds out whether this node is too far behind for live readers
	quorumCheck    *quorumCheck         // confirms that this node is still the leader
	reads          *readIndexer         // waits until the state has reached the leader's commit index
	committer      *committer           // brings commands to the log, in groups
	lessor         *lessor              // expires leases, on the leader
	lessorClient   *lessorClient        // asks the leader's lessor
	membership     *membership          // changes the members, on the leader
	splitBrain     *splitBrain          // stops the writes of a lone node that was meant to be in another cluster
	space          *spaceMonitor        // checks the free space on the disks
	hashCheck      *hashCheck           // compares the hash of the state with those of the other members
	oldCopies      *oldCopyWatch        // remembers how far the other members have come, and reports old copies
	memberProbe    *memberProbe         // exports, as a metric, which members do not respond
	eraser         *eraser              // removes deleted content from the node's files

	failure *failure
	opened  chan struct{} // closed when Open has finished. Other nodes can call before
	closeSignals
	stop       context.CancelFunc // ends the background loops
	background sync.WaitGroup     // the loops of the parts
	closeOnce  sync.Once
	closeErr   error
}

// Open starts the node on its data directory. If the directory has no log, the node creates the cluster of
// cfg.Bootstrap. Without that list, it waits until it is added to a cluster. After a successful Open, the node owns
// and closes cfg.State. After an error, the caller must still close it.
func Open(cfg Config) (n *Node, err error) {
	cfg, err = cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	n = &Node{
		cfg: cfg, id: raft.ServerID(cfg.NodeID), logger: cfg.Logger, state: cfg.State, metrics: newMetrics(),
		opened:  make(chan struct{}),
		closing: ctx.Done(), abort: make(chan struct{}), stop: stop,
	}
	n.failure = &failure{dir: cfg.Dir, notify: cfg.Fatal, logger: n.logger}
	n.snapshotSpace = &snapshotSpace{disk: cfg.Disk, closing: n.closing, logger: n.logger}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("open node %s: %w", cfg.NodeID, err), n.release())
			n = nil
		}
	}()
	if err = checkStoredLevel(&cfg); err != nil {
		return n, err
	}
	if n.identity, err = datadir.Claim(cfg.Dir, cfg.NodeID, cfg.LogStore); err != nil {
		return n, err
	}
	if err = n.openFiles(); err != nil {
		return n, err
	}
	n.terms = &termMemory{dir: cfg.Dir, state: n.state, logger: n.logger, history: datadir.ReadTermHistory(cfg.Dir)}
	// After a restore from a backup, the state still has the old cluster's id, and only the log has the new one.
	restored, err := readRestoredCluster(n.guard, n.state.Applied())
	if err != nil {
		return n, err
	}
	n.peerIdentity = &peerIdentity{
		nodeID: cfg.NodeID, dirID: n.identity.DirID, version: cfg.Version, level: cfg.Level, state: n.state, restoredCluster: restored, failure: n.failure,
		instance: datadir.NewID(),
		memory:   progressMemory{dir: cfg.Dir, progress: datadir.ReadProgress(cfg.Dir)},
		oldCopy:  oldCopyGuard{log: n.guard, snapshot: n.snapshots.Latest},
		members: func() (c raft.Configuration, opened bool) {
			if n.started() != nil {
				return c, false
			}
			return n.raft.GetConfiguration().Configuration(), true
		},
	}
	n.bootstrapGuard = &bootstrapGuard{list: cfg.Bootstrap, peerIdentity: n.peerIdentity, log: n.guard, snapshots: n.snapshots}
	n.network = cfg.Network
	if n.network == nil {
		if n.network, err = transport.Listen(cfg.RaftAddr, cfg.RaftAdvertised, handshake{n.peerIdentity, n.bootstrapGuard}, cfg.Security, n.logger); err != nil {
			// Listen has returned a nil pointer, which is not nil inside the interface. release must not close it.
			n.network = nil
			return n, err
		}
	}
	n.peerIdentity.dial = n.network.DialPeer
	n.proposals = peer.NewCheckingClient(n.network.DialPeer, n.peerIdentity)
	n.requests = peer.NewCheckingClient(n.network.DialPeer, n.peerIdentity)
	n.statusPoller = &statusPoller{self: n.id, status: n.Status, requests: n.requests}
	if n.server, err = peer.ServeEach(n.network.Peers(), (&service{n}).on); err != nil {
		return n, err
	}
	// changes collects the changes of leases for the lessor. ends counts and logs the runs that the cluster itself has ended.
	// Both must listen before Raft starts, because Raft applies entries at once.
	changes, ends := newLeaseChanges(), &endReport{metrics: n.metrics, logger: n.logger}
	n.state.OnLease(func(_ uint64, views []leaseView) { changes.onApplied(views) })
	n.state.AfterLease(ends.applied)
	if err = n.startRaft(); err != nil {
		return n, err
	}
	if n.splitBrain, err = newSplitBrain(ctx, n); err != nil {
		return n, err
	}
	loops := n.makeParts(changes, ends)
	if err = n.metrics.register(cfg.Registerer, n); err != nil {
		return n, err
	}
	close(n.opened)
	n.committer.loop.Go(n.committer.run)
	for _, run := range loops {
		n.background.Go(func() { run(ctx) })
	}
	return n, nil
}

// openFiles opens the log, the stable store and the snapshots.
func (n *Node) openFiles() (err error) {
	dir := filepath.Join(n.cfg.Dir, "raft")
	// Some damage kills the process while it opens the log. A file counts such attempts, and survived removes that file.
	survived, err := damage.Opening(n.cfg.Dir, damage.Log)
	if err != nil {
		return err
	}
	n.stores, err = logstore.OpenSized(dir, n.cfg.LogStore, n.cfg.LogFileBytes, n.logger)
	survived()
	if err != nil {
		return err
	}
	var log raft.LogStore = n.stores.Log
	if n.cfg.WrapLogStore != nil {
		log = n.cfg.WrapLogStore(log)
	}
	n.guard = guard.NewLog(log, n.cfg.SnapshotBytes, n.metrics.storeLogs, n.failStop)
	n.log, n.applied = trimming.NewLog(n.guard), applied.NewLog(n.guard)
	n.snapshots, err = snapshot.Open(filepath.Join(dir, "snapshots"), n.logger)
	return err
}

// startRaft decides how to continue with the data on disk, bootstraps a new node, and starts Raft.
func (n *Node) startRaft() error {
	rc := n.cfg.raftConfig()
	how, err := n.examine()
	if err != nil {
		return err
	}
	// GoOn means that the state on disk is kept, and only the log after it is replayed.
	rc.NoSnapshotRestoreOnStart = how == startup.GoOn
	if err := n.bootstrap(rc); err != nil {
		return err
	}
	// Raft does not give a snapshot to raftFSM if the state already includes it. So the index of the last change of the
	// members is read from the newest snapshot here.
	if err := n.configIndex.restored(n.snapshots); err != nil {
		return err
	}
	fsm := &raftFSM{
		State: n.state, snapshots: n.snapshots, configIndex: &n.configIndex, markDamaged: n.failure.markDamaged,
		space: n.snapshotSpace, terms: n.terms, started: n.started,
		recordCommitted: guard.Committed(n.stores.Log.NoteCommitted, n.failStop),
	}
	if how == startup.GoOn {
		if err := fsm.replayCommitted(n.stores.Log); err != nil {
			return err
		}
	}
	// While Raft starts, it reads the entries after the last snapshot. They count towards the next snapshot.
	n.guard.Growth.CountReads(true)
	t, snapshots := n.network.Raft(), raft.SnapshotStore(n.snapshots)
	if full, ok := t.(transport.Full); ok {
		// A message can arrive while Raft still restores the snapshot. Latest includes that snapshot only afterwards.
		restored := make(chan struct{})
		defer close(restored)
		t, snapshots = wrapTransport(n, full, restored), snapshot.Lazy{Store: n.snapshots}
	}
	var votes raft.StableStore = n.stores.Votes
	if n.cfg.WrapVotes != nil {
		votes = n.cfg.WrapVotes(votes)
	}
	n.raft, err = raft.NewRaft(rc, fsm, n.log, guard.NewVotes(votes, n.failStop), snapshots, t)
	n.guard.Growth.CountReads(false)
	if err != nil {
		return fmt.Errorf("start raft: %w", errors.Join(err, fsm.failed))
	}
	n.snapshots.ExportWith((&exporter{state: n.state, disk: n.cfg.disk, closing: n.closing}).export)
	return nil
}

// AppliedLog returns the reader of the entries that this node has applied.
func (n *Node) AppliedLog() *applied.Log { return n.applied }

// announce tells the followers that this node has committed the entry at index.
func (n *Node) announce(index uint64) {
	if n.early != nil {
		n.early.Announce(index, n.raft.CurrentTerm())
	}
}

// examine decides how to continue. If the log ends before the snapshot, it empties the log, because Raft continues
// after the snapshot, and some log stores do not allow such a gap.
func (n *Node) examine() (startup.How, error) {
	found, how, err := startup.Examine(n.state.Applied(), n.stores, n.snapshots)
	if err != nil {
		return how, err
	}
	if found.Last > 0 && found.Last < found.Snapshot {
		err = n.guard.DeleteRange(found.First, found.Last)
	}
	n.logger.Info("starting", "applied", found.Applied, "snapshot", found.Snapshot, "first", found.First, "last", found.Last, "restore", how == startup.Restore)
	return how, err
}
