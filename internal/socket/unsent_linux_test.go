package socket

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// A send buffer of a fixed size would limit the bytes on their way to a distant peer.
func TestLimitUnsentLeavesTheSendBuffer(t *testing.T) {
	t.Parallel()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	file, err := c.File()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	option := func(level, name int) int {
		value, err := unix.GetsockoptInt(int(file.Fd()), level, name)
		if err != nil {
			t.Skipf("this kernel lacks the option: %v", err)
		}
		return value
	}
	before := option(unix.SOL_SOCKET, unix.SO_SNDBUF)
	err = LimitUnsent(c, 12345)
	unsent, buffer := option(unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT), option(unix.SOL_SOCKET, unix.SO_SNDBUF)
	if err != nil || unsent != 12345 || buffer != before {
		t.Errorf("%d unsent bytes, and a buffer of %d instead of %d: %v", unsent, buffer, before, err)
	}
}
