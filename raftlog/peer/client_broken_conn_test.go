package peer

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// breaking is a connection that takes a number of bytes and never responds. Reads notice nothing before Close.
type breaking struct {
	net.Conn
	room   int
	closed chan struct{}
}

func (c *breaking) Write(p []byte) (int, error) {
	n := min(len(p), c.room)
	if c.room -= n; n < len(p) {
		return n, io.ErrClosedPipe
	}
	return n, nil
}

func (c *breaking) Read([]byte) (int, error) {
	<-c.closed
	return 0, io.EOF
}

func (c *breaking) Close() error {
	close(c.closed)
	return nil
}

// breakingClient returns a client whose connections break after room bytes, and the number of its connections.
func breakingClient(t *testing.T, room int) (c *Client, dialled *int) {
	dialled = new(int)
	c = NewClient(func(context.Context, raft.ServerAddress) (net.Conn, error) {
		*dialled++
		return &breaking{room: room, closed: make(chan struct{})}, nil
	}, func(Call) error { return nil })
	t.Cleanup(func() { c.Close(net.ErrClosed) })
	return c, dialled
}

func TestCallThatWasCutShortIsNotSent(t *testing.T) {
	t.Parallel()
	for _, room := range []int{0, 10, 9000} {
		c, dialled := breakingClient(t, room)
		for i := range 2 {
			err := c.Call(t.Context(), "n2", "Take", make([]byte, 10_000), new(int))
			if !errors.Is(err, ErrNotSent) || *dialled != i+1 {
				t.Errorf("call %d, cut after %d bytes: %v, with connection %d", i+1, room, err, *dialled)
			}
		}
	}
}

func TestCallWithoutAResponseMayHaveArrived(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := breakingClient(t, 1000)
		first := make(chan error)
		go func() { first <- c.Call(t.Context(), "n2", "Double", 1, new(int)) }()
		synctest.Wait()
		if err := c.Call(t.Context(), "n2", "Take", make([]byte, 1000), new(int)); !errors.Is(err, ErrNotSent) {
			t.Errorf("the call that was cut short: %v", err)
		}
		c.Drop("n2")
		if err := <-first; err == nil || errors.Is(err, ErrNotSent) {
			t.Errorf("the call before it: %v", err)
		}
	})
}
