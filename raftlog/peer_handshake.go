package raftlog

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/runlog/runlog/raftlog/transport"
)

// handshake implements transport.Handshake. Both ends of a Raft connection first exchange a message: a 16-bit length
// and JSON. The node that opened the connection sends a [Greeting], which names its id, its data directory and its cluster.
// The other one responds with its own. So this node never gets a vote or an entry from a node with a wrong identity.
//
// The accepting node also rejects a caller if the two could end up in two clusters, or mix their logs: see mixesClusters. And
// with TLS, each end checks that the other's certificate names the node of its greeting.
type handshake struct {
	peerIdentity   *peerIdentity
	bootstrapGuard *bootstrapGuard
}

const handshakeTimeout = 2 * time.Second

// Open sends the greeting on a connection that this node opened. It closes the connection if either end rejects the
// other.
func (h handshake) Open(c net.Conn) error {
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	local := h.peerIdentity.greeting()
	// A newcomer has at most the first configuration in its log: it has never led or followed a leader.
	local.Newcomer = h.bootstrapGuard.empty()
	remote := new(Greeting)
	err := writeGreeting(c, &local)
	if err == nil {
		err = readGreeting(c, remote)
	}
	if err == nil {
		err = h.peerIdentity.checkDialed(transport.AddressOf(c), c, remote)
	}
	if err == nil {
		err = c.SetDeadline(time.Time{})
	}
	if err != nil {
		c.Close()
	}
	return err
}

// Accept responds on a connection that another node opened.
func (h handshake) Accept(c net.Conn) error {
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	remote := new(Greeting)
	if err := readGreeting(c, remote); err != nil {
		return err
	}
	if err := checkCertificate(c, remote); err != nil {
		return err
	}
	local := h.peerIdentity.respondTo(remote)
	if local.Refused == "" && h.mixesClusters(&local, remote) {
		local.Refused = fmt.Sprintf("nodes %s and %s are not in one cluster yet: check their --bootstrap", remote.NodeID, local.NodeID)
	}
	if err := writeGreeting(c, &local); err != nil {
		return err
	}
	if local.Refused != "" {
		return errors.New(local.Refused)
	}
	return c.SetDeadline(time.Time{})
}

// mixesClusters reports whether the connection could create a second cluster, or mix the logs of two. A cluster gets its id
// only after its first election, so a comparison of the ids does not show this.
//
// local is this node's response to the caller. local.Known says that the caller is a member in this node's configuration.
// remote.Newcomer says that the caller has never led or followed a leader, so it calls to get votes for a first election.
func (h handshake) mixesClusters(local, remote *Greeting) bool {
	switch {
	case local.ClusterID != "":
		// This node belongs to a cluster. It rejects a newcomer, which must wait for the log of that cluster's leader. It also
		// rejects a caller that has no cluster id yet and is no member: that is the first leader of another cluster. A member
		// without an id is fine, because it only has not applied its log yet.
		return remote.Newcomer || remote.ClusterID == "" && !local.Known
	case len(h.bootstrapGuard.list) == 1:
		// The list of --bootstrap has only this node, so it is about to become a cluster of its own. It rejects a caller that is
		// no member. The first entries of all clusters have the same index and term, so this node would take the caller's log,
		// and stay its own majority.
		return !local.Known
	}
	// This node has no cluster id yet. Normally, such nodes elect their first leader together. But expected says that a node
	// of the bootstrap list already has a cluster that includes this node. Then two empty nodes must not elect another leader.
	return remote.Newcomer && h.bootstrapGuard.expected.Load()
}

// checkCertificate returns an error if the certificate of the connection names another node than the greeting.
func checkCertificate(c net.Conn, g *Greeting) error {
	if named := transport.NodeOf(c); named != "" && named != g.NodeID {
		return fmt.Errorf("node %s shows the certificate of node %s", g.NodeID, named)
	}
	return nil
}

func writeGreeting(w io.Writer, g *Greeting) error {
	b, err := json.Marshal(g)
	if err != nil {
		return err
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...))
	return err
}

func readGreeting(r io.Reader, g *Greeting) error {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return err
	}
	b := make([]byte, binary.BigEndian.Uint16(size[:]))
	if _, err := io.ReadFull(r, b); err != nil {
		return err
	}
	if err := json.Unmarshal(b, g); err != nil {
		return fmt.Errorf("not a greeting: %w", err)
	}
	return nil
}
