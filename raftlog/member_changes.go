package raftlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/peer"
)

// This file adds and removes members. Any node accepts such a change, and sends it to the leader. The leader makes one change
// at a time. A member is stored twice: in Raft's configuration, and in the state's roster, which has its data directory, its
// HTTP address and whether it should vote.

// NodeSpec describes a node that should become a member of the cluster.
type NodeSpec struct {
	ID    string
	Raft  string // host:port on which the node already listens for other nodes
	HTTP  string // host:port of its HTTP API
	Voter bool   // the node gets a vote when it has caught up
}

// The codes of a [MembershipError].
const (
	MemberNotFound = "node_not_found"
	MemberRefused  = "node_refused"
	MemberAtRisk   = "quorum_at_risk"
)

// MembershipError says why a change of the membership was rejected.
type MembershipError struct{ Code, Reason string }

// Error returns the reason.
func (e *MembershipError) Error() string { return e.Reason }

func rejectChange(format string, args ...any) error {
	return &MembershipError{MemberRefused, fmt.Sprintf(format, args...)}
}

// unreachableError is a rejection that the network has caused. A retry can succeed, for example when a DNS name is no longer
// stale.
type unreachableError struct{ *MembershipError }

func unreachable(format string, args ...any) error {
	return unreachableError{&MembershipError{MemberRefused, fmt.Sprintf(format, args...)}}
}

// Unwrap returns the rejection.
func (e unreachableError) Unwrap() error { return e.MembershipError }

// Problem returns the code and the fields for the HTTP API.
func (e unreachableError) Problem() (code string, fields any) {
	return e.Code, map[string]bool{"unreachable": true}
}

// MemberReply is the response to AddNode and RemoveNode. If it has no code and Done is false, another node is or becomes the
// leader.
type MemberReply struct {
	Code, Reason string
	Done         bool
	Unreachable  bool // the network has caused the rejection
}

// NodeID is a node's id as an argument of the internal RPC.
type NodeID struct{ ID string }

// AddNode makes a node a member of the cluster. It works on any node. At first the new member has no vote. The leader
// gives it one when it has caught up, if spec says so. If the node is a member already, with the same directory, it
// gets the addresses and the vote of spec. So the call can be repeated. *[MembershipError]: the node cannot become a
// member. [ErrUnavailable]: there is no leader, or the change took too long.
func (n *Node) AddNode(ctx context.Context, spec NodeSpec) error {
	return n.membership.change(ctx, "AddNode", &spec, func() error { return n.membership.add(ctx, spec) })
}

// RemoveNode removes a node from the cluster. It works on any node. If the node is the leader, it first gives
// leadership to another one. *[MembershipError]: there is no such member, or the cluster cannot work without it.
// [ErrUnavailable]: as for [Node.AddNode].
func (n *Node) RemoveNode(ctx context.Context, id string) error {
	return n.membership.change(ctx, "RemoveNode", &NodeID{id}, func() error { return n.membership.remove(ctx, id) })
}

// membership changes the members of the cluster, on the leader.
type membership struct {
	closeSignals
	self    raft.ServerID
	address raft.ServerAddress // this node's address for other nodes
	dir     string             // its data directory
	tcp     bool               // addresses of nodes are host:port
	raft    *raft.Raft
	state   interface {
		Roster() *command.Roster
	}
	configIndex    *configIndex
	leadership     *leadership
	leaderTransfer *leaderTransfer
	peerIdentity   *peerIdentity
	statusPoller   *statusPoller
	requests       *peer.Client
	forget         func(raft.ServerAddress) // closes the RPC connections to a node
	propose        func(context.Context, command.Command) (command.Result, error)
	leaderWait     time.Duration // how long a change can take
	logger         *slog.Logger

	free chan struct{} // has a token while nobody changes the membership
}

// errNotLeader says that this node is not the leader, or will soon not be.
var errNotLeader = errors.New("another node is the leader")

