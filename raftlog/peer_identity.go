package raftlog

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/peer"
	"github.com/runlog/runlog/raftlog/transport"
)

// Raft knows neither a cluster id nor the identity of a disk. So two nodes exchange their identities, called greetings, on each
// new connection. This file makes that exchange for the internal RPC, and decides whether this node accepts the other one. It
// rejects a node of another cluster, one with too old a version, and one that uses a member's id with another data directory.
//
// The greetings also give a new cluster its first level, the version of its rules. And after a restore from a backup, this file
// finds the id of the new cluster ([restoredCluster]).

// Greeting is the identity of a node: the first message that two nodes exchange on a new connection.
type Greeting struct {
	NodeID, DirID, ClusterID string
	// Instance is a random id that the node gets at each start. It tells copies of a directory apart. Empty: unknown.
	Instance string
	// Newcomer is set on a connection for Raft: the node has never led or followed a leader.
	Newcomer bool
	// Level is the newest level of commands that the node supports. runlog doctor sends 0.
	Level event.Level
	// Version names the node's build, for people. Empty: unknown.
	Version string
	// Applied is the last entry that the node's state includes. 0: none or unknown.
	Applied uint64
	// Remembers says which committed entries the other members have had (member_old_copy.go).
	Remembers datadir.Progress
	// Refused is set in a response: it says why the node rejects the other one. Empty: it accepts it.
	Refused string
	// Stranger says that the node is rejected because its id belongs to another data directory.
	Stranger bool
	// Opened says that the responding node has its configuration. Known says that the other node is in it.
	Opened, Known bool
}

// ErrStranger means that another data directory uses the node id. A node with a new disk has forgotten what it
// acknowledged and voted. So it must not act as the old node.
var ErrStranger = errors.New("the cluster knows this node id with another data directory. Check --data. If the right directory is lost, " +
	"remove the node from the cluster (runlog cluster remove), then start it on an empty directory with --join. " +
	"If a majority of the directories is lost, read \"A lost majority\" in the guide to repairs before you use runlog cluster recover")

// peerIdentity says who this node is, and checks who the others are.
type peerIdentity struct {
	nodeID, dirID string
	instance      string
	version       string
	level         event.Level
	state         interface {
		Applied() uint64
		ClusterID() string
		Roster() *command.Roster
	}
	restoredCluster restoredCluster
	// members returns the cluster's configuration after the node is open.
	members func() (c raft.Configuration, opened bool)
	dial    dialPeer
	failure *failure
	memory  progressMemory
	oldCopy oldCopyGuard

	mu     sync.Mutex
	levels map[string]event.Level // of the nodes that connected to this one before its cluster had an id
}

// greeting returns the first message of this node.
func (g *peerIdentity) greeting() Greeting {
	return Greeting{
		NodeID: g.nodeID, DirID: g.dirID, ClusterID: g.clusterID(), Instance: g.instance,
		Level: g.level, Version: g.version, Applied: g.state.Applied(), Remembers: g.memory.current(),
	}
}

// checkPeer returns why this node rejects the node with that identity, or nil.
func (g *peerIdentity) checkPeer(remote *Greeting) error {
	if local := g.clusterID(); local != "" && remote.ClusterID != "" && local != remote.ClusterID {
		return fmt.Errorf("node %s is of cluster %s, node %s of cluster %s", g.nodeID, local, remote.NodeID, remote.ClusterID)
	}
	if err := checkPeerLevel(remote, g.state.Roster().Level); err != nil {
		return err
	}
	g.recordLevel(remote)
	g.oldCopy.remind(remote.Remembers[g.dirID])
	if g.stateIsOfOldCluster() {
		return nil // the state still has the members of another cluster
	}
	// The roster, the state's list of the members, has the data directory of each. Another directory is fine if the member was
	// replaced, and this node has not applied that change yet. So a node that has applied more entries than this one is accepted:
	// this node may have to get the change from it. A node that has lost its history has applied nothing, and is still rejected.
	if m, ok := g.state.Roster().Member(remote.NodeID); ok && m.DirID != remote.DirID && remote.Applied <= g.state.Applied() {
		return fmt.Errorf("node %s: %w", remote.NodeID, ErrStranger)
	}
	return nil
}

