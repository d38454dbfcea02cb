package socket

import (
	"errors"
	"net"
	"sync"
)

// Conn is a connection below TLS whose writes can be told not to wait. With it, one goroutine can write an event to many
// readers, and a slow reader does not delay the others.
//
// A socket with a full buffer takes only a part of a write, but crypto/tls cannot continue a TLS record that was written in
// part. So Conn accepts the whole record, and keeps what the socket does not take at once.
type Conn struct {
	net.Conn
	tcp    *net.TCPConn
	sender *Sender

	mu     sync.Mutex // held during a write, also while it waits
	noWait bool
	unsent []byte // is written before anything else. Invariant: len(unsent) <= maxUnsent
}

// PieceBytes is the most plaintext that a caller should give to TLS before it checks [Conn.Unsent]. It fills one TLS record.
const PieceBytes = 16 << 10

// maxUnsent leaves room for a piece, and for the messages with which TLS itself responds to the other end.
const maxUnsent = 2 * PieceBytes

var errUnsent = errors.New("the other end of the connection does not read")

// Wrap returns c as a [*Conn] if there is a TCP connection inside c. Otherwise it returns c. The connections around the TCP
// connection must not change what is written.
func Wrap(c net.Conn) net.Conn {
	tcp, ok := Inside[*net.TCPConn](c)
	if !ok {
		return c
	}
	sender, err := NewSender(tcp)
	if err != nil {
		return c
	}
	return &Conn{Conn: c, tcp: tcp, sender: sender}
}

// NetConn returns the wrapped connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// SetNoWait says whether the following writes return at once. It waits for the end of a write that has begun.
func (c *Conn) SetNoWait(noWait bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noWait = noWait
}

// Unsent reports whether the connection keeps bytes that the socket has not taken.
func (c *Conn) Unsent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.unsent) > 0
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.noWait {
		if err := c.flush(); err != nil {
			return 0, err
		}
		return Write(c.tcp, b)
	}
	// Send what the socket takes at once, and keep the rest. If earlier bytes still wait, all of b must queue behind them.
	rest, err := b, error(nil)
	if len(c.unsent) == 0 {
		rest, err = c.sender.Send(b)
	}
	if err == nil && len(c.unsent)+len(rest) > maxUnsent {
		err = errUnsent
	}
	if err != nil {
		return len(b) - len(rest), err
	}
	c.unsent = append(c.unsent, rest...)
	return len(b), nil
}

// Flush writes the bytes that the connection keeps. It waits until the write deadline.
func (c *Conn) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.flush()
}

func (c *Conn) flush() error {
	if len(c.unsent) == 0 {
		return nil
	}
	n, err := Write(c.tcp, c.unsent)
	if c.unsent = c.unsent[n:]; len(c.unsent) == 0 {
		c.unsent = nil
	}
	return err
}
