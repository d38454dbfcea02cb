package peer

import (
	"context"
	"errors"
	"net"
	"net/rpc"
	"testing"

	"github.com/hashicorp/raft"
)

// Doubler has the methods of the test's server.
type Doubler struct{}

// Double returns an error for 0.
func (Doubler) Double(n int, reply *int) error {
	if n == 0 {
		return errors.New("nothing to double")
	}
	*reply = 2 * n
	return nil
}

// An error says whether a call was certainly not executed.
func TestErrorsSayWhatWasDone(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, err := Serve(l, Doubler{})
	if err != nil {
		t.Fatal(err)
	}
	var d net.Dialer
	dial := func(ctx context.Context, a raft.ServerAddress) (net.Conn, error) {
		return d.DialContext(ctx, "tcp", string(a))
	}
	greeted, unwelcome := 0, error(nil)
	c := NewClient(dial, func(call Call) error {
		greeted++
		var n int
		return errors.Join(call("Double", 1, &n), unwelcome)
	})
	addr := raft.ServerAddress(l.Addr().String())
	var n int
	for range 2 {
		if err := c.Call(t.Context(), addr, "Double", 4, &n); err != nil || n != 8 || greeted != 1 {
			t.Errorf("%d after %d greetings, %v", n, greeted, err)
		}
	}
	var finished rpc.ServerError
	if err := c.Call(t.Context(), addr, "Double", 0, &n); !errors.As(err, &finished) || errors.Is(err, ErrNotSent) {
		t.Errorf("an error of the other node: %v", err)
	}
	c.Drop(addr)
	unwelcome = errors.New("a stranger")
	if err := c.Call(t.Context(), addr, "Double", 4, &n); !errors.Is(err, ErrNotSent) || !errors.Is(err, unwelcome) {
		t.Errorf("after a greeting in vain: %v", err)
	}
	s.Close()
	closing := errors.New("closing")
	c.Close(closing)
	if err := c.Call(t.Context(), addr, "Double", 4, &n); !errors.Is(err, ErrNotSent) || !errors.Is(err, closing) {
		t.Errorf("after Close: %v", err)
	}
}
