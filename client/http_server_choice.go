package client

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// leaderHeader has the leader's address, in a follower's response to a write.
	leaderHeader = "Runlog-Leader"
	// avoidFor is how long a client does not return to a leader that it has had to leave. The other nodes may reach a leader that
	// the client cannot reach, and each return would then cost a timeout.
	avoidFor = 10 * time.Minute
)

// serverChoice knows at which server the next call and the next tail begin. A server is given by its index in the client's list.
//
// Calls move to the leader, which saves each write a round trip. Reads go with them, so that they see these writes. Tails stay, so
// that the leader does not serve the readers of all clients.
type serverChoice struct {
	current atomic.Uint32
	tails   atomic.Uint32
	leftAt  []atomic.Pointer[time.Time] // when the client has last left each server
}

// move makes calls and tails that begin at one server begin at another, because the first has failed.
func (c *serverChoice) move(from, to uint32) {
	if from == to {
		return
	}
	c.leftAt[from].Store(new(time.Now()))
	c.current.CompareAndSwap(from, to)
	c.tails.CompareAndSwap(from, to)
}

// followLeader moves the calls to the leader that a response names, if that is one of the servers.
func (c *serverChoice) followLeader(servers []*url.URL, h http.Header) {
	address := h.Get(leaderHeader)
	if address == "" {
		return
	}
	leader := slices.IndexFunc(servers, func(u *url.URL) bool { return u.Path == "" && strings.EqualFold(u.Host, address) })
	if leader < 0 {
		return
	}
	if left := c.leftAt[leader].Load(); left == nil || time.Since(*left) > avoidFor {
		c.current.Store(uint32(leader))
	}
}