// recordLevel remembers the level of a node for [peerIdentity.firstLevel].
func (g *peerIdentity) recordLevel(remote *Greeting) {
	if remote.Level == 0 || g.state.ClusterID() != "" {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.levels == nil {
		g.levels = make(map[string]event.Level)
	}
	g.levels[remote.NodeID] = remote.Level
}

// firstLevel returns the level of a cluster that this node creates: the highest one that it and the nodes that it has
// connected with support. A node with an older version that starts later is rejected.
func (g *peerIdentity) firstLevel() event.Level {
	g.mu.Lock()
	defer g.mu.Unlock()
	level := g.level
	for _, remote := range g.levels {
		level = min(level, remote)
	}
	return level
}

// respondTo returns the response to a greeting.
func (g *peerIdentity) respondTo(remote *Greeting) Greeting {
	local := g.greeting()
	if err := g.checkPeer(remote); err != nil {
		local.Refused, local.Stranger = err.Error(), errors.Is(err, ErrStranger)
	}
	if conf, opened := g.members(); opened {
		local.Opened = true
		_, local.Known = serverOf(conf, remote.NodeID)
	}
	return local
}

// checkResponse checks the response to this node's greeting. remote.Stranger says that the other node knows this node's id with
// another data directory. If this node has no cluster yet, it has lost its data, and must stop. Otherwise the other node may
// only be behind, and just this connection fails.
func (g *peerIdentity) checkResponse(remote *Greeting) error {
	if remote.Stranger {
		err := fmt.Errorf("node %s rejects node %s: %w", remote.NodeID, g.nodeID, ErrStranger)
		if g.state.ClusterID() == "" {
			g.failure.fatal(err)
		}
		return err
	}
	if remote.Refused != "" {
		return errors.New(remote.Refused)
	}
	return g.checkPeer(remote)
}

// checkDialed checks the other end of a connection that this node has opened, for Raft or for the internal RPC.
func (g *peerIdentity) checkDialed(addr raft.ServerAddress, c net.Conn, remote *Greeting) error {
	// With TLS, the certificate must name the same node as the greeting.
	if err := checkCertificate(c, remote); err != nil {
		return err
	}
	if err := g.CheckCalled(addr, remote.NodeID); err != nil {
		return err
	}
	return g.checkResponse(remote)
}

// CheckCalled returns an error if another node responds at the address of a member, as it does while a DNS name is stale. Its
// responses would count as those of the member. And the connection would outlast the stale name.
func (g *peerIdentity) CheckCalled(addr raft.ServerAddress, id string) error {
	conf, opened := g.members()
	if !opened {
		return errors.New("this node does not know its members yet")
	}
	for _, s := range conf.Servers {
		if s.Address == addr && string(s.ID) != id {
			return fmt.Errorf("the node at %s is %s, not %s", addr, id, s.ID)
		}
	}
	return nil
}

// Greet sends the greeting on a new connection of the internal RPC. It implements [peer.Greeter].
func (g *peerIdentity) Greet(addr raft.ServerAddress, c net.Conn, call peer.Call) (id string, err error) {
	local, remote := g.greeting(), Greeting{}
	if err := call("Hello", &local, &remote); err != nil {
		return "", err
	}
	return remote.NodeID, g.checkDialed(addr, c, &remote)
}

// Hello responds to a greeting.
func (s *service) Hello(args *Greeting, reply *Greeting) error {
	*reply = s.n.peerIdentity.respondTo(args)
	return nil
}

func serverOf(c raft.Configuration, id string) (raft.Server, bool) {
	for _, s := range c.Servers {
		if s.ID == raft.ServerID(id) {
			return s, true
		}
	}
	return raft.Server{}, false
}

// Meet returns a function that exchanges identities with the node at addr. It needs no [Node]: a program can find out
// which node listens there, and whether that node accepts the one that local describes.
func Meet(security Security) func(ctx context.Context, addr string, local Greeting) (remote Greeting, err error) {
	dial := transport.Dial(security)
	return func(ctx context.Context, addr string, local Greeting) (Greeting, error) {
		return exchangeGreetings(ctx, dial, raft.ServerAddress(addr), local)
	}
}

// dialPeer is [Network.DialPeer].
type dialPeer = func(context.Context, raft.ServerAddress) (net.Conn, error)

// exchangeGreetings uses a connection of its own, so that it also gets the response of a node that rejects this one.
func exchangeGreetings(ctx context.Context, dial dialPeer, addr raft.ServerAddress, local Greeting) (remote Greeting, err error) {
	c := peer.NewClient(dial, func(peer.Call) error { return nil })
	defer c.Close(ErrClosed)
	err = c.Ask(ctx, addr, "Hello", &local, &remote)
	return remote, err
}

// identify returns the greeting of whichever node responds at addr. It does not check that node.
func (g *peerIdentity) identify(ctx context.Context, addr raft.ServerAddress) (Greeting, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	return exchangeGreetings(ctx, g.dial, addr, g.greeting())
}

// restoredCluster is the new cluster of a node that starts from a restored state. That state still has the cluster id and the
// members of the backup's cluster, until the first log entry, an [command.Refound], is committed. So the node reads the new id
// from its log. Otherwise the nodes of the new cluster would reject each other, for two reasons. A new node with the id of an old
// member would seem to have the wrong data directory. And a node that has applied the entry would have another cluster id than
// the rest.
type restoredCluster struct {
	index     uint64 // the index of the entry. 0: there is none
	clusterID string
}

// readRestoredCluster finds the entry with the command.Refound. A restore writes it directly after the state, and a recovery
// at the end of the log.
func readRestoredCluster(log raft.LogStore, applied uint64) (restoredCluster, error) {
	last, err := log.LastIndex()
	if err != nil || last <= applied {
		return restoredCluster{}, err
	}
	if found, err := restoredClusterAt(log, last); err != nil || found.index != 0 {
		return found, err
	}
	return restoredClusterAt(log, applied+1)
}

func restoredClusterAt(log raft.LogStore, index uint64) (restoredCluster, error) {
	var l raft.Log
	if err := log.GetLog(index, &l); errors.Is(err, raft.ErrLogNotFound) || err == nil && l.Type != raft.LogCommand {
		return restoredCluster{}, nil
	} else if err != nil {
		return restoredCluster{}, err
	}
	e, err := command.DecodeEntry(l.Data)
	if err != nil {
		return restoredCluster{}, nil // the state machine handles it
	}
	for _, c := range e.Commands {
		if c, ok := c.(command.Refound); ok {
			return restoredCluster{l.Index, c.ClusterID}, nil
		}
	}
	return restoredCluster{}, nil
}

// clusterID returns the id of this node's cluster. Empty: it has none yet.
func (g *peerIdentity) clusterID() string {
	if g.stateIsOfOldCluster() {
		return g.restoredCluster.clusterID
	}
	return g.state.ClusterID()
}

// stateIsOfOldCluster reports whether the state still belongs to the old cluster.
func (g *peerIdentity) stateIsOfOldCluster() bool { return g.state.Applied() < g.restoredCluster.index }
