package socket

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// A send buffer of a fixed size would limit the bytes on their way to a distant peer.
func TestLimitUnsentLeavesTheSendBuffer(t *testing.T) {
	t.Parallel()
	c, _ := connected(t)
	before := option(t, c, unix.SOL_SOCKET, unix.SO_SNDBUF)
	err := LimitUnsent(c)
	unsent, buffer := option(t, c, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT), option(t, c, unix.SOL_SOCKET, unix.SO_SNDBUF)
	if err != nil || unsent != kernelBytes || buffer != before {
		t.Errorf("%d unsent bytes, and a buffer of %d instead of %d: %v", unsent, buffer, before, err)
	}
}

func option(t *testing.T, c *net.TCPConn, level, name int) int {
	t.Helper()
	file, err := c.File()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	value, err := unix.GetsockoptInt(int(file.Fd()), level, name)
	if err != nil {
		t.Skipf("this kernel lacks the option: %v", err)
	}
	return value
}
