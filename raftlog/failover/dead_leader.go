package failover

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/peer"
)

// Watch starts an election without waiting for a timeout, when the leader's process has ended.
//
// The connections of such a process are closed, and its port refuses new ones. A node stands for election only if a
// majority of the voters sees this, and only if none of them has a longer log.
type Watch struct {
	Self raft.ServerID
	Raft *raft.Raft
	// Hangups gets a signal when a connection of another node has ended.
	Hangups <-chan struct{}
	// Dial opens a connection to another node.
	Dial func(context.Context, raft.ServerAddress) (net.Conn, error)
	// Requests is the RPC client for the other nodes. Their method LeaderGone must return the result of their [Watch.Look].
	Requests *peer.Client
	// Campaign makes Raft stand for election.
	Campaign func()
	Logger   *slog.Logger
}

const (
	// attempts is the most checks of the leader after one hangup. The first check can come too early: the system closes the
	// sockets of a process one after the other, and followers may still be writing the leader's last entry. The pause between
	// the checks begins at firstPause and doubles, so the last one is after 155 ms.
	attempts   = 6
	firstPause = 5 * time.Millisecond
	// attemptTimeout limits one attempt.
	attemptTimeout = 200 * time.Millisecond
)

// Finding says whether the asked node follows the same leader and is refused by its port, too.
type Finding struct {
	Gone      bool   // the leader's port refuses connections
	LastIndex uint64 // the end of the asked node's log
}

// Run checks the leader after each hangup, until ctx ends.
func (w *Watch) Run(ctx context.Context) {
	for {
		select {
		case <-w.Hangups:
		case <-ctx.Done():
			return
		}
		for attempt := range attempts {
			if w.try(ctx) || attempt == attempts-1 || sleep.For(ctx, firstPause<<attempt) != nil {
				break
			}
		}
	}
}

// try stands for election if the leader is gone and this node is the best candidate. It reports whether there is nothing
// more to try.
func (w *Watch) try(ctx context.Context) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	leader, _ := leaderOf(w.Raft)
	voters := votersOf(w.Raft)
	if !follows(w.Raft, leader) || !slices.ContainsFunc(voters, func(s raft.Server) bool { return s.ID == w.Self }) {
		// This node follows no leader any more, or it has no vote.
		return true
	}
	local := w.Look(ctx, leader)
	// The requests take time, so check again at the end that no other election has begun.
	if !local.Gone || !w.isBestCandidate(ctx, voters, leader, local.LastIndex) || !follows(w.Raft, leader) {
		return false
	}
	w.Logger.Info("the leader's process has ended: standing for election", "leader", string(leader.ID), "term", leader.Term)
	w.Campaign()
	return true
}

// Look tries to connect to the leader's port. Only a refused connection counts, because a timeout may come from the network.
func (w *Watch) Look(ctx context.Context, leader Leader) Finding {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	addr, _ := w.Raft.LeaderWithID()
	if !follows(w.Raft, leader) {
		return Finding{}
	}
	c, err := w.Dial(ctx, addr)
	if err == nil {
		c.Close()
	}
	return Finding{errors.Is(err, syscall.ECONNREFUSED), w.Raft.LastIndex()}
}

// isBestCandidate asks the other voters. It reports whether a majority finds the leader gone, and this node has the longest log
// among them. Of equal logs, the one with the lowest id counts. So they do not all stand for election.
func (w *Watch) isBestCandidate(ctx context.Context, voters []raft.Server, leader Leader, last uint64) bool {
	agreeing := 1 // this node
	for i, r := range askVoters[Finding](ctx, w.Requests, "LeaderGone", w.Self, voters, leader) {
		if !r.Gone {
			continue
		}
		if r.LastIndex > last || r.LastIndex == last && voters[i].ID < w.Self {
			return false
		}
		agreeing++
	}
	return agreeing > len(voters)/2
}
