package transport

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

// silenceLimit is how long another node can pause in the middle of a message. It has the message in memory or in a
// file, so a healthy node does not pause for seconds.
const silenceLimit = 3 * time.Second

// stallConn is an accepted Raft connection. It ends if the other node stops sending in the middle of a message.
//
// Raft reads a snapshot in its main loop. Meanwhile, the node does not vote or stand for election, and without its
// vote there may be no majority. So a transfer can take any time, but it must not stop: the sender may be paused or
// gone. Between messages, a connection can be silent for any time.
//
// Reads and writes come from one goroutine, because Raft responds to each message before it reads the next one.
type stallConn struct {
	net.Conn
	limit time.Duration
	began bool // a part of a message was read, and there is no response yet
}

// Read implements net.Conn.
func (c *stallConn) Read(p []byte) (int, error) {
	if !c.began {
		n, err := c.Conn.Read(p)
		c.began = n > 0
		return n, err
	}
	if err := c.Conn.SetReadDeadline(time.Now().Add(c.limit)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		// The connection is closed, because Raft continues to read after an error, and would take the rest of the
		// message for a new one.
		err = errors.Join(fmt.Errorf("the other node sent nothing for %s in the middle of a message", c.limit), c.Conn.Close())
	}
	return n, err
}

// Write implements net.Conn. It responds to a message.
func (c *stallConn) Write(p []byte) (int, error) {
	if c.began {
		c.began = false
		if err := c.Conn.SetReadDeadline(time.Time{}); err != nil {
			return 0, err
		}
	}
	return c.Conn.Write(p)
}
