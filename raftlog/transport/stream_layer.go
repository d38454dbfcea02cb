package transport

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Raft and the internal RPC share one port. This file gives each of them a listener of its own, and gives Raft its dialer.

// stream is the listener for one kind of connections.
type stream struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

type tcpAddr string

func (tcpAddr) Network() string  { return "tcp" }
func (a tcpAddr) String() string { return string(a) }

func newStream(addr net.Addr) *stream {
	return &stream{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// offer passes a connection to Accept. It returns false if the stream is closed.
func (s *stream) offer(c net.Conn) bool {
	select {
	case s.conns <- c:
		return true
	case <-s.closed:
		return false
	}
}

// Accept implements net.Listener.
func (s *stream) Accept() (net.Conn, error) {
	select {
	case c := <-s.conns:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (s *stream) Close() error {
	s.once.Do(func() { close(s.closed) })
	return nil
}

// Addr implements net.Listener.
func (s *stream) Addr() net.Addr { return s.addr }

// raftStream is raft's StreamLayer.
type raftStream struct {
	*stream
	handshake Handshake
	from      dialer
}

// Dial implements raft.StreamLayer.
func (s raftStream) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c, err := s.from.dial(ctx, string(addr), streamRaft)
	if err != nil {
		return nil, err
	}
	if err := s.handshake.Open(dialed{c, addr}); err != nil {
		return nil, fmt.Errorf("greet %s: %w", addr, err)
	}
	return c, nil
}

// dialed is a connection that this node has opened, as [Handshake.Open] gets it.
type dialed struct {
	net.Conn
	addr raft.ServerAddress
}

// AddressOf returns the address, as Raft knows it, of the connection that [Handshake.Open] has got.
func AddressOf(c net.Conn) raft.ServerAddress {
	d, _ := c.(dialed)
	return d.addr
}
