//go:build e2e

package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/diskfault"
	"github.com/runlog/runlog/internal/test/localnode"
)

// cluster is three nodes on which the nemeses cause faults. Only the test's goroutine uses it.
type cluster struct {
	*localnode.Cluster
	t     *testing.T
	rnd   *rand.Rand // created from the seed
	nodes []*member  // the nodes of Cluster
	// archive is the directory that the nodes share as their archive. Empty: they have none.
	archive    string
	roundEvery time.Duration // the time between two bases
	lost       bool          // the archive has lost an object
}

// member is a node, and what was done to it.
type member struct {
	*localnode.Node
	ip   netip.Addr          // the node's own address, if links can be cut
	args []string            // how it joined the cluster
	disk *diskfault.Fillable // the disk with its data, if that disk can be filled
	// harmed: the test has changed the node's files. There is at most one such node at a time. Otherwise a
	// majority could lose its data.
	harmed bool
}

// settles is how long the nodes have to become ready after the last fault.
const settles = 2 * time.Minute

// clientIP is the address of the clients. Cuts between nodes do not affect it.
const clientIP = "127.0.1.1"

// prepare prepares three nodes below dir, and does not start them.
func prepare(t *testing.T, rnd *rand.Rand, dir string) *cluster {
	c := &cluster{Cluster: localnode.NewCluster(t, dir, 0), t: t, rnd: rnd}
	for k := range 3 {
		n := c.lay(k + 1)
		c.nodes, c.Nodes = append(c.nodes, n), append(c.Nodes, n.Node)
	}
	c.Client = newClient(t, client.Config{Servers: c.URLs()})
	return c
}

func found(t *testing.T, rnd *rand.Rand, dir string, withArchive bool) *cluster {
	c := prepare(t, rnd, dir)
	if withArchive {
		c.layArchive(10 * time.Second)
	}
	if shared == "" {
		n := c.nodes[2]
		disk := filepath.Join(dir, "disk")
		d, err := diskfault.NewFillable(t, disk, 4<<30) // a limit, not a reservation
		if err != nil {
			t.Logf("no disk is made full: %v", err)
		} else {
			n.disk, n.Dir = d, filepath.Join(disk, n.ID)
		}
	}
	c.bootstrap()
	if withArchive {
		c.archiveNow()
	}
	return c
}

// bootstrap starts the nodes as a new cluster, and waits until they are ready.
func (c *cluster) bootstrap() {
	for _, n := range c.nodes {
		n.args = []string{"--bootstrap", c.Members()}
		c.start(n)
	}
	for _, n := range c.nodes {
		n.WaitReady()
	}
}

// lay creates the directory of node k. The node gets its own address if that is possible.
func (c *cluster) lay(k int) *member {
	n := &member{Node: localnode.New(c.t, c.Dir, fmt.Sprint("n", k))}
	if shared == "" {
		n.ip = netip.AddrFrom4([4]byte{127, 0, 0, byte(k)})
		n.HTTP, n.Raft = n.ip.String()+":4437", n.ip.String()+":5437"
	}
	return n
}

// start starts a node. Its clock is wrong by up to ten minutes, each time by a different amount.
func (c *cluster) start(n *member) {
	off := time.Duration(c.rnd.IntN(1201)-600) * time.Second
	args := []string{"--clock-offset=" + off.String()}
	if c.archive != "" {
		args = append(args, "--archive", c.archive, "--archive-pack-every=2s", "--archive-round-every="+c.roundEvery.String())
	}
	n.Serve(append(args, n.args...)...)
}

