package socket

import (
	"net"
	"syscall"
)

// Inside returns the outermost connection of type T among c and the connections that it wraps. A connection shows the one
// that it wraps with the method NetConn, as tls.Conn does.
func Inside[T net.Conn](c net.Conn) (found T, ok bool) {
	for {
		if found, ok = c.(T); ok {
			return found, true
		}
		around, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			return found, false
		}
		c = around.NetConn()
	}
}

// Sender writes to a connection without waiting. It is not safe for concurrent use.
type Sender struct {
	raw  syscall.RawConn
	call func(fd uintptr) bool // the method value s.try, kept here so that a write allocates nothing
	left []byte                // the bytes that try has not written yet
	err  error                 // of try
}

// NewSender returns a sender for c.
func NewSender(c *net.TCPConn) (*Sender, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	s := &Sender{raw: raw}
	s.call = s.try
	return s, nil
}

// Send writes as much of b as the connection takes at once, and returns the rest.
func (s *Sender) Send(b []byte) (rest []byte, err error) {
	s.left, s.err = b, nil
	if err = s.raw.Write(s.call); err == nil {
		err = s.err
	}
	if len(s.left) > 0 {
		rest = s.left
	}
	s.left = nil // otherwise an idle connection would keep the text in memory
	return rest, err
}

// try is the callback of [syscall.RawConn.Write]. It writes s.left once. It always returns true, because false would make the
// runtime wait until the socket takes more.
func (s *Sender) try(fd uintptr) (done bool) {
	for {
		// This is the package's function Send, which makes one system call, and not the method above.
		n, err := Send(fd, s.left)
		switch err {
		case nil:
			s.left = s.left[n:]
		case syscall.EINTR:
			continue
		case syscall.EAGAIN: // the other end is slow
		default:
			s.err = err
		}
		return true
	}
}
