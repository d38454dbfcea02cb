package raftlog

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/peer"
)

// This file reports the status of this node, and polls the other members for theirs.

// The roles of a node.
const (
	RoleLeader    = "leader"
	RoleFollower  = "follower"
	RoleCandidate = "candidate"
	RoleStopped   = "stopped"
)

// Status is one node's view of itself and of the cluster. Indexes and terms are Raft's.
type Status struct {
	NodeID    string `json:"id"`
	ClusterID string `json:"clusterId"`
	HTTP      string `json:"http"`
	Role      string `json:"role"`
	LeaderID  string `json:"leader"` // empty: none known
	Term      uint64 `json:"term"`
	// Applied is the last entry in the state, Commit the last one that this node knows to be committed, and LastIndex
	// the last one in its log. Lag is Commit-Applied.
	Applied   uint64 `json:"appliedIndex"`
	Commit    uint64 `json:"commitIndex"`
	LastIndex uint64 `json:"lastIndex"`
	Lag       uint64 `json:"lag"`
	// Disk says how much free space this node's disk has.
	Disk diskspace.Level `json:"disk"`
	// DirID is the id of the node's data directory. Level is the newest feature level that the node supports.
	DirID string      `json:"dirId"`
	Level event.Level `json:"level"`
	// Version names the node's build, for people.
	Version string `json:"version,omitempty"`
	// HoldsLevel: the node runs with --hold-level, so the cluster does not move to a higher feature level.
	HoldsLevel bool `json:"holdsLevel,omitempty"`
	// Instance is a random id that the node gets at each start, and Raft the address that it advertises.
	Instance string `json:"-"`
	Raft     string `json:"-"`
	// WallTime is the clock of the node's machine, and LogTime its estimate of the log's time.
	WallTime event.Time `json:"-"`
	LogTime  event.Time `json:"-"`
	// Exporting: the node prepares a snapshot for another one, which gets no entries meanwhile.
	Exporting bool `json:"-"`
	// Holds is a committed entry that the node's log has. Missing is the last entry that the node has had and lacks, because it
	// is an old copy, or 0.
	Holds   datadir.Position `json:"-"`
	Missing uint64           `json:"-"`
	// Starved: the node does not lead, and gets neither entries nor a snapshot.
	Starved bool `json:"-"`
	// Stale: the node has not been up to date for longer than an election takes. It is cut off, gets no entries or is far
	// behind, or the whole cluster has no leader.
	Stale bool `json:"-"`
}

// NodeStatus is one node of a [ClusterStatus].
type NodeStatus struct {
	ID    string `json:"id"`
	HTTP  string `json:"http"`
	Raft  string `json:"raft"`
	Role  string `json:"role"` // RoleUnreachable when the node did not respond
	Voter bool   `json:"voter"`
	// Promoting: the node gets a vote when it has caught up.
	Promoting bool `json:"promoting,omitempty"`
	// AppliedIndex is nil if the node did not respond, and so is Lag. Lag is the distance to the highest commit index
	// that any node knows.
	AppliedIndex *uint64 `json:"appliedIndex,omitempty"`
	Lag          *uint64 `json:"lag,omitempty"`
	// StateHash is the hash of the node's state at ComparedIndex, in hex. Empty: unknown.
	StateHash string `json:"stateHash,omitempty"`
	// Version names the node's build, for people. Empty: unknown.
	Version string `json:"version,omitempty"`
	// HoldsLevel is as in [Status].
	HoldsLevel bool `json:"holdsLevel,omitempty"`
	// Instance is a random id that the node gets at each start. It is empty if the node did not say it.
	Instance string `json:"instance,omitempty"`
	// AdvertisedRaft is the Raft address that the node's flags give, if it is not the stored one.
	AdvertisedRaft string `json:"advertisedRaft,omitempty"`
}

// RoleUnreachable is the role of a node that did not respond.
const RoleUnreachable = "unreachable"

// RoleStranger is the role of a node that responded with another data directory.
const RoleStranger = "stranger"

// ClusterStatus is the cluster as one node sees it.
type ClusterStatus struct {
	ClusterID string       `json:"clusterId"`
	Leader    string       `json:"leader"` // node id; empty: none known
	Level     event.Level  `json:"level"`  // that all members support
	Nodes     []NodeStatus `json:"nodes"`
	// ComparedIndex is the log entry at which the responding node last compared all states. 0: none yet.
	ComparedIndex uint64 `json:"comparedIndex,omitempty"`
}

// Status returns this node's view. It asks no other node.
func (n *Node) Status() Status {
	_, leader := n.raft.LeaderWithID()
	s := Status{
		NodeID: n.cfg.NodeID, ClusterID: n.state.ClusterID(), HTTP: n.cfg.HTTPAddr, LeaderID: string(leader),
		Term: n.raft.CurrentTerm(), Commit: n.raft.CommitIndex(), LastIndex: n.raft.LastIndex(), Applied: n.state.Applied(),
		DirID: n.identity.DirID, Level: n.cfg.Level, HoldsLevel: n.cfg.HoldLevel, Version: n.cfg.Version, Disk: n.cfg.disk().Level,
		LogTime: n.state.Clock().Now, WallTime: event.Time(n.cfg.WallClock().UnixMilli()),
		Exporting: n.exports.Load() > 0, Stale: n.staleness.stale.Load(),
		Instance: n.peerIdentity.instance, Raft: string(n.membership.address),
		Holds: lastHeld(n.state, n.raft), Missing: n.oldCopies.missing.Load(),
	}
	switch n.raft.State() {
	case raft.Leader:
		s.Role = RoleLeader
	case raft.Candidate:
		s.Role = RoleCandidate
	case raft.Shutdown:
		s.Role = RoleStopped
	default:
		s.Role = RoleFollower
	}
	// matching is the layer of the transport that sees incoming messages. Only tests run without it.
	if n.matching != nil {
		// Raft's commit index on a follower is never beyond its own log. The transport has seen the leader's real one.
		s.Commit = max(s.Commit, n.matching.Progress.Committed())
		s.Starved = s.Role != RoleLeader && n.matching.Progress.Starved()
	}
	if s.Commit > s.Applied {
		s.Lag = s.Commit - s.Applied
	}
	return s
}

