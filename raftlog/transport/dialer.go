package transport

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/raft"
)

// This file opens connections to other nodes, for Raft and for the internal RPC.

// The first byte of a connection says what it is for. The values must stay stable.
const (
	streamRaft  byte = 'I' // followed by a handshake
	streamPeers byte = 'F'
)

const dialTimeout = 2 * time.Second

// Dial returns a function that opens a connection for the internal RPC to the node that listens on an address. The system
// chooses the local address. It is for a node that does not listen yet.
func Dial(security Security) func(context.Context, raft.ServerAddress) (net.Conn, error) {
	d := dialer{tlsLayer: newTLSLayer(security)}
	return func(ctx context.Context, addr raft.ServerAddress) (net.Conn, error) {
		return d.dial(ctx, string(addr), streamPeers)
	}
}

// dialer opens connections to other nodes from the address on which this node listens. So other nodes and packet
// filters can see who calls.
type dialer struct {
	ip       netip.Addr // invalid: the system chooses
	tlsLayer *tlsLayer  // nil: connections are plain
	// connect opens a connection. nil: it uses TCP.
	connect func(ctx context.Context, addr string) (net.Conn, error)
}

// dialerFrom returns the dialer of a node that listens on host:port.
func dialerFrom(addr string) dialer {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return dialer{}
	}
	ip, err := netip.ParseAddr(host)
	// The host is a DNS name or a wildcard such as 0.0.0.0. Both can stand for several addresses, so the system chooses.
	if err != nil || ip.IsUnspecified() {
		return dialer{}
	}
	return dialer{ip: ip.Unmap()}
}

// source returns the local address for a connection to host:port. The system chooses it if the two addresses may not
// work together: IPv4 and IPv6, loopback and others, or names.
func (d dialer) source(addr string) net.Addr {
	to := dialerFrom(addr).ip // dialerFrom only serves to parse the target's IP address
	if !d.ip.IsValid() || !to.IsValid() || d.ip.Is4() != to.Is4() || d.ip.IsLoopback() != to.IsLoopback() {
		return nil
	}
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(d.ip, 0))
}

// dial connects to addr, and sends kind as the first byte: streamRaft or streamPeers.
func (d dialer) dial(ctx context.Context, addr string, kind byte) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	connect := func() (net.Conn, error) {
		if d.connect != nil {
			return d.connect(ctx, addr)
		}
		return (&net.Dialer{LocalAddr: d.source(addr)}).DialContext(ctx, "tcp", addr)
	}
	var c net.Conn
	var err error
	if d.tlsLayer == nil {
		c, err = connect()
	} else {
		c, err = d.tlsLayer.dial(ctx, connect)
	}
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	_ = c.SetWriteDeadline(deadline)
	if _, err := c.Write([]byte{kind}); err != nil {
		c.Close()
		return nil, err
	}
	return c, c.SetWriteDeadline(time.Time{})
}
