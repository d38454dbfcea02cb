package raftlog

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/tier"
)

// firewall blocks calls between nodes in one direction. Raft's own messages pass.
type firewall struct {
	// silent makes blocked connections lose their data for ever. Otherwise they are reset.
	silent bool
	rules  atomic.Pointer[[]string] // such as "n2>n1"
}

func (f *firewall) block(rules ...string) { f.rules.Store(&rules) }

func (f *firewall) blocks(route string) bool {
	rules := f.rules.Load()
	return rules != nil && slices.Contains(*rules, route)
}

func (f *firewall) adjust(id string, c *Config) { c.Network = walledNetwork{c.Network, f, id} }

type walledNetwork struct {
	Network
	wall *firewall
	self string
}

func (n walledNetwork) DialPeer(ctx context.Context, addr raft.ServerAddress) (net.Conn, error) {
	route := n.self + ">" + string(addr)
	if n.wall.blocks(route) {
		return nil, syscall.EHOSTUNREACH
	}
	c, err := n.Network.DialPeer(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &walledConn{Conn: c, wall: n.wall, route: route}, nil
}

type walledConn struct {
	net.Conn
	wall  *firewall
	route string
	lost  bool
}

func (c *walledConn) Write(p []byte) (int, error) {
	switch c.lost = c.lost || c.wall.blocks(c.route); {
	case !c.lost:
		return c.Conn.Write(p)
	case c.wall.silent:
		return len(p), nil
	}
	return 0, syscall.ECONNRESET
}

// behindFirewalls runs test with each kind of firewall. n1 is the leader in the given term.
func behindFirewalls(t *testing.T, test func(t *testing.T, c *cluster, wall *firewall, term uint64)) {
	for name, silent := range map[string]bool{"reset": false, "silent": true} {
		t.Run(name, func(t *testing.T) {
			wall := &firewall{silent: silent}
			inBubble(t, wall.adjust, func(t *testing.T, c *cluster) {
				time.Sleep(5 * time.Second)
				c.transferLeadership(t, 0)
				time.Sleep(time.Second)
				test(t, c, wall, c.nodes[0].raft.CurrentTerm())
			})
		})
	}
}

// stands requires the term of all nodes, and which of them are ready.
func (c *cluster) stands(t *testing.T, term uint64, ready ...string) {
	t.Helper()
	for _, n := range c.nodes {
		checks := n.Ready()
		is := !slices.ContainsFunc(checks, func(c Check) bool { return !c.OK })
		if is != slices.Contains(ready, n.id) || n.raft.CurrentTerm() != term {
			t.Errorf("%s is in term %d and has %+v; want term %d, and %v ready", n.id, n.raft.CurrentTerm(), checks, term, ready)
		}
	}
}

// One election replaces the leader, and no write of its own clients fails.
func TestUnreachableLeaderHandsOver(t *testing.T) {
	tier.Long(t)
	behindFirewalls(t, func(t *testing.T, c *cluster, wall *firewall, term uint64) {
		wall.block("n2>n1", "n3>n1")
		var writing sync.WaitGroup
		writing.Go(func() {
			for range 100 {
				if err := c.nodes[0].write(`1`); err != nil {
					t.Error(err)
				}
				time.Sleep(50 * time.Millisecond)
			}
		})
		time.Sleep(6 * time.Second)
		if c.leader() == 0 {
			t.Error("the leader has stayed")
		}
		writing.Wait()
		time.Sleep(30 * time.Second)
		c.stands(t, term+1, "n1", "n2", "n3")
	})
}

func TestUnreachableLeaderThatCannotAskIsReplaced(t *testing.T) {
	tier.Long(t)
	behindFirewalls(t, func(t *testing.T, c *cluster, wall *firewall, term uint64) {
		wall.block("n2>n1", "n3>n1", "n1>n2", "n1>n3")
		time.Sleep(30 * time.Second)
		c.stands(t, term+1, "n2", "n3")
		if err := c.nodes[2].write(`1`); err != nil {
			t.Error(err)
		}
	})
}

func TestCutOffFollowerIsNotReady(t *testing.T) {
	tier.Long(t)
	behindFirewalls(t, func(t *testing.T, c *cluster, wall *firewall, term uint64) {
		wall.block("n2>n1")
		time.Sleep(4 * time.Second)
		c.stands(t, term, "n1", "n3")
		time.Sleep(20 * time.Second)
		c.stands(t, term, "n1", "n3")

		wall.block("n2>n1", "n3>n1", "n2>n3", "n3>n2") // no follower would be a better leader
		time.Sleep(20 * time.Second)
		c.stands(t, term, "n1")
	})
}

// A connection that has lost data is replaced without a write.
func TestCutOffFollowerRecovers(t *testing.T) {
	tier.Long(t)
	behindFirewalls(t, func(t *testing.T, c *cluster, wall *firewall, term uint64) {
		wall.block("n2>n1")
		time.Sleep(time.Second)
		wall.block()
		time.Sleep(25 * time.Second)
		c.stands(t, term, "n1", "n2", "n3")
		if err := c.nodes[1].write(`1`); err != nil {
			t.Error(err)
		}
	})
}
