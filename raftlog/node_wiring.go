package raftlog

import (
	"context"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog/failover"
	"github.com/runlog/runlog/raftlog/lease"
	"github.com/runlog/runlog/raftlog/peer"
	"github.com/runlog/runlog/raftlog/transport"
)

// minContactPeriod is the shortest time between two calls with which a follower checks that it reaches its leader. Such a
// call can wait behind a large group of commands.
const minContactPeriod = 500 * time.Millisecond

// makeParts makes the parts of the node after Raft has started. It returns the loops to start when the node is open.
// Each part is explained at its type.
//
// The caller has made two parts earlier, and has connected them to the state machine: changes collects the changes of leases,
// and ends counts the runs that the cluster ends by itself.
func (n *Node) makeParts(changes *leaseChanges, ends *endReport) (loops []func(context.Context)) {
	// queue has the commands that wait for the next group commit. A part that sends a channel into pauses stops the group
	// commits until it closes that channel.
	cfg, queue, pauses := &n.cfg, newQueue(), make(chan (<-chan struct{}))

	// The parts that decide who leads, and confirm it for reads.
	// n.early and n.matching are layers of Raft's transport. The first sends entries while the leader still writes them. The
	// second sees the incoming messages.
	n.leaderTransfer = &leaderTransfer{
		self: n.id, raft: n.raft, transport: n.network.Raft(), statusPoller: n.statusPoller, early: n.early, pauses: pauses, timeout: cfg.ElectionTimeout,
	}
	n.failover = &failover.Watch{Self: n.id, Raft: n.raft, Dial: n.network.DialPeer, Requests: n.requests, Logger: n.logger}
	n.contact = &failover.Contact{
		Self: n.id, Raft: n.raft, Clients: []*peer.Client{n.proposals, n.requests}, Period: max(cfg.HeartbeatTimeout, minContactPeriod),
		Logger: n.logger,
	}
	n.succession = &failover.Succession{Contact: n.contact, Requests: n.requests, HandOver: n.leaderTransfer.transferTo, Logger: n.logger}
	if n.matching != nil {
		// These need the layers of the real transport, which some tests leave out.
		n.failover.Hangups, n.failover.Campaign, n.succession.Campaign = n.network.Hangups(), n.matching.Campaign, n.matching.Campaign
		n.succession.Starved = n.matching.Progress.Starved
	}
	// A node is stale if it stays too far behind the leader to serve live readers. With long timeouts of Raft, it gets more time.
	n.staleness = &staleness{
		after: max(staleAfter, 5*cfg.ElectionTimeout, 5*cfg.CommitTimeout), status: n.Status, matching: n.matching, logger: n.logger,
	}
	clockSync := &clockSync{wallClock: cfg.WallClock, skips: cfg.Skips, raft: n.raft, statusPoller: n.statusPoller, state: n.state}
	n.leadership = &leadership{
		self: n.id, raft: n.raft, announce: n.announce, state: n.state, level: n.peerIdentity.firstLevel, clockSync: clockSync,
		ends: ends, closeSignals: n.closeSignals, metrics: n.metrics, logger: n.logger,
	}
	n.leadership.observe()
	n.quorumCheck = newQuorumCheck(n.id, n.raft, n.leadership, n.requests)
	n.reads = &readIndexer{
		self: n.identity, term: n.raft.CurrentTerm, leadership: n.leadership, quorumCheck: n.quorumCheck, requests: n.requests, state: n.state,
		leaderWait: cfg.HoldFor,
	}

	// Leases and claims.
	n.lessor = &lessor{
		leadership: n.leadership, raft: n.raft, quorumCheck: n.quorumCheck, queue: queue, changes: changes, state: n.state, splitBrain: n.splitBrain,
		abort: n.abort, metrics: n.metrics, logger: n.logger, tick: lessorTick(cfg.MinLease), core: lease.New(),
	}
	n.lessorClient = &lessorClient{leadership: n.leadership, lessor: n.lessor, requests: n.requests, leaderWait: cfg.HoldFor}
	n.assigner = &assigner{lessor: n.lessor, state: n.state, inFlight: make(map[event.IdempotencyKey]*assignment), undelivered: make(map[*lease.Waiter]*assignment)}

	// Background work: disk space, expiry, compaction, and the checks of the state and the files.
	n.space = &spaceMonitor{
		raft: n.raft, leadership: n.leadership, leaderTransfer: n.leaderTransfer, statusPoller: n.statusPoller, disk: cfg.disk, logger: n.logger,
		low: make(chan struct{}, 1),
	}
	expiry := &expiry{
		leadership: n.leadership, splitBrain: n.splitBrain, state: n.state, queue: queue, noSpace: &n.space.short, abort: n.abort,
		metrics: n.metrics, logger: n.logger,
	}
	// n.guard is the Raft log, with checks that stop the node if the disk fails.
	compactor := &compactor{
		raft: n.raft, log: n.log, reader: n.applied, growth: &n.guard.Growth, statusPoller: n.statusPoller, disk: cfg.disk, diskLow: n.space.low,
		snapshotBytes: cfg.SnapshotBytes, trailingBytes: cfg.TrailingBytes, logger: n.logger,
	}
	n.hashCheck = &hashCheck{
		self: cfg.NodeID, raft: n.raft, state: n.state, requests: n.requests, failStop: n.failStop, logger: n.logger,
		logs: logComparison{log: n.guard, terms: n.terms, requests: n.requests},
	}
	n.oldCopies = &oldCopyWatch{
		self: n.id, raft: n.raft, statusPoller: n.statusPoller, memory: &n.peerIdentity.memory, guard: &n.peerIdentity.oldCopy, logger: n.logger,
	}
	n.memberProbe = &memberProbe{raft: n.raft, statusPoller: n.statusPoller}
	scrubber := &scrubber{interval: cfg.ScrubInterval, log: n.guard, state: n.state, metrics: n.metrics, logger: n.logger}
	files := &fileWatch{closeSignals: n.closeSignals, log: n.stores.Log, raft: n.raft, pauses: pauses, failStop: n.failStop}

	// Writes, and the parts that propose commands through the committer.
	n.committer = &committer{
		closeSignals: n.closeSignals, raft: n.raft, leadership: n.leadership, lessor: n.lessor, assigner: n.assigner, proposals: n.proposals, state: n.state,
		noSpace: &n.space.short, fatal: n.failure.fatal, metrics: n.metrics,
		unknownOutcomeLog: unknownOutcomeLog{logger: n.logger}, leaderWait: cfg.HoldFor, electionTimeout: cfg.ElectionTimeout,
		admission: admission{maxCommands: int64(cfg.MaxPending), maxBytes: int64(cfg.MaxPendingBytes)}, queue: queue, pauses: pauses,
		announcer: transport.Announcer{Announce: n.announce}, splitBrain: n.splitBrain, encoder: newEncoder(),
	}
	n.eraser = &eraser{
		state: n.state, path: filepath.Join(cfg.Dir, pendingFile), after: cfg.EraseAfter, pendingSince: n.metrics.unerased,
		logger: n.logger, requested: make(chan struct{}, 1),
		log: &logEraser{
			closeSignals: n.closeSignals, raft: n.raft, state: n.state, propose: n.committer.propose, files: n.stores.Log, log: n.log, snapshots: n.snapshots,
			maxWait: cfg.EraseAfter / spreadShare,
		},
	}
	n.membership = &membership{
		closeSignals: n.closeSignals, self: n.id, address: n.network.Raft().LocalAddr(), tcp: cfg.Network == nil, raft: n.raft, state: n.state,
		configIndex: &n.configIndex, dir: cfg.Dir,
		leadership: n.leadership, leaderTransfer: n.leaderTransfer, peerIdentity: n.peerIdentity, statusPoller: n.statusPoller, requests: n.requests,
		forget: func(addr raft.ServerAddress) {
			n.requests.Drop(addr)
			n.proposals.Drop(addr)
		},
		propose: n.committer.propose, leaderWait: cfg.HoldFor, logger: n.logger, free: make(chan struct{}, 1),
	}
	// free is a lock that is unlocked while it has this token.
	n.membership.free <- struct{}{}
	autopilot := &autopilot{
		closeSignals: n.closeSignals, members: n.membership, raft: n.raft, state: n.state, leadership: n.leadership, statusPoller: n.statusPoller, clockSync: clockSync,
		propose: n.committer.propose, level: cfg.Level, leaderWait: cfg.HoldFor, logger: n.logger,
		memberList: &memberListFile{dir: cfg.Dir, raft: n.raft, peerIdentity: n.peerIdentity, logger: n.logger},
	}
	// The last loop calls repairVoteAndIdentity, which repairs damaged copies of the node's term, vote and identity on disk.
	return []func(context.Context){
		n.leadership.run, n.failover.Run, n.contact.Run, n.succession.Run, n.lessor.run, expiry.run, n.space.run, compactor.run,
		n.hashCheck.run, scrubber.run, autopilot.run, n.eraser.run, n.staleness.run, n.bootstrapGuard.run, n.splitBrain.run, files.run,
		n.memberProbe.run, n.oldCopies.run, func(ctx context.Context) { every(ctx, healEvery, n.repairVoteAndIdentity) },
	}
}

