package access

import (
	"context"
	"sync/atomic"
)

// connectionCache stores the last verified credential of a client's connection. Most connections always send the same one.
type connectionCache struct {
	last atomic.Pointer[cachedCredential]
}

// cachedCredential is a verified credential with its text.
type cachedCredential struct {
	text string
	*credential
}

type connectionKey struct{}

// Connected returns the context for the requests of a new connection.
func Connected(ctx context.Context) context.Context {
	return context.WithValue(ctx, connectionKey{}, new(connectionCache))
}

// find returns the credential with this text if the connection has sent it last. c can be nil.
func (c *connectionCache) find(text string) *credential {
	if c == nil {
		return nil
	}
	last := c.last.Load()
	if last == nil || len(last.text) != len(text) {
		return nil
	}
	// The comparison takes constant time: a proxy uses one connection for several clients, and the timing must not reveal
	// where their texts differ. Package subtle would need a copy of both texts.
	differ := byte(0)
	for i := range len(text) {
		differ |= last.text[i] ^ text[i]
	}
	if differ != 0 {
		return nil
	}
	return last.credential
}

func (c *connectionCache) store(text string, verified *credential) {
	if c != nil {
		c.last.Store(&cachedCredential{text, verified})
	}
}