// HTTPAddresses returns where clients reach this node and the leader. The second address is empty if it is not known.
func (n *Node) HTTPAddresses() (own, leader string) {
	_, id := n.raft.LeaderWithID()
	if string(id) == n.cfg.NodeID {
		return n.cfg.HTTPAddr, n.cfg.HTTPAddr
	}
	member, _ := n.state.Roster().Member(string(id))
	return n.cfg.HTTPAddr, member.HTTP
}

// Cluster asks every member for its status and waits at most a second. A member that does not respond is listed as
// unreachable. This is not an error.
func (n *Node) Cluster(ctx context.Context) (ClusterStatus, error) {
	conf := n.raft.GetConfiguration()
	if err := conf.Error(); err != nil {
		return ClusterStatus{}, err
	}
	servers := conf.Configuration().Servers
	return n.assemble(servers, n.statusPoller.ask(ctx, servers)), nil
}

// assemble combines the replies of the servers with what this node stores about them.
func (n *Node) assemble(servers []raft.Server, replies []memberReply) ClusterStatus {
	_, leader := n.raft.LeaderWithID()
	roster := n.state.Roster()
	c := ClusterStatus{ClusterID: n.peerIdentity.clusterID(), Leader: string(leader), Level: max(roster.Level, command.LevelRuns)}
	compared := n.hashCheck.latest.Load()
	if compared != nil {
		c.ComparedIndex = compared.index
	}
	commit := uint64(0)
	for _, r := range replies {
		if s := r.status; s != nil {
			commit = max(commit, s.Commit)
		}
	}
	for i, srv := range servers {
		// Later sources replace earlier ones: Raft's configuration and the bootstrap list, then the roster (the state's list of
		// the members), then the member's own reply.
		ns := NodeStatus{
			ID: string(srv.ID), Raft: string(srv.Address), HTTP: httpOf(n.cfg.Bootstrap, srv.ID),
			Role: RoleUnreachable, Voter: srv.Suffrage == raft.Voter,
		}
		if m, ok := roster.Member(ns.ID); ok {
			// The roster says whether the member should vote, and Raft's configuration whether it does.
			ns.Promoting = m.Voter && !ns.Voter
			if m.HTTP != "" {
				ns.HTTP = m.HTTP
			}
		}
		if replies[i].stranger {
			ns.Role = RoleStranger
		}
		if s := replies[i].status; s != nil {
			applied, lag := s.Applied, commit-min(commit, s.Applied)
			ns.Role, ns.AppliedIndex, ns.Lag, ns.Version, ns.HoldsLevel = s.Role, &applied, &lag, s.Version, s.HoldsLevel
			ns.Instance = s.Instance
			if s.Raft != ns.Raft {
				ns.AdvertisedRaft = s.Raft
			}
			if s.HTTP != "" {
				ns.HTTP = s.HTTP
			}
		}
		if compared != nil {
			ns.StateHash = compared.hashOf(ns.ID)
		}
		c.Nodes = append(c.Nodes, ns)
	}
	return c
}

// httpOf returns the HTTP address from the bootstrap list. It is used until the roster has the node.
func httpOf(bootstrap []Member, id raft.ServerID) string {
	for _, m := range bootstrap {
		if m.ID == string(id) {
			return m.HTTP
		}
	}
	return ""
}

// statusTimeout limits how long a member can take to respond.
const statusTimeout = time.Second

// statusPoller asks members for their status. It stores no responses, so a response is never older than the request.
type statusPoller struct {
	self     raft.ServerID
	status   func() Status // of this node
	requests *peer.Client
}

// memberReply is the result of asking one member.
type memberReply struct {
	status   *Status // nil: it did not respond
	stranger bool    // another data directory responds with its id

	// These are for clock_sync.go, which compares the clocks of the nodes.
	at   time.Time     // when the status came
	took time.Duration // since the request
}

// ask asks each server for its status and waits at most a second. The replies have the order of servers.
func (s *statusPoller) ask(ctx context.Context, servers []raft.Server) []memberReply {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	began, replies := time.Now(), make([]memberReply, len(servers))
	var asked sync.WaitGroup
	for i, srv := range servers {
		if srv.ID == s.self {
			local := s.status()
			replies[i] = memberReply{status: &local, at: time.Now()}
			continue
		}
		asked.Go(func() {
			remote := new(Status)
			switch err := s.requests.Ask(ctx, srv.Address, "Status", &Empty{}, remote); {
			case err == nil && remote.NodeID == string(srv.ID):
				replies[i] = memberReply{status: remote, at: time.Now(), took: time.Since(began)}
			case errors.Is(err, ErrStranger):
				replies[i].stranger = true
			}
		})
	}
	asked.Wait()
	return replies
}
