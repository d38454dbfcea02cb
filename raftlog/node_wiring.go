package raftlog

import (
	"context"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/lease"
	"github.com/runlog/runlog/raftlog/failover"
	"github.com/runlog/runlog/raftlog/peer"
	"github.com/runlog/runlog/raftlog/transport"
)

// leastContactPeriod is the shortest time between two calls with which a follower checks that it reaches its leader. Such a
// call can wait behind a large group of commands.
const leastContactPeriod = 500 * time.Millisecond

// makeParts makes the parts of the node after Raft has started. It returns the loops to start when the node is open.
// changes and ends already get the changes of leases.
func (n *Node) makeParts(changes *changes, ends *endReport) (loops []func(context.Context)) {
	cfg, queue, pauses := &n.cfg, newQueue(), make(chan (<-chan struct{}))

	n.handover = &handover{
		self: n.id, raft: n.raft, transport: n.network.Raft(), survey: n.survey, early: n.early, pauses: pauses, timeout: cfg.ElectionTimeout,
	}
	n.failover = &failover.Watch{Self: n.id, Raft: n.raft, Dial: n.network.DialPeer, Questions: n.questions, Logger: n.logger}
	n.contact = &failover.Contact{
		Self: n.id, Raft: n.raft, Clients: []*peer.Client{n.proposals, n.questions}, Period: max(cfg.HeartbeatTimeout, leastContactPeriod),
		Logger: n.logger,
	}
	n.succession = &failover.Succession{Contact: n.contact, Questions: n.questions, HandOver: n.handover.transferTo, Logger: n.logger}
	if n.matching != nil {
		n.failover.Hangups, n.failover.Campaign, n.succession.Campaign = n.network.Hangups(), n.matching.Campaign, n.matching.Campaign
		n.succession.Starved = n.matching.Progress.Starved
	}
	n.staleness = &staleness{
		after: max(staleAfter, 5*cfg.ElectionTimeout, 5*cfg.CommitTimeout), status: n.Status, matching: n.matching, logger: n.logger,
	}
	timekeeper := &timekeeper{wallClock: cfg.WallClock, skips: cfg.Skips, raft: n.raft, survey: n.survey, state: n.state}
	n.leadership = &leadership{
		self: n.id, raft: n.raft, announce: n.announce, state: n.state, level: n.greeter.firstLevel, time: timekeeper,
		ends: ends, ending: n.ending, metrics: n.metrics, logger: n.logger,
	}
	n.leadership.observe()
	n.verified = newVerifier(n.id, n.raft, n.leadership, n.questions)
	n.reads = &reads{
		self: n.identity, term: n.raft.CurrentTerm, leadership: n.leadership, verified: n.verified, questions: n.questions, state: n.state,
		holdFor: cfg.HoldFor,
	}

	n.lessor = &lessor{
		leadership: n.leadership, raft: n.raft, verified: n.verified, queue: queue, changes: changes, state: n.state, rivalry: n.rivalry,
		abort: n.abort, metrics: n.metrics, logger: n.logger, tick: lessorTick(cfg.MinLease), judge: lease.New(),
	}
	n.leases = &leases{leadership: n.leadership, lessor: n.lessor, questions: n.questions, holdFor: cfg.HoldFor}
	n.dealer = &dealer{lessor: n.lessor, state: n.state, open: make(map[event.IdempotencyKey]*deal), unheard: make(map[*lease.Waiter]*deal)}

	n.space = &space{
		raft: n.raft, leadership: n.leadership, handover: n.handover, survey: n.survey, disk: cfg.disk, logger: n.logger,
		low: make(chan struct{}, 1),
	}
	expiry := &expiry{
		leadership: n.leadership, rivalry: n.rivalry, state: n.state, queue: queue, noSpace: &n.space.short, abort: n.abort,
		metrics: n.metrics, logger: n.logger,
	}
	compactor := &compactor{
		raft: n.raft, log: n.log, reader: n.applied, growth: &n.guard.Growth, survey: n.survey, disk: cfg.disk, diskLow: n.space.low,
		snapshotBytes: cfg.SnapshotBytes, trailingBytes: cfg.TrailingBytes, logger: n.logger,
	}
	n.comparison = &comparison{
		self: cfg.NodeID, raft: n.raft, state: n.state, questions: n.questions, failStop: n.failStop, logger: n.logger,
	}
	n.rollCall = &rollCall{raft: n.raft, survey: n.survey}
	scrubber := &scrubber{interval: cfg.ScrubInterval, log: n.guard, state: n.state, metrics: n.metrics, logger: n.logger}
	files := &fileWatch{ending: n.ending, log: n.stores.Log, raft: n.raft, pauses: pauses, failStop: n.failStop}

	n.committer = &committer{
		ending: n.ending, raft: n.raft, leadership: n.leadership, lessor: n.lessor, dealer: n.dealer, proposals: n.proposals, state: n.state,
		noSpace: &n.space.short, fatal: n.failure.fatal, metrics: n.metrics, doubts: doubts{logger: n.logger}, holdFor: cfg.HoldFor, electionTimeout: cfg.ElectionTimeout,
		admission: admission{maxCommands: int64(cfg.MaxPending), maxBytes: int64(cfg.MaxPendingBytes)}, queue: queue, pauses: pauses,
		announcer: transport.Announcer{Announce: n.announce}, rivalry: n.rivalry, encoder: newEncoder(),
	}
	n.eraser = &eraser{
		state: n.state, path: filepath.Join(cfg.Dir, pendingFile), after: cfg.EraseAfter, pendingSince: n.metrics.unerased,
		logger: n.logger, requested: make(chan struct{}, 1),
		log: &logEraser{
			ending: n.ending, raft: n.raft, state: n.state, propose: n.committer.propose, files: n.stores.Log, log: n.log, snapshots: n.snapshots,
			patience: cfg.EraseAfter / spreadShare,
		},
	}
	n.membership = &membership{
		ending: n.ending, self: n.id, address: n.network.Raft().LocalAddr(), tcp: cfg.Network == nil, raft: n.raft, state: n.state,
		configured: &n.configured, dir: cfg.Dir,
		leadership: n.leadership, handover: n.handover, greeter: n.greeter, survey: n.survey, questions: n.questions,
		forget: func(addr raft.ServerAddress) {
			n.questions.Drop(addr)
			n.proposals.Drop(addr)
		},
		propose: n.committer.propose, holdFor: cfg.HoldFor, logger: n.logger, free: make(chan struct{}, 1),
	}
	n.membership.free <- struct{}{}
	autopilot := &autopilot{
		ending: n.ending, members: n.membership, raft: n.raft, state: n.state, leadership: n.leadership, survey: n.survey, time: timekeeper,
		propose: n.committer.propose, level: cfg.Level, holdFor: cfg.HoldFor, logger: n.logger,
		peers: &peerNote{dir: cfg.Dir, raft: n.raft, greeter: n.greeter, logger: n.logger},
	}
	return []func(context.Context){
		n.leadership.run, n.failover.Run, n.contact.Run, n.succession.Run, n.lessor.run, expiry.run, n.space.run, compactor.run,
		n.comparison.run, scrubber.run, autopilot.run, n.eraser.run, n.staleness.run, n.newcomer.run, n.rivalry.run, files.run,
		n.rollCall.run, func(ctx context.Context) { every(ctx, healEvery, n.healTwins) },
	}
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
