package apitest

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/socket"
)

// After a normal close, the kernel would keep the bytes for a reader that has vanished. But a small write can be the goodbye of
// TLS after a complete response, which must still arrive.
func TestLateLargeWriteResetsItsConnection(t *testing.T) {
	t.Parallel()
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	belowTLS := func() (net.Conn, error) {
		c, err := port.Accept()
		return socket.Wrap(c), err
	}
	for name, accept := range map[string]func() (net.Conn, error){"plain": gateway.Listener(port).Accept, "below TLS": belowTLS} {
		for size, want := range map[int]error{24: nil, 16 << 10: syscall.ECONNRESET} {
			reader, err := net.Dial("tcp", port.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			cleanup(t, func() { reader.Close() })
			c, err := accept()
			if err != nil {
				t.Fatal(err)
			}
			_ = c.SetWriteDeadline(time.Unix(1, 0)) // the write shows whether this has worked
			if _, err := c.Write(make([]byte, size)); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%s, %d bytes: the write returned %v", name, size, err)
			}
			c.Close()
			if _, err := io.ReadAll(reader); !errors.Is(err, want) {
				t.Errorf("%s, %d bytes: the reader got %v, want %v", name, size, err, want)
			}
		}
	}
}
