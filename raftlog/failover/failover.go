// Package failover starts an election without waiting for a timeout, when the leader's process has ended.
//
// The connections of such a process are closed, and its port refuses new ones. A node stands for election only if a
// majority of the voters sees this, and only if none of them has a longer log. docs/adr/0065-replacing-a-dead-leader.md
// has the argument.
package failover

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/peer"
)

// Watch watches the leader of one node.
type Watch struct {
	Self raft.ServerID
	Raft *raft.Raft
	// Hangups gets a signal when a connection of another node has ended.
	Hangups <-chan struct{}
	// Dial opens a connection to another node.
	Dial func(context.Context, raft.ServerAddress) (net.Conn, error)
	// Questions reaches the other nodes. Their method LeaderGone must return [Watch.Look].
	Questions *peer.Client
	// Campaign makes Raft stand for election.
	Campaign func()
	Logger   *slog.Logger
}

const (
	// The leader's port is tried this often after a hangup. The system closes the sockets of a process one after the
	// other, and followers may still be writing its last entry. The pause doubles, and the last attempt is after 155 ms.
	attempts   = 6
	firstPause = 5 * time.Millisecond
	// attemptTimeout limits one attempt.
	attemptTimeout = 200 * time.Millisecond
)

// Leader names the leader that the asking node follows.
type Leader struct {
	ID   raft.ServerID
	Term uint64
}

// Finding says whether the asked node follows the same leader and is refused by its port, too.
type Finding struct {
	Gone      bool
	LastIndex uint64
}

// Run looks at the leader after each hangup, until ctx ends.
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

// try stands for election if the leader is gone and this node is its best successor. It reports whether there is nothing
// more to try.
func (w *Watch) try(ctx context.Context) (over bool) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	_, id := w.Raft.LeaderWithID()
	leader := Leader{id, w.Raft.CurrentTerm()}
	voters := slices.DeleteFunc(slices.Clone(w.Raft.GetConfiguration().Configuration().Servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
	if !w.follows(leader) || !slices.ContainsFunc(voters, func(s raft.Server) bool { return s.ID == w.Self }) {
		return true
	}
	mine := w.Look(ctx, leader)
	if !mine.Gone || !w.succeeds(ctx, voters, leader, mine.LastIndex) || !w.follows(leader) {
		return false
	}
	w.Logger.Info("the leader's process has ended: standing for election", "leader", string(id), "term", leader.Term)
	w.Campaign()
	return true
}

// follows reports whether this node still follows that leader in that term.
func (w *Watch) follows(leader Leader) bool {
	_, id := w.Raft.LeaderWithID()
	return id != "" && id == leader.ID && w.Raft.CurrentTerm() == leader.Term && w.Raft.State() == raft.Follower
}

// Look tries the leader's port. Only a refusal counts: silence may come from the network.
func (w *Watch) Look(ctx context.Context, leader Leader) Finding {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	addr, _ := w.Raft.LeaderWithID()
	if !w.follows(leader) {
		return Finding{}
	}
	c, err := w.Dial(ctx, addr)
	if err == nil {
		c.Close()
	}
	return Finding{errors.Is(err, syscall.ECONNREFUSED), w.Raft.LastIndex()}
}

// succeeds asks the other voters. It reports whether a majority finds the leader gone, and this node has the longest log
// among them. Of equal logs, the one with the lowest id counts. So they do not all stand for election.
func (w *Watch) succeeds(ctx context.Context, voters []raft.Server, leader Leader, last uint64) bool {
	replies := make([]Finding, len(voters))
	var asking sync.WaitGroup
	for i, s := range voters {
		if s.ID != w.Self && s.ID != leader.ID {
			// A node that does not answer, or has a version without this question, does not agree.
			asking.Go(func() { _ = w.Questions.Ask(ctx, s.Address, "LeaderGone", &leader, &replies[i]) })
		}
	}
	asking.Wait()
	agreeing := 1
	for i, r := range replies {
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
