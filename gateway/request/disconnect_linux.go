package request

import "golang.org/x/sys/unix"

// noticesGoodbye says that hasLeft also works for clients with TLS, which send some bytes before they leave.
const noticesGoodbye = true

// hasLeft reports whether the client has closed the connection. Unread bytes do not matter.
func (c *client) hasLeft() bool {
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
