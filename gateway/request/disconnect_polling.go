package request

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/internal/socket"
)

// This file is a cheaper way to notice that a client has disconnected.
//
// While a handler runs, net/http waits in another goroutine for one byte of the connection, to notice that the client has
// left. For appends, this goroutine costs a tenth of the node's processor time, and the response usually comes first. So for
// a handler that calls [RespondsSoon], the connections of this file end that read at once. Instead, a timer checks the socket if
// the request takes longer.

// Listener returns a listener for the server, so that [RespondsSoon] has an effect on the connections of l. If they use TLS,
// their handshake must have ended. Connections with HTTP/2 stay as they are.
func Listener(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	switch c := c.(type) {
	case *net.TCPConn:
		return &plainConn{TCPConn: c, tcp: c}, err
	case *tls.Conn:
		tcp, _ := socket.Inside[*net.TCPConn](c)
		if state := c.ConnectionState(); detectsTLSClose && tcp != nil && state.HandshakeComplete && state.NegotiatedProtocol != "h2" {
			return &tlsConn{Conn: c, tcp: tcp}, err
		}
	}
	return c, err
}

// plainConn and tlsConn are connections that can poll for a disconnect, instead of waiting for it in a read. They embed the
// concrete types, because net/http uses more of their methods than those of net.Conn.
type (
	plainConn struct {
		*net.TCPConn
		disconnectPoller
	}
	tlsConn struct {
		*tls.Conn
		disconnectPoller
	}
)

// Read implements net.Conn.
func (c *plainConn) Read(b []byte) (int, error) {
	if c.skips(b) {
		return 0, nil
	}
	return c.TCPConn.Read(b)
}

// Read implements net.Conn.
func (c *tlsConn) Read(b []byte) (int, error) {
	if c.skips(b) {
		return 0, nil
	}
	return c.Conn.Read(b)
}

// Write implements net.Conn with [socket.Write], which bounds the kernel's memory for large responses. tlsConn needs no such
// method, because the connection below TLS does the same.
func (c *plainConn) Write(b []byte) (int, error) { return socket.Write(c.TCPConn, b) }

// NetConn returns the connection itself.
func (c *plainConn) NetConn() net.Conn { return c.TCPConn }

// NetConn returns the connection with TLS.
func (c *tlsConn) NetConn() net.Conn { return c.Conn }

// disconnectPoller notices when the client of a connection has left.
type disconnectPoller struct {
	tcp     *net.TCPConn
	polling atomic.Bool // there is a request that this connection watches
	skip    atomic.Bool // the next read of one byte ends at once
	timer   *time.Timer // calls poll
	end     func()      // ends the polling
	cancel  func()      // cancels the requests of this connection
}

type clientKey struct{}

// WithClient returns the context for the requests of a connection.
func WithClient(ctx context.Context, conn net.Conn) context.Context {
	var c *disconnectPoller
	switch conn := conn.(type) {
	case *plainConn:
		c = &conn.disconnectPoller
	case *tlsConn:
		c = &conn.disconnectPoller
	default:
		return ctx
	}
	ctx, c.cancel = context.WithCancel(ctx)
	c.end = c.endPolling // stored once, because each method value would allocate
	// Create the timer in a stopped state. RespondsSoon starts it.
	c.timer = time.AfterFunc(time.Hour, c.poll)
	c.timer.Stop()
	return context.WithValue(ctx, clientKey{}, c)
}

// pollEvery is how often a connection checks whether its client has left.
const pollEvery = 50 * time.Millisecond

// RespondsSoon says that a request usually gets its response within milliseconds. If its client leaves, its context ends up to
// [pollEvery] later than that of another request. Call it before the body is read, and call end after the response.
func RespondsSoon(c *gin.Context) (end func()) {
	conn, ok := c.Request.Context().Value(clientKey{}).(*disconnectPoller)
	if !ok {
		return func() {}
	}
	conn.polling.Store(true)
	conn.skip.Store(true)
	conn.timer.Reset(pollEvery)
	return conn.end
}

func (c *disconnectPoller) endPolling() {
	c.skip.Store(false) // if net/http has not read the byte, its next read is for another request
	c.polling.Store(false)
	c.timer.Stop()
}

// skips reports whether a read ends at once. Only the goroutine that waits for the client reads a single byte. If a later version
// of net/http does this in another way, its read waits as usual.
func (c *disconnectPoller) skips(b []byte) bool { return len(b) == 1 && c.skip.Swap(false) }

func (c *disconnectPoller) poll() {
	switch {
	case !c.polling.Load():
	case c.hasLeft():
		c.cancel()
	default:
		c.timer.Reset(pollEvery)
	}
}
