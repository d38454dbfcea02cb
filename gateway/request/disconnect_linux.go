package request

import "golang.org/x/sys/unix"

// detectsTLSClose says that hasLeft also works for clients with TLS, which send a closing alert before they leave.
const detectsTLSClose = true

// hasLeft reports whether the client has closed the connection. Unread bytes do not matter.
func (c *disconnectPoller) hasLeft() bool {
	raw, err := c.tcp.SyscallConn()
	if err != nil {
		return true
	}
	left := false
	err = raw.Control(func(fd uintptr) {
		of := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		n, err := unix.Poll(of, 0)
		left = err == nil && n > 0
	})
	return left || err != nil
}
