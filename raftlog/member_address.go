package raftlog

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/address"
)

// This file keeps the stored addresses of the members right. In a cluster of one node, it stores that node's new address. It also
// checks the addresses when a node joins or moves.

// storeOwnAddress stores this node's present address, if it is the only member. In a larger cluster, a node must ask
// with [Node.AddNode], because its directory could be the copy of one that is in use. The caller has the membership's lock.
func (m *membership) storeOwnAddress(ctx context.Context) error {
	conf, index, err := m.currentConfiguration()
	// Store nothing if there are other members, if the address is unchanged, or if it stands for all interfaces, as 0.0.0.0 does.
	if err != nil || len(conf.Servers) != 1 || conf.Servers[0].Address == m.address || address.Any(string(m.address)) {
		return err
	}
	// For a node that is a voter already, AddVoter only changes the address.
	if err := m.await(ctx, m.raft.AddVoter(m.self, m.address, index, 0)); err != nil {
		return err
	}
	m.logger.Info("this node has stored its new address", "old", conf.Servers[0].Address, "new", m.address)
	return nil
}

// checkMove rejects the new address of a member while another process responds as that member at the old one. moved is
// the identity at the new address. Both addresses can lead to one process, as a name and its IP address do.
func (m *membership) checkMove(ctx context.Context, old raft.ServerAddress, moved *Greeting) error {
	atOldAddress, err := m.peerIdentity.identify(ctx, old)
	// DirID names a data directory and all its copies, and Instance names one process. The move is fine if the old address does
	// not respond, has another node, or has the very process that moves.
	if err != nil || atOldAddress.DirID != moved.DirID || atOldAddress.Instance == moved.Instance {
		return nil
	}
	return rejectChange("node %s still runs at %s, with another copy of this data directory. To move a node, stop it before you copy its directory. "+
		"To add a node, give it a new id and an empty directory", moved.NodeID, old)
}

// checkReachableFrom rejects a new node that cannot reach this one at its stored address. The cluster would look healthy
// until this node is no longer the leader.
func (m *membership) checkReachableFrom(ctx context.Context, conf raft.Configuration, spec NodeSpec) error {
	self, _ := serverOf(conf, string(m.self))
	// Let the new node call this node's stored address, and report whom it finds there.
	var found Greeting
	err := m.requests.Call(ctx, raft.ServerAddress(spec.Raft), "GreetAt", &self.Address, &found)
	switch {
	case err != nil || found.Instance == m.peerIdentity.instance:
		// Either the call has failed, or the new node has reached this very process, and err is nil.
		return err
	case self.Address != m.address:
		// The new node has not reached this one, and the stored address is outdated.
		return rejectChange("node %s cannot reach node %s at %s, the address that the cluster has stored. Restart node %[2]s with --join instead of --bootstrap, "+
			"so that the cluster stores %[4]s", spec.ID, m.self, self.Address, m.address)
	}
	return unreachable("node %s cannot reach node %s at %s. Check the firewall, or restart node %[2]s with a --raft or --advertise-raft that other machines can reach",
		spec.ID, m.self, self.Address)
}

// GreetAt tells a leader which node this node reaches at an address. The reply is empty if it reaches none.
func (s *service) GreetAt(addr *raft.ServerAddress, reply *Greeting) error {
	*reply, _ = s.n.peerIdentity.identify(context.Background(), *addr)
	return nil
}
