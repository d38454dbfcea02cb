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

// Listener returns a listener for the server, so that [AnswersSoon] has an effect on the connections of l. If they use TLS,
// their handshake must have ended. Connections with HTTP/2 stay as they are.
//
// While a handler runs, net/http waits in another goroutine for one byte of the connection, to notice that the client has
// left. For an append, this goroutine costs a tenth of the node's processor time, and the answer is usually there first.
func Listener(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	switch c := c.(type) {
	case *net.TCPConn:
		return &plainConn{TCPConn: c, client: client{tcp: c}}, err
	case *tls.Conn:
		tcp, _ := socket.Inside[*net.TCPConn](c)
		if state := c.ConnectionState(); noticesGoodbye && tcp != nil && state.HandshakeComplete && state.NegotiatedProtocol != "h2" {
			return &tlsConn{Conn: c, client: client{tcp: tcp}}, err
		}
	}
	return c, err
}

// plainConn and tlsConn are connections that can look for their client now and then, instead of waiting for it all the time.
// net/http uses other methods of the two types.
type (
	plainConn struct {
		*net.TCPConn
		client
	}
	tlsConn struct {
		*tls.Conn
		client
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

// Write implements net.Conn. With TLS, the connection below does the same.
func (c *plainConn) Write(b []byte) (int, error) { return socket.Write(c.TCPConn, b) }

// NetConn returns the connection itself.
func (c *plainConn) NetConn() net.Conn { return c.TCPConn }

// NetConn returns the connection with TLS.
func (c *tlsConn) NetConn() net.Conn { return c.Conn }

// client watches the client of a connection.
type client struct {
	tcp     *net.TCPConn
	looking atomic.Bool // there is a request that this connection watches
	skip    atomic.Bool // the next read of one byte ends at once
	next    *time.Timer // calls look
	end     func()      // ends the looking
	left    func()      // cancels the requests of this connection
}

type clientKey struct{}

// WithClient returns the context for the requests of a connection.
func WithClient(ctx context.Context, conn net.Conn) context.Context {
	var c *client
	switch conn := conn.(type) {
	case *plainConn:
		c = &conn.client
	case *tlsConn:
		c = &conn.client
	default:
		return ctx
	}
	ctx, c.left = context.WithCancel(ctx)
	c.end = c.endLooking
	c.next = time.AfterFunc(time.Hour, c.look)
	c.next.Stop()
	return context.WithValue(ctx, clientKey{}, c)
}

// lookEvery is how often a connection looks whether its client has left.
const lookEvery = 50 * time.Millisecond

// AnswersSoon says that a request is usually answered within milliseconds. If its client leaves, its context ends up to
// [lookEvery] later than that of another request. Call it before the body is read, and call end after the answer.
func AnswersSoon(c *gin.Context) (end func()) {
	conn, ok := c.Request.Context().Value(clientKey{}).(*client)
	if !ok {
		return func() {}
	}
	conn.looking.Store(true)
	conn.skip.Store(true)
	conn.next.Reset(lookEvery)
	return conn.end
}

func (c *client) endLooking() {
	c.skip.Store(false) // if net/http has not read the byte, its next read is for another request
	c.looking.Store(false)
	c.next.Stop()
}

// skips reports whether a read ends at once. Only the goroutine that waits for the client reads a single byte. If a later version
// of net/http does this in another way, its read waits as usual.
func (c *client) skips(b []byte) bool { return len(b) == 1 && c.skip.Swap(false) }

func (c *client) look() {
	switch {
	case !c.looking.Load():
	case c.hasLeft():
		c.left()
	default:
		c.next.Reset(lookEvery)
	}
}
