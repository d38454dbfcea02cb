package access

import (
	"context"
	"sync/atomic"
)

// connection remembers the last credential of a client's connection. Most connections always send the same one.
type connection struct{ last atomic.Pointer[sent] }

// sent is the text of a credential that was verified.
type sent struct {
	text string
	*credential
}

type connectionKey struct{}

// Connected returns the context for the requests of a new connection.
func Connected(ctx context.Context) context.Context {
	return context.WithValue(ctx, connectionKey{}, new(connection))
}

// find returns the credential with this text if the connection has sent it last. c can be nil.
func (c *connection) find(text string) *credential {
	if c == nil {
		return nil
	}
	last := c.last.Load()
	if last == nil || len(last.text) != len(text) {
		return nil
	}
	// A proxy uses a connection for several clients, so the time must not tell them where the texts differ. Package subtle would
	// need a copy of both.
	differ := byte(0)
	for i := range len(text) {
		differ |= last.text[i] ^ text[i]
	}
	if differ != 0 {
		return nil
	}
	return last.credential
}

func (c *connection) remember(text string, verified *credential) {
	if c != nil {
		c.last.Store(&sent{text, verified})
	}
}
