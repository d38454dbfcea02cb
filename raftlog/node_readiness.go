package raftlog

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/raftlog/failover"
)

// Check is one condition of readiness. Detail describes it, also if OK is true.
type Check struct {
	Name   string `json:"name"`
	OK     bool   `json:"ok"`
	Detail string `json:"detail"`
}

// readyLag is how many entries a node can be behind and still count as caught up.
const readyLag = 1000

// Ready returns the checks that say whether clients should send requests to this node. All must be OK: a leader is known and
// reachable, the state has caught up with that leader's term, the disk is not full, the store has not failed, the node is a
// member, its state hash is not in doubt, it has found no second cluster, its data has the level that it needs, and it is no
// old copy. Ready asks no
// other node and does not wait.
func (n *Node) Ready() []Check {
	// following says that a leader has recently sent this node its log. n.matching is the layer of the transport that sees this.
	// Some tests have no such layer, and then it is assumed.
	following := n.matching == nil || n.matching.Progress.Following()
	return []Check{
		n.leadership.check(), caughtUpCheck(n.Status(), n.state.LeaderTerm(), following), diskCheck(&n.cfg, n.snapshotSpace),
		n.failure.check(n.cfg.LogStore), memberCheck(n.raft, n.cfg.NodeID), n.hashCheck.check(), forwardingCheck(n.contact),
		n.splitBrain.check(), levelCheck(n.state.Roster().Level), n.oldCopies.check(),
	}
}

// forwardingCheck fails if this node hears its leader, but cannot send writes to it.
func forwardingCheck(c *failover.Contact) Check {
	if err := c.Err(); err != nil {
		return Check{"forwarding", false, err.Error()}
	}
	return Check{"forwarding", true, "not cut off from a leader"}
}

// memberCheck fails if the node waits to be added to a cluster, or was removed from it.
func memberCheck(r *raft.Raft, self string) Check {
	conf, err := configuration(r)
	s, ok := serverOf(conf, self)
	switch {
	case err != nil || !ok:
		return Check{"member", false, "this node is not a member of a cluster"}
	case s.Suffrage == raft.Voter:
		return Check{"member", true, "voter"}
	}
	return Check{"member", true, "without a vote"}
}

// caughtUpCheck reports whether this node's state is close to the leader's. A small lag does not prove that, because a
// follower learns the commit index only from its leader. So there are two more conditions:
//
//   - The node must have applied LeaderStart, the first command of the present leader. started is the term of the last
//     LeaderStart that it has applied. Otherwise, right after a restart, a lag of zero would mean nothing.
//   - A follower must be following: it must get the leader's log. It does not while it waits for a snapshot.
func caughtUpCheck(s Status, started uint64, following bool) Check {
	detail := fmt.Sprintf("applied %d of %d, term %d of %d", s.Applied, s.Commit, started, s.Term)
	if s.Role != RoleLeader && !following {
		return Check{"caughtUp", false, detail + ", and no leader sends its log"}
	}
	// Stale means that the node has not been up to date for longer than an election takes.
	return Check{"caughtUp", started == s.Term && s.Lag <= readyLag && !s.Stale, detail}
}

// diskCheck succeeds while the disk is low, because the node still does all its work. If the disks of all nodes fill
// at the same time, no other node would be better.
func diskCheck(cfg *Config, snapshot *snapshotSpace) Check {
	if cfg.Disk == nil {
		return Check{"disk", true, "not watched"}
	}
	if err := snapshot.shortage(); err != nil {
		return Check{"disk", false, err.Error()}
	}
	r := cfg.disk()
	return Check{"disk", r.Level != diskspace.Full, fmt.Sprintf("%d MiB free, %d MiB required", r.Free>>20, r.Full>>20)}
}