// wrapTransport wraps the transport in layers. restored is closed when Raft has restored its snapshot. From the network up to Raft:
//
//   - Early sends entries while the leader still writes them.
//   - Filling makes the messages longer for a follower that is behind.
//   - snapshotSender exports the state for a snapshot, but only if the receiver responds and can take it. The snapshot store would
//     export it for any receiver, so Raft must get it wrapped in [snapshot.Lazy], which leaves the export to the sender.
//   - Abstaining keeps an old copy out of elections.
//   - Matching lets a follower accept entries that follow a removed part of its log.
//   - Heartbeats responds to heartbeats while Raft's main loop is busy.
func wrapTransport(n *Node, full transport.Full, restored <-chan struct{}) raft.Transport {
	n.early = transport.NewEarly(full, func() (commitIndex uint64) {
		if n.started() != nil { // Raft may not exist yet
			return 0
		}
		return n.raft.CommitIndex()
	})
	n.guard.Writing = n.early.Writing
	sender := &snapshotSender{
		Full: &transport.Filling{Full: n.early, Log: n.guard}, requests: n.requests, state: n.state, terms: n.terms, exports: &n.exports,
	}
	abstaining := transport.Abstaining{Full: sender, Abstains: n.peerIdentity.oldCopy.abstains}
	terms := &termComparison{log: n.guard, lastCommitted: n.stores.Log.Committed, currentTerm: n.stores.Votes.StoredTerm, failStop: n.failStop}
	latestSnapshot := func() uint64 {
		<-restored
		return n.snapshots.Latest()
	}
	n.matching = transport.NewMatching(abstaining, n.guard, latestSnapshot, terms.intercept, abstaining.Intercept, n.snapshotSpace.intercept)
	return transport.NewHeartbeats(n.matching, n.stores.Votes.StoredTerm)
}

// every calls f at each tick until ctx ends.
func every(ctx context.Context, period time.Duration, f func()) {
	tick := time.NewTicker(period)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			f()
		case <-ctx.Done():
			return
		}
	}
}
