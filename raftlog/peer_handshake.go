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
// and JSON. The node that opened the connection sends a [Greeting], and the other one answers with its own. So this
// node never gets a vote or an entry from a node with a wrong identity.
type handshake struct {
	greeter  *greeter
	newcomer *newcomer
}

const handshakeTimeout = 2 * time.Second

// Open sends the greeting on a connection that this node opened. It closes the connection if either end rejects the
// other.
func (h handshake) Open(c net.Conn) error {
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	mine := h.greeter.greeting()
	mine.Newcomer = h.newcomer.empty()
	theirs := new(Greeting)
	err := writeGreeting(c, &mine)
	if err == nil {
		err = readGreeting(c, theirs)
	}
	if err == nil {
		err = h.greeter.checkAnswer(transport.AddressOf(c), c, theirs)
	}
	if err == nil {
		err = c.SetDeadline(time.Time{})
	}
	if err != nil {
		c.Close()
	}
	return err
}

// Accept answers on a connection that another node opened.
func (h handshake) Accept(c net.Conn) error {
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	theirs := new(Greeting)
	if err := readGreeting(c, theirs); err != nil {
		return err
	}
	if err := checkCertificate(c, theirs); err != nil {
		return err
	}
	mine := h.greeter.greetBack(theirs)
	if mine.Refused == "" && h.mixesClusters(&mine, theirs) {
		mine.Refused = fmt.Sprintf("nodes %s and %s are not in one cluster yet: check their --bootstrap", theirs.NodeID, mine.NodeID)
	}
	if err := writeGreeting(c, &mine); err != nil {
		return err
	}
	if mine.Refused != "" {
		return errors.New(mine.Refused)
	}
	return c.SetDeadline(time.Time{})
}

// mixesClusters reports whether the connection could create a second cluster, or mix the logs of two. A cluster gets its id
// only after its first election, so the ids do not show this. mine is the answer to the caller.
func (h handshake) mixesClusters(mine, theirs *Greeting) bool {
	switch {
	case mine.ClusterID != "":
		return theirs.Newcomer || theirs.ClusterID == "" && !mine.Known
	case len(h.newcomer.list) == 1:
		// All first entries have the same index and term. So this node would take the caller's log, and stay its own majority.
		return !mine.Known
	}
	return theirs.Newcomer && h.newcomer.expected.Load()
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
