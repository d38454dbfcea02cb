// Package firstbyte looks at the first byte of a connection, so that one port can serve TLS and plain connections.
package firstbyte

import (
	"io"
	"net"
)

// tlsRecord is the first byte of every TLS connection. Neither HTTP nor the messages between the nodes begin with it.
const tlsRecord = 22

// Peek waits for the first byte of c. It returns a connection from which that byte can be read again, and whether it begins a
// TLS connection. The caller sets a deadline.
func Peek(c net.Conn) (again net.Conn, isTLS bool, err error) {
	var first [1]byte
	if _, err := io.ReadFull(c, first[:]); err != nil {
		return c, false, err
	}
	return &conn{Conn: c, first: first, unread: true}, first[0] == tlsRecord, nil
}

// conn is a connection whose first byte was read.
type conn struct {
	net.Conn
	first  [1]byte
	unread bool
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if !c.unread || len(p) == 0 {
		return c.Conn.Read(p)
	}
	c.unread = false
	return copy(p, c.first[:]), nil
}

// NetConn returns the connection itself, as the method of tls.Conn does.
func (c *conn) NetConn() net.Conn { return c.Conn }
