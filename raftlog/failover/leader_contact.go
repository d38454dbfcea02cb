package failover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/peer"
)

// A follower calls its leader once in each period ([Contact].Period). The limits count these periods and not time. So a pause
// of the follower's own process does not count against the leader.
const (
	// cutOffAfter is after how many periods without a response a follower is cut off.
	cutOffAfter = 6
	// reconnectAfter is after how many periods a call without a response ends with its connection.
	reconnectAfter = 20
)

// Contact checks whether a follower reaches its leader. Raft does not know this, because it uses only the connections
// that the leader has opened.
type Contact struct {
	Self raft.ServerID
	Raft *raft.Raft
	// Clients have the connections over which a follower calls its leader. All of them must work.
	Clients []*peer.Client
	// Period is the time between two calls.
	Period time.Duration
	Logger *slog.Logger

	silence atomic.Pointer[silence] // nil: the last call got a response
}

// silence says for how many periods a leader has not responded, and what the last error was.
type silence struct {
	leader  Leader
	periods int
	cause   error
}

var errNoResponse = errors.New("no response")

// Err returns why this node is cut off from its present leader, or nil.
func (c *Contact) Err() error {
	leader, addr := leaderOf(c.Raft)
	if s := c.silenceOf(leader); s.periods >= cutOffAfter {
		return fmt.Errorf("the leader %s cannot be reached at %s: %w", leader.ID, addr, s.cause)
	}
	return nil
}

// silenceOf returns the silence of a leader. It has no periods if the leader responds, or was not called.
func (c *Contact) silenceOf(leader Leader) silence {
	if s := c.silence.Load(); s != nil && s.leader == leader {
		return *s
	}
	return silence{leader: leader, cause: errNoResponse}
}

// Run calls the leader once in each period, until ctx ends. A call that hangs in a write ends when its client is closed.
func (c *Contact) Run(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	tick := time.NewTicker(c.Period)
	defer tick.Stop()
	var called Leader
	var response chan error // nil: no call to that leader is running
	for {
		select {
		case <-ctx.Done():
			return
		case err := <-response:
			response = nil
			c.recordResponse(called, err)
		case <-tick.C:
			leader, addr := leaderOf(c.Raft)
			if leader.ID == "" || leader.ID == c.Self {
				continue
			}
			// Each period counts as silent at first. A successful response resets the count.
			c.recordPeriod(leader)
			if response == nil || leader != called {
				result := make(chan error, 1)
				called, response = leader, result
				calls.Go(func() { result <- c.call(ctx, leader, addr) })
			}
		}
	}
}

func (c *Contact) recordPeriod(leader Leader) {
	s := c.silenceOf(leader)
	s.periods++
	c.silence.Store(&s)
	if s.periods == cutOffAfter {
		c.Logger.Warn("this node cannot forward writes: check firewalls and the leader's advertised address", "error", c.Err())
	}
}

func (c *Contact) recordResponse(leader Leader, err error) {
	s := c.silenceOf(leader)
	s.cause = err
	if err != nil {
		c.silence.Store(&s)
		return
	}
	c.silence.Store(nil)
	if s.periods >= cutOffAfter {
		c.Logger.Info("this node reaches the leader again", "leader", string(leader.ID))
	}
}

// call asks the leader for its status with each client. Nodes of all versions respond to this.
func (c *Contact) call(ctx context.Context, leader Leader, addr raft.ServerAddress) error {
	for _, client := range c.Clients {
		// A firewall that has forgotten a connection may never reset it, and the call would hang for ever. Nothing else would
		// replace the connection, because a node that is cut off is not ready, and gets no writes to forward.
		reconnect := time.AfterFunc(reconnectAfter*c.Period, func() { client.Drop(addr) })
		// gob matches fields by name, so these two structs stand for the request and the reply of package raftlog.
		var status struct{ NodeID string }
		err := client.Call(ctx, addr, "Status", &struct{ Unused bool }{}, &status)
		reconnect.Stop()
		if err != nil {
			return err
		}
		if status.NodeID != string(leader.ID) {
			// Another node listens at the leader's address, so drop the connection. The client has not noticed that itself: it
			// checks the identity only at the members' stored addresses, and a leader can advertise another one.
			client.Drop(addr)
			return fmt.Errorf("node %s responds there", status.NodeID)
		}
	}
	return nil
}
