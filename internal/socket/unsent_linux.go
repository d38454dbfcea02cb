package socket

import (
	"net"

	"golang.org/x/sys/unix"
)

// LimitUnsent limits the bytes that the kernel has taken from the program and not sent yet. Bytes on their way do not count,
// so a distant peer is as fast as its line allows. A kernel that cannot do this limits both together.
func LimitUnsent(c *net.TCPConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var refused error
	err = raw.Control(func(fd uintptr) {
		refused = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, kernelBytes)
	})
	if refused != nil {
		return c.SetWriteBuffer(kernelBytes)
	}
	return err
}
