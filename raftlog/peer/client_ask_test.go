package peer

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// The other node takes no bytes, as when large packets are lost and the socket's buffer is full.
func TestRequestThatHangsInItsWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unread, _ := net.Pipe()
		c := NewClient(func(context.Context, raft.ServerAddress) (net.Conn, error) { return unread, nil }, func(Call) error { return nil })
		ctx, cancel := context.WithTimeout(t.Context(), 2*reconnectAfter)
		defer cancel()
		if c.Ask(ctx, "n2", "Status", "question", new(string)) == nil {
			t.Error("the question has an answer")
		}
	})
}