// change asks the leader to make a change. If leadership moves, it asks the next leader. A change can be made twice
// without harm.
func (m *membership) change(ctx context.Context, method string, args any, changeLocally func() error) error {
	ctx, cancel := context.WithTimeout(ctx, m.leaderWait)
	defer cancel()
	for {
		changed := m.leadership.changed.C()
		err := m.changeOnce(ctx, method, args, changeLocally)
		// A rejection is final. So is a RivalError: a single node takes no writes, because nodes of its bootstrap list belong to
		// another cluster. Other errors are retried after a short pause, or as soon as leadership changes.
		if err == nil || errors.As(err, new(*MembershipError)) || errors.As(err, new(*RivalError)) {
			return err
		}
		switch end := m.leadership.pause(ctx, changed); {
		case errors.Is(end, ErrClosed):
			return ErrClosed
		case end != nil:
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
}

func (m *membership) changeOnce(ctx context.Context, method string, args any, changeLocally func() error) error {
	if m.leadership.leaderTerm.Load() != nil {
		return changeLocally()
	}
	leader, ok := m.leadership.remoteLeader()
	if !ok {
		return errNotLeader
	}
	var reply MemberReply
	if err := m.requests.Ask(ctx, leader, method, args, &reply); err != nil {
		return err
	}
	switch {
	case reply.Unreachable:
		return unreachable("%s", reply.Reason)
	case reply.Code != "":
		return &MembershipError{reply.Code, reply.Reason}
	case !reply.Done:
		return fmt.Errorf("%w: %s", errNotLeader, reply.Reason)
	}
	return nil
}

// AddNode responds to another node's call of [Node.AddNode].
func (s *service) AddNode(args *NodeSpec, reply *MemberReply) error {
	return s.change(reply, func(ctx context.Context) error { return s.n.membership.add(ctx, *args) })
}

// RemoveNode responds to another node's call of [Node.RemoveNode].
func (s *service) RemoveNode(args *NodeID, reply *MemberReply) error {
	return s.change(reply, func(ctx context.Context) error { return s.n.membership.remove(ctx, args.ID) })
}

func (s *service) change(reply *MemberReply, f func(context.Context) error) error {
	if err := s.n.started(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.n.cfg.HoldFor)
	defer cancel()
	err := f(ctx)
	var rejection *MembershipError
	switch {
	case err == nil:
		reply.Done = true
	case errors.As(err, &rejection):
		reply.Code, reply.Reason = rejection.Code, rejection.Reason
		reply.Unreachable = errors.As(err, new(unreachableError))
	default:
		reply.Reason = err.Error()
	}
	return nil
}

// lock allows only one change of the membership at a time, on the leader.
func (m *membership) lock(ctx context.Context) (unlock func(), err error) {
	select {
	case <-m.free:
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-m.closing:
		return nil, ErrClosed
	}
	unlock = func() { m.free <- struct{}{} }
	if m.leadership.leaderTerm.Load() == nil {
		unlock()
		return nil, errNotLeader
	}
	return unlock, nil
}

// add implements [Node.AddNode] on the leader.
func (m *membership) add(ctx context.Context, spec NodeSpec) error {
	unlock, err := m.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	// If this node is the only member and has moved, the configuration still has its old address. Correct that first.
	if err := m.storeOwnAddress(ctx); err != nil {
		return err
	}
	// Each call of Raft below gets index, so that it fails if the configuration has changed since. Their 0 means no timeout.
	conf, index, err := m.currentConfiguration()
	if err != nil {
		return err
	}
	record, err := m.checkNewNode(ctx, conf, spec)
	if err != nil {
		return err
	}
	if err := m.storeMember(ctx, record); err != nil {
		return err
	}
	have, member := serverOf(conf, spec.ID)
	id, addr := raft.ServerID(spec.ID), raft.ServerAddress(spec.Raft)
	switch {
	case member && have.Suffrage == raft.Voter && !spec.Voter:
		// A voter should lose its vote.
		return m.demote(ctx, conf, index, have)
	case member && have.Address == addr:
		// The node is a member at this address already. If it should vote, the leader's autopilot promotes it once it has
		// caught up.
		return nil
	case member && have.Suffrage == raft.Voter:
		// A voter has moved. AddVoter then only changes its address.
		err = m.await(ctx, m.raft.AddVoter(id, addr, index, 0))
	default:
		// The node is new, or has moved and has no vote. First remove the mark which says that this node has always been alone.
		// With that mark, a repair would not copy the state of other nodes.
		if err := datadir.SetAlone(m.dir, false); err != nil {
			return err
		}
		err = m.await(ctx, m.raft.AddNonvoter(id, addr, index, 0))
	}
	if err == nil {
		m.logger.Info("member added", "member", spec.ID, "raft", spec.Raft)
	}
	return err
}

// checkNewNode asks the new node who it is, and returns its entry for the roster.
func (m *membership) checkNewNode(ctx context.Context, conf raft.Configuration, spec NodeSpec) (command.ClusterMember, error) {
	none := command.ClusterMember{}
	if spec.ID == "" {
		return none, rejectChange("the node has no id")
	}
	if _, _, err := net.SplitHostPort(spec.Raft); err != nil && m.tcp {
		return none, rejectChange("the raft address %q is not host:port", spec.Raft)
	}
	for _, s := range conf.Servers {
		if s.Address == raft.ServerAddress(spec.Raft) && s.ID != raft.ServerID(spec.ID) {
			return none, rejectChange("the raft address %s is that of node %s", spec.Raft, s.ID)
		}
	}
	remote, err := m.identifyNode(ctx, spec)
	if err != nil {
		return none, err
	}
	if err := checkPeerLevel(&remote, m.state.Roster().Level); err != nil {
		return none, rejectChange("%v", err)
	}
	// A new node must be able to reach this one. A member with a new address must not still run at its old one.
	if have, member := serverOf(conf, spec.ID); !member {
		err = m.checkReachableFrom(ctx, conf, spec)
	} else if string(have.Address) != spec.Raft {
		err = m.checkMove(ctx, have.Address, &remote)
	}
	return command.ClusterMember{ID: spec.ID, DirID: remote.DirID, HTTP: spec.HTTP, Voter: spec.Voter}, err
}

// identifyNode exchanges identities with the node of spec. It uses a new connection, so that a name is looked up again.
func (m *membership) identifyNode(ctx context.Context, spec NodeSpec) (remote Greeting, err error) {
	addr := raft.ServerAddress(spec.Raft)
	if addr == m.address {
		remote = m.peerIdentity.greeting()
	} else if remote, err = m.peerIdentity.identify(ctx, addr); err != nil {
		return remote, unreachable("node %s at %s: %v", spec.ID, addr, err)
	}
	if remote.NodeID != spec.ID {
		m.forget(addr) // an earlier call, such as the check of the archive, may have left a connection to the wrong node
		return remote, unreachable("the node at %s is %s, not %s", addr, remote.NodeID, spec.ID)
	}
	// ErrStranger means that a node id is known with another data directory.
	switch err := m.peerIdentity.checkResponse(&remote); {
	case errors.Is(err, ErrStranger):
		return remote, rejectChange("node %s: %v", spec.ID, ErrStranger)
	case err != nil:
		return remote, rejectChange("node %s at %s: %v", spec.ID, addr, err)
	}
	return remote, nil
}

// storeMember stores record in the roster.
func (m *membership) storeMember(ctx context.Context, record command.ClusterMember) error {
	if have, ok := m.state.Roster().Member(record.ID); ok && have == record {
		return nil
	}
	_, err := m.propose(ctx, command.SetMember{ClusterMember: record})
	return err
}

// remove implements [Node.RemoveNode] on the leader. The node leaves the roster only after it has left the
// configuration. So no other node can become a member with its id in between.
func (m *membership) remove(ctx context.Context, id string) error {
	unlock, err := m.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	conf, index, err := m.currentConfiguration()
	if err != nil {
		return err
	}
	server, member := serverOf(conf, id)
	if !member {
		return &MembershipError{MemberNotFound, fmt.Sprintf("node %s is not a member of the cluster", id)}
	}
	if server.Suffrage == raft.Voter {
		if err := m.checkQuorumWithout(ctx, conf, server.ID); err != nil {
			return err
		}
	}
	if server.ID == m.self {
		return m.stepDown(ctx)
	}
	if err := m.await(ctx, m.raft.RemoveServer(server.ID, index, 0)); err != nil {
		return err
	}
	m.logger.Info("member removed", "member", id)
	m.forget(server.Address)
	_, err = m.propose(ctx, command.DropMember{ID: id})
	return err
}

// demote removes a voter's vote.
func (m *membership) demote(ctx context.Context, conf raft.Configuration, index uint64, server raft.Server) error {
	if err := m.checkQuorumWithout(ctx, conf, server.ID); err != nil {
		return err
	}
	if server.ID == m.self {
		return m.stepDown(ctx)
	}
	return m.await(ctx, m.raft.DemoteVoter(server.ID, index, 0))
}

// stepDown gives leadership to another node, which can then remove or demote this one. After a success, it returns
// errNotLeader, so that the caller sends the change to the new leader.
func (m *membership) stepDown(ctx context.Context) error {
	if err := m.leaderTransfer.transfer(ctx); err != nil {
		return fmt.Errorf("transfer leadership first: %w", err)
	}
	return errNotLeader
}

// checkQuorumWithout returns an error unless the other voters can continue without id: a majority of them must respond and must
// have caught up.
func (m *membership) checkQuorumWithout(ctx context.Context, conf raft.Configuration, id raft.ServerID) error {
	var voters, healthy int
	replies := m.statusPoller.ask(ctx, conf.Servers)
	for i, s := range conf.Servers {
		if s.Suffrage != raft.Voter || s.ID == id {
			continue
		}
		voters++
		// A voter has caught up if it is at most readyLag entries behind.
		if r := replies[i].status; r != nil && r.Applied+readyLag >= m.raft.CommitIndex() {
			healthy++
		}
	}
	switch {
	case voters == 0:
		return &MembershipError{MemberAtRisk, fmt.Sprintf("node %s is the last voter: without it there is no cluster", id)}
	case healthy < voters/2+1:
		return &MembershipError{MemberAtRisk, fmt.Sprintf("without node %s there would be %d voters, of which %d respond and have caught up: fewer than a majority", id, voters, healthy)}
	}
	return nil
}
