package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/telemetry"
)

const (
	firstByteTimeout = 5 * time.Second
	// raftIOTimeout limits the time of one Raft message. For snapshots, Raft uses a multiple.
	raftIOTimeout = 10 * time.Second
)

// Handshake exchanges messages on a Raft connection before Raft gets it. So Raft never sees a vote or an entry of a
// node with a wrong identity. Each method must return after a limited time.
type Handshake interface {
	// Open sends this node's identity on a connection that this node opened. It closes the connection if either end rejects
	// the other.
	Open(net.Conn) error
	// Accept responds on a connection that another node opened. io.EOF means that the other node sent nothing.
	Accept(net.Conn) error
}

// TCP carries Raft's messages and the internal RPC over one TCP port. After the TLS handshake, if there is one, the first byte
// of a connection says which of the two it is for. TCP also tracks the accepted connections, so that Close can end them, and
// reports when a Raft connection ends, which can mean that the leader has died.
type TCP struct {
	listener    net.Listener
	raft, peers *stream // listeners that pass accepted connections on to Raft and to the internal RPC
	transport   transport
	handshake   Handshake
	from        dialer    // opens connections from this node's own address
	tlsLayer    *tlsLayer // nil: connections are plain
	logger      *slog.Logger

	hangups chan struct{} // see Hangups
	stop    chan struct{} // closed by Close
	mu      sync.Mutex
	closed  bool
	conns   map[net.Conn]struct{} // accepted connections that Raft or the internal RPC has not closed yet
	running sync.WaitGroup        // the accept loop, connections without a first byte, and conns
}

// Listen listens on addr and accepts connections for Raft and for the internal RPC. advertised is the address that the
// other nodes get for this one. If it is empty, they get addr.
func Listen(addr, advertised string, handshake Handshake, security Security, logger *slog.Logger) (*TCP, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("listen for raft: %w", err)
	}
	from := dialerFrom(addr)
	from.tlsLayer = newTLSLayer(security)
	// Other nodes get the address as it was given, because a name stays right if its address changes.
	local := tcpAddr(addr)
	if _, port, err := net.SplitHostPort(addr); err == nil && port == "0" {
		local = tcpAddr(l.Addr().String())
	}
	if advertised != "" {
		local = tcpAddr(advertised)
	}
	return serve(l, local, from, handshake, logger), nil
}

// Over is like [Listen] without TLS, but accepts connections from l and opens them with connect. So a test can run the
// transport over connections in memory.
func Over(l net.Listener, connect func(ctx context.Context, addr string) (net.Conn, error), handshake Handshake, logger *slog.Logger) *TCP {
	return serve(l, l.Addr(), dialer{connect: connect}, handshake, logger)
}

// serve starts the transport. local is the address that the other nodes get.
func serve(l net.Listener, local net.Addr, from dialer, handshake Handshake, logger *slog.Logger) *TCP {
	t := &TCP{
		listener: l, raft: newStream(local), peers: newStream(local), handshake: handshake, from: from, tlsLayer: from.tlsLayer, logger: logger,
		hangups: make(chan struct{}, 1), stop: make(chan struct{}), conns: make(map[net.Conn]struct{}),
	}
	t.transport = transport{raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: raftStream{t.raft, handshake, t.from}, MaxPool: 3, Timeout: raftIOTimeout, Logger: telemetry.Logger(logger.With("component", "raft-net")),
	})}
	t.running.Go(t.accept)
	if t.tlsLayer != nil {
		t.running.Go(func() { t.tlsLayer.run(t.stop) })
	}
	return t
}

// Raft returns raft's transport.
func (t *TCP) Raft() raft.Transport { return t.transport }

// Peers accepts the connections of the internal RPC.
func (t *TCP) Peers() net.Listener { return t.peers }

// Hangups gets a signal when a Raft connection of another node has ended.
func (t *TCP) Hangups() <-chan struct{} { return t.hangups }

// DialPeer opens a connection for the internal RPC to the node that listens on addr, from this node's own address.
func (t *TCP) DialPeer(ctx context.Context, addr raft.ServerAddress) (net.Conn, error) {
	return t.from.dial(ctx, string(addr), streamPeers)
}

func (t *TCP) accept() {
	for {
		c, err := t.listener.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			// There are probably too many open files. Some will be closed soon.
			t.logger.Warn("accept failed", "error", err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		if tracked := t.track(c); tracked != nil {
			t.running.Go(func() { t.dispatch(tracked) })
		}
	}
}

// dispatch passes an accepted connection to Raft or to the internal RPC, as its first byte says.
func (t *TCP) dispatch(accepted *trackedConn) {
	c, kind, err := t.open(accepted)
	if err != nil {
		accepted.Close()
		return
	}
	ok := false
	switch kind {
	case streamRaft:
		if err = t.handshake.Accept(c); err == nil {
			accepted.ofRaft.Store(true)
			// stallConn ends the connection if the other node stops sending in the middle of a message.
			ok = t.raft.offer(&stallConn{Conn: c, limit: silenceLimit})
		} else if !errors.Is(err, io.EOF) {
			t.logger.Warn("raft connection refused", "remote", c.RemoteAddr().String(), "error", err)
		}
	case streamPeers:
		ok = t.peers.offer(c)
	}
	if !ok {
		c.Close()
	}
}

// open reads the first byte of an accepted connection, after the other node has shown its certificate.
func (t *TCP) open(accepted net.Conn) (c net.Conn, kind byte, err error) {
	_ = accepted.SetDeadline(time.Now().Add(firstByteTimeout))
	c = accepted
	if t.tlsLayer != nil {
		if c, err = t.tlsLayer.accept(accepted); err != nil {
			if !errors.Is(err, io.EOF) { // nodes that probe each other close their connections at once
				host, _, _ := net.SplitHostPort(accepted.RemoteAddr().String())
				t.logger.Warn("failed to accept a connection: it has no valid certificate", "peer", host, "error", err)
			}
			return nil, 0, err
		}
	}
	var first [1]byte
	if _, err = io.ReadFull(c, first[:]); err == nil {
		err = accepted.SetDeadline(time.Time{})
	}
	if err != nil {
		c.Close()
	}
	return c, first[0], err
}

// track counts an accepted connection until it is closed. It returns nil after [TCP.Close].
func (t *TCP) track(c net.Conn) *trackedConn {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		c.Close()
		return nil
	}
	t.conns[c] = struct{}{}
	t.running.Add(1)
	return &trackedConn{Conn: c, t: t}
}

// trackedConn is an accepted connection. Its server is Raft or the internal RPC, whichever has got it.
type trackedConn struct {
	net.Conn
	t      *TCP
	ofRaft atomic.Bool // Raft has got the connection, so its end is a hangup
	once   sync.Once
}

// Close closes the connection. Its server calls it last.
func (c *trackedConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() {
		c.t.mu.Lock()
		delete(c.t.conns, c.Conn)
		c.t.mu.Unlock()
		if c.ofRaft.Load() {
			select {
			case c.t.hangups <- struct{}{}:
			default:
			}
		}
		c.t.running.Done()
	})
	return err
}

// Close ends every connection, and returns when Raft and the internal RPC have closed theirs.
func (t *TCP) Close() error {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return nil
	}
	t.closed = true
	close(t.stop)
	t.mu.Unlock()
	t.transport.CloseStreams()
	err := errors.Join(t.listener.Close(), t.transport.Close())
	t.raft.Close()
	t.peers.Close()
	t.mu.Lock()
	for c := range t.conns {
		c.Close() // this wakes the server, which then closes its trackedConn
	}
	t.mu.Unlock()
	t.running.Wait()
	return err
}
