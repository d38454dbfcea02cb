package fabric

import (
	"net"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Packet is some bytes on a connection between two nodes. A packet without bytes opens a connection.
type Packet struct {
	From, To raft.ServerAddress
	Dialer   raft.ServerAddress // the one of them that has opened the connection
	Bytes    int
}

// Lose makes the fabric drop some packets. Unlike with [Fabric.Cut], nobody gets an error. As with TCP, nothing arrives
// after a lost packet. The next call closes such connections. With nil, no packet is lost.
func (f *Fabric) Lose(which func(Packet) bool) {
	f.loses.Store(which)
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, conns := range f.conns {
		for _, c := range conns {
			if c.lostWrite.Load() || c.lostRead.Load() {
				c.Close()
			}
		}
	}
}

func (f *Fabric) lost(p Packet) bool {
	loses, _ := f.loses.Load().(func(Packet) bool)
	return loses != nil && loses(p)
}

// lossyConn is the dialer's end of a connection.
type lossyConn struct {
	net.Conn
	fabric              *Fabric
	dialer, other       raft.ServerAddress
	lostWrite, lostRead atomic.Bool
}

// Write implements net.Conn.
func (c *lossyConn) Write(p []byte) (int, error) {
	if !c.lostWrite.Load() && !c.fabric.lost(Packet{From: c.dialer, To: c.other, Dialer: c.dialer, Bytes: len(p)}) {
		return c.Conn.Write(p)
	}
	c.lostWrite.Store(true)
	return len(p), nil
}

// Read implements net.Conn.
func (c *lossyConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if err != nil || !c.lostRead.Load() && !c.fabric.lost(Packet{From: c.other, To: c.dialer, Dialer: c.dialer, Bytes: n}) {
			return n, err
		}
		c.lostRead.Store(true)
	}
}

// RemoteAddr names the node that the connection has reached.
func (c *lossyConn) RemoteAddr() net.Addr { return &net.UnixAddr{Name: string(c.other)} }
