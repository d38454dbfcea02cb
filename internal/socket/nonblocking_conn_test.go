package socket

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"
)

// connected returns both ends of a new connection.
func connected(t *testing.T) (c *net.TCPConn, other net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if other, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { other.Close() })
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	return accepted.(*net.TCPConn), other
}

// filled returns a connection whose other end has not read, and that keeps unsent bytes. written is all that it has accepted.
func filled(t *testing.T) (c *Conn, other net.Conn, written []byte) {
	t.Helper()
	accepted, other := connected(t)
	if err := accepted.SetWriteBuffer(128 << 10); err != nil {
		t.Fatal(err)
	}
	c = Wrap(accepted).(*Conn)
	c.SetNoWait(true)
	random, piece := rand.NewChaCha8([32]byte{}), make([]byte, PieceBytes-1)
	for !c.Unsent() {
		_, _ = random.Read(piece) // it never fails
		if n, err := c.Write(piece); n != len(piece) || err != nil {
			t.Fatalf("%d bytes, %v", n, err)
		}
		written = append(written, piece...)
	}
	return c, other, written
}

// The bytes arrive in their order, whichever call writes those that the socket did not take.
func TestUnsentBytesKeepTheirOrder(t *testing.T) {
	for name, finish := range map[string]func(*Conn) error{
		"Flush": func(c *Conn) error {
			_, err := c.Write([]byte("end"))
			return errors.Join(err, c.Flush())
		},
		"a write that waits": func(c *Conn) error {
			c.SetNoWait(false)
			_, err := c.Write([]byte("end"))
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, other, written := filled(t)
			finished := make(chan error, 1)
			go func() { finished <- errors.Join(finish(c), c.Close()) }()
			got, err := io.ReadAll(other)
			if err = errors.Join(err, <-finished); err != nil || c.Unsent() || !bytes.Equal(got, append(written, "end"...)) {
				t.Errorf("%d of %d bytes, unsent %t, %v", len(got), len(written)+len("end"), c.Unsent(), err)
			}
		})
	}
}

// A peer that makes TLS respond, and never reads the responses, cannot fill the memory.
func TestUnsentBytesAreLimited(t *testing.T) {
	c, _, _ := filled(t)
	var err error
	for i := 0; err == nil && i < maxUnsent; i++ {
		_, err = c.Write([]byte("x"))
	}
	if !errors.Is(err, errUnsent) {
		t.Errorf("%d unsent bytes: %v", len(c.unsent), err)
	}
}

func TestFlushEndsAtTheDeadline(t *testing.T) {
	c, _, _ := filled(t)
	if err := c.SetWriteDeadline(time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if err := c.Flush(); !errors.Is(err, os.ErrDeadlineExceeded) || !c.Unsent() {
		t.Errorf("unsent %t, %v", c.Unsent(), err)
	}
}
