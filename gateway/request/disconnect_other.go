//go:build unix && !linux

package request

import (
	"errors"

	"golang.org/x/sys/unix"
)

// detectsTLSClose says whether hasLeft works for clients with TLS. Here it does not: such a client sends a closing alert before
// it leaves, and hasLeft takes these unread bytes for a sign that the client is still there.
const detectsTLSClose = false

// hasLeft reports whether the client has closed the connection and nothing is left to read.
func (c *disconnectPoller) hasLeft() bool {
	raw, err := c.tcp.SyscallConn()
	if err != nil {
		return true
	}
	var n int
	var failed error
	err = raw.Control(func(fd uintptr) {
		n, _, failed = unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
	})
	if errors.Is(failed, unix.EAGAIN) || errors.Is(failed, unix.EINTR) {
		return false
	}
	return err != nil || failed != nil || n == 0
}
