package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/rpc"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Call calls a method of one node.
type Call func(method string, args, reply any) error

// Client calls other nodes, with one connection to each. Its methods can be called from any goroutine.
type Client struct {
	dial    func(context.Context, raft.ServerAddress) (net.Conn, error)
	greeter Greeter

	mu     sync.Mutex
	byAddr map[raft.ServerAddress]*node
	closed error // why calls are rejected. nil: they are not
}

// Greeter checks the identity of the nodes that a [Client] calls. An error of either method closes the connection.
type Greeter interface {
	// Greet makes the first calls on a new connection to addr, and returns the id of the node that responds.
	Greet(addr raft.ServerAddress, c net.Conn, call Call) (id string, err error)
	// CheckCalled comes before each later call, because an address can get another owner while its connection is open.
	CheckCalled(addr raft.ServerAddress, id string) error
}

// NewCheckingClient returns a client without connections. dial opens one to the node with the Raft address addr.
func NewCheckingClient(dial func(context.Context, raft.ServerAddress) (net.Conn, error), greeter Greeter) *Client {
	return &Client{dial: dial, greeter: greeter, byAddr: make(map[raft.ServerAddress]*node)}
}

// NewClient returns a client that talks with whichever node responds. hello is called first on each new connection and can
// make calls on it. If it returns an error, the connection is closed.
func NewClient(dial func(context.Context, raft.ServerAddress) (net.Conn, error), hello func(call Call) error) *Client {
	return NewCheckingClient(dial, anyNode(hello))
}

// anyNode is the [Greeter] of [NewClient].
type anyNode func(Call) error

// Greet implements Greeter.
func (hello anyNode) Greet(_ raft.ServerAddress, _ net.Conn, call Call) (string, error) {
	return "", hello(call)
}

// CheckCalled implements Greeter.
func (anyNode) CheckCalled(raft.ServerAddress, string) error { return nil }

// node has the connection to one address.
type node struct {
	// busy is the lock of conn, and is held during dialling. It is a channel, so that a call can stop waiting for it.
	busy chan struct{}
	conn *conn
}

// conn is the connection of an rpc client. Its errors say whether a call was certainly not sent.
type conn struct {
	net.Conn
	client *rpc.Client
	nodeID string      // of the other end
	ended  atomic.Bool // the next call needs a new connection
}

// Read implements net.Conn. [Client.Call] takes [rpc.ErrShutdown] to mean that a call was not sent. But after io.EOF, rpc can
// also end the calls that it has sent with that error. So Read returns io.ErrUnexpectedEOF instead of io.EOF.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.ended.Store(true)
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// Write implements net.Conn. rpc writes one call at a time, and nothing more after an error. So the other node cannot
// read a call whose write was cut short.
func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		c.ended.Store(true)
		if n < len(p) {
			err = fmt.Errorf("%w: %w", ErrNotSent, err)
		}
	}
	return n, err
}

// ErrNotSent marks a call that certainly did not reach the other node.
var ErrNotSent = errors.New("not sent")

// Call calls method on the node at addr. After an error that is neither ErrNotSent nor an [rpc.ServerError], the
// other node may or may not have done the work. When ctx ends, the call returns, but the connection stays open for
// other calls. reply points to a zero value, and is only written if there is no error.
func (c *Client) Call(ctx context.Context, addr raft.ServerAddress, method string, args, reply any) error {
	conn, err := c.connect(ctx, addr)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	// The response can come after ctx has ended. Then nobody waits for it, but rpc still writes it. So rpc gets a private reply,
	// which is copied to the caller's after a success.
	ownReply := reflect.New(reflect.TypeOf(reply).Elem())
	call := conn.client.Go(service+"."+method, args, ownReply.Interface(), make(chan *rpc.Call, 1))
	select {
	case <-call.Done:
		if errors.Is(call.Error, rpc.ErrShutdown) {
			conn.ended.Store(true)
			return fmt.Errorf("%w: %w", ErrNotSent, call.Error)
		}
		if call.Error == nil {
			reflect.ValueOf(reply).Elem().Set(ownReply.Elem())
		}
		return call.Error
	case <-ctx.Done():
		return ctx.Err()
	}
}

// reconnectAfter is how long a request can stay without a response before its connection is replaced.
const reconnectAfter = time.Second

// Ask is [Client.Call] for a request that changes nothing on the other node. If ctx ends after the request has waited for
// reconnectAfter, Ask closes the connection, because it may be dead.
func (c *Client) Ask(ctx context.Context, addr raft.ServerAddress, method string, args, reply any) error {
	began, checked := time.Now(), make(chan struct{})
	dropIfSlow := func() {
		defer close(checked)
		if ctx.Err() != nil && time.Since(began) >= reconnectAfter {
			c.Drop(addr)
		}
	}
	stop := context.AfterFunc(ctx, dropIfSlow) // a call that hangs in its write ends only with the connection
	err := c.Call(ctx, addr, method, args, reply)
	// dropIfSlow runs exactly once: when ctx ends, or here if stop has prevented that.
	if stop() {
		dropIfSlow()
	}
	<-checked
	return err
}

func (c *Client) connect(ctx context.Context, addr raft.ServerAddress) (*conn, error) {
	c.mu.Lock()
	if err := c.closed; err != nil {
		c.mu.Unlock()
		return nil, err
	}
	n := c.byAddr[addr]
	if n == nil {
		n = &node{busy: make(chan struct{}, 1)}
		c.byAddr[addr] = n
	}
	c.mu.Unlock()

	select {
	case n.busy <- struct{}{}:
		defer func() { <-n.busy }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if have := n.conn; have != nil {
		// Use the open connection, unless it has ended or its node is no longer the one that should be at this address.
		if !have.ended.Load() && c.greeter.CheckCalled(addr, have.nodeID) == nil {
			return have, nil
		}
		have.client.Close()
		n.conn = nil
	}
	fresh, err := c.open(ctx, addr)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.closed; err != nil {
		fresh.client.Close()
		return nil, err
	}
	n.conn = fresh
	return fresh, nil
}

// openTimeout limits how long it takes to connect to another node and to greet it.
const openTimeout = 2 * time.Second

// open opens a connection and greets the other node.
func (c *Client) open(ctx context.Context, addr raft.ServerAddress) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	raw, err := c.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	fresh := &conn{Conn: raw}
	// If the greeting gets no response, this ends it.
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	fresh.client = rpc.NewClient(fresh)
	call := func(method string, args, reply any) error { return fresh.client.Call(service+"."+method, args, reply) }
	fresh.nodeID, err = c.greeter.Greet(addr, raw, call)
	// stop returns false if ctx has ended, and so has closed the connection.
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		fresh.client.Close()
		return nil, fmt.Errorf("greet %s: %w", addr, err)
	}
	return fresh, nil
}

// Drop closes the connection to addr. Its pending calls fail with an unknown outcome, and the next call opens a new
// connection.
func (c *Client) Drop(addr raft.ServerAddress) {
	c.mu.Lock()
	n := c.byAddr[addr]
	c.mu.Unlock()
	if n == nil {
		return
	}
	n.busy <- struct{}{}
	defer func() { <-n.busy }()
	if n.conn != nil {
		n.conn.client.Close()
		n.conn = nil
	}
}

// Close closes all connections. From now on, calls fail with reason and are not sent.
func (c *Client) Close(reason error) {
	c.mu.Lock()
	c.closed = reason
	addrs := slices.Collect(maps.Keys(c.byAddr))
	c.mu.Unlock()
	for _, a := range addrs {
		c.Drop(a)
	}
}
