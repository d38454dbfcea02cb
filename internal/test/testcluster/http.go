package testcluster

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
)

// URLs returns the nodes' base URLs. The client's transport must use [Cluster.Dial].
func (c *Cluster) URLs() []string {
	var urls []string
	for i := range c.nodes {
		urls = append(urls, "http://"+id(i)+".http:80")
	}
	return urls
}

// Dial connects to a node's HTTP API through a pipe instead of a socket. So the time of a testing/synctest
// bubble can pass while both ends wait. Connections to a stopped node fail, and stopping a node closes its
// connections.
func (c *Cluster) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	for i := range c.nodes {
		if !strings.HasPrefix(addr, id(i)+".") {
			continue
		}
		n := c.Node(i)
		if n == nil {
			return nil, fmt.Errorf("dial %s: it is not running", addr)
		}
		return n.pipes.dial(ctx)
	}
	return nil, fmt.Errorf("dial %s: no such node", addr)
}

// listener accepts pipes instead of sockets.
type listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *listener) dial(ctx context.Context) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe", Net: "pipe"} }
