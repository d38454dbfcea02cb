package failover

import (
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/peer"
)

// This file has what [Watch] (for a dead leader) and [Succession] (for a leader that is cut off) share: which leader a node
// follows, and a request about that leader to all other voters.

// Leader names the leader that the asking node follows.
type Leader struct {
	ID   raft.ServerID
	Term uint64
}

// leaderOf returns the leader that a node knows, and its address. The id is empty if it knows none.
func leaderOf(r *raft.Raft) (Leader, raft.ServerAddress) {
	addr, id := r.LeaderWithID()
	return Leader{id, r.CurrentTerm()}, addr
}

// follows reports whether a node still follows that leader in that term.
func follows(r *raft.Raft, leader Leader) bool {
	now, _ := leaderOf(r)
	return now.ID != "" && now == leader && r.State() == raft.Follower
}

func votersOf(r *raft.Raft) []raft.Server {
	return slices.DeleteFunc(slices.Clone(r.GetConfiguration().Configuration().Servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// askVoters asks the voters about a leader, and returns the replies in their order. The reply is the zero value for self, for
// the leader, for a node that does not respond, and for one with a version that does not know the request.
func askVoters[R any](ctx context.Context, requests *peer.Client, method string, self raft.ServerID, voters []raft.Server, leader Leader) []R {
	replies := make([]R, len(voters))
	var asking sync.WaitGroup
	for i, s := range voters {
		if s.ID != self && s.ID != leader.ID {
			asking.Go(func() { _ = requests.Ask(ctx, s.Address, method, &leader, &replies[i]) })
		}
	}
	asking.Wait()
	return replies
}