// mend waits until a node is ready. If the node has ended, it starts the node again, as a supervisor does. If
// a node with a harmed disk does not start any more, it gets an empty disk, as from an operator.
func (c *cluster) mend(n *member) {
	c.t.Helper()
	starts, began := 0, time.Now()
	for ; !n.Ready(); time.Sleep(50 * time.Millisecond) { // the supervisor's pause
		switch took := time.Since(began); {
		case n.harmed && (took > settles/4 || starts == 3 && !n.Running()):
			c.t.Logf("%s does not come back and gets an empty disk: %s", n.ID, n.lastWord())
			c.replace(n)
			starts, began = 0, time.Now()
		case took > settles:
			c.t.Fatalf("%s is not ready within %v; its log ends:\n%s", n.ID, settles, n.Log())
		case n.Running():
		case starts < 3:
			starts++
			c.start(n)
		default:
			c.t.Fatalf("%s does not come back, though nothing was done to its disk; its log ends:\n%s", n.ID, n.Log())
		}
	}
}

// settle waits until all nodes are ready and can vote. A node that is ready but has no vote cannot replace the
// next node that fails.
func (c *cluster) settle() {
	c.t.Helper()
	for _, n := range c.nodes {
		c.mend(n)
	}
	c.persist("all nodes vote and have caught up", func(context.Context) error { return c.Settled() })
}

// lastWord returns the last line in a node's log that reports a problem.
func (n *member) lastWord() string {
	last := "it crashed, see its log"
	for line := range strings.Lines(n.Log()) {
		if strings.Contains(line, "level=ERROR") {
			last = strings.TrimSpace(line)
		}
	}
	return last
}

// replace removes a node from the cluster and lets it join again with an empty disk.
func (c *cluster) replace(n *member) {
	c.t.Helper()
	n.harmed = false // so persist does not mend it
	c.remove(n)
	n.Kill()
	n.Wipe()
	var others []string
	for _, o := range c.nodes {
		if o != n {
			others = append(others, "--join", o.URL())
		}
	}
	n.args = others
	c.start(n)
}

// remove removes a node. It repeats the request, because the other nodes may first have to elect a leader.
func (c *cluster) remove(n *member) {
	c.t.Helper()
	c.persist("remove "+n.ID, func(ctx context.Context) error { return c.Client.RemoveNode(ctx, n.ID) })
}

// persist repeats a request that fails only until the cluster works again. A harmed node stops when it reads its damage, which can
// be long after its start. So persist mends such a node.
func (c *cluster) persist(what string, do func(context.Context) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), settles)
	defer cancel()
	await.NoError(c.t, what, func() error {
		for _, n := range c.nodes {
			if n.harmed && !n.Running() {
				c.mend(n)
			}
		}
		err := do(ctx)
		if err != nil && ctx.Err() != nil {
			c.t.Fatalf("%s: not within %v: %v", what, settles, err)
		}
		return err
	})
}

// leader returns the leading node, or any node if no leader is known. Unlike Leader, it does not wait for an election.
func (c *cluster) leader() *member {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if cl, err := c.Client.Cluster(ctx); err == nil {
		for _, n := range c.nodes {
			if n.ID == cl.Leader {
				return n
			}
		}
	}
	return c.nodes[0]
}

// victim chooses a node. In half of the cases it is the leader.
func (c *cluster) victim() *member {
	leader, n := c.rnd.IntN(2) == 0, c.nodes[c.rnd.IntN(3)]
	if leader {
		return c.leader()
	}
	return n
}

// patient chooses a node whose disk can be harmed.
func (c *cluster) patient() *member {
	n := c.victim()
	for _, harmed := range c.nodes {
		if harmed.harmed {
			return harmed
		}
	}
	return n
}

// newClient creates a client with its own connections. Its address does not belong to a node.
func newClient(t testing.TB, cfg client.Config) *client.Client {
	t.Helper()
	cfg.HTTPClient = newWeb()
	cl, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return cl
}

func newWeb() *http.Client {
	d := &net.Dialer{Timeout: 2 * time.Second}
	if shared == "" {
		d.LocalAddr = &net.TCPAddr{IP: net.ParseIP(clientIP)}
	}
	return &http.Client{Transport: &http.Transport{DialContext: d.DialContext, MaxIdleConnsPerHost: 64, IdleConnTimeout: 10 * time.Second}}
}
