package localnode

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// Cluster is some nodes with a client. Only one goroutine at a time may call its methods.
type Cluster struct {
	Dir    string
	Nodes  []*Node
	Flags  []string       // for each node that Restart starts
	Client *client.Client // for all nodes; it retries

	t T
}

// NewCluster prepares the nodes n1, n2, … below dir. It does not start them.
func NewCluster(t T, dir string, size int, flags ...string) *Cluster {
	t.Helper()
	c := &Cluster{Dir: dir, Flags: flags, t: t}
	for i := range size {
		c.Nodes = append(c.Nodes, New(t, dir, fmt.Sprint("n", i+1)))
	}
	if size > 0 {
		c.Connect()
	}
	return c
}

// Connect creates a new client. Call it after the nodes or their addresses have changed. It also works during an upgrade.
func (c *Cluster) Connect() {
	c.t.Helper()
	var err error
	c.Client, err = client.New(client.Config{Servers: c.URLs(), RetryFor: await.Limit, MinLevel: event.LevelFloor})
	check(c.t, err)
}

// Members returns the nodes as a list for --bootstrap.
func (c *Cluster) Members() string {
	var members []string
	for _, n := range c.Nodes {
		members = append(members, n.Member())
	}
	return strings.Join(members, ",")
}

// URLs returns the base URLs of the nodes.
func (c *Cluster) URLs() []string {
	var urls []string
	for _, n := range c.Nodes {
		urls = append(urls, n.URL())
	}
	return urls
}

// Servers returns the nodes as a list for --server.
func (c *Cluster) Servers() string { return strings.Join(c.URLs(), ",") }

// Start starts all nodes as [Cluster.Restart] does.
func (c *Cluster) Start() {
	c.t.Helper()
	c.Restart(c.Nodes...)
}

// Restart kills those of the nodes that are running, starts them on their existing data, and waits until they are ready.
func (c *Cluster) Restart(nodes ...*Node) {
	c.t.Helper()
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		n.Serve(slices.Concat(c.Flags, []string{"--bootstrap", c.Members()})...)
	}
	for _, n := range nodes {
		n.WaitReady()
	}
}

// Leader waits until one of the nodes leads, and returns it.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	var leader *Node
	await.NoError(c.t, "a node leads", func() error {
		status, err := c.status()
		if err != nil {
			return err
		}
		i := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.ID == status.Leader })
		if i < 0 {
			return fmt.Errorf("the leader is %q", status.Leader)
		}
		leader = c.Nodes[i]
		return nil
	})
	return leader
}

// Settle waits until [Cluster.Settled] returns nil.
func (c *Cluster) Settle(ids ...string) {
	c.t.Helper()
	await.NoError(c.t, "all nodes vote and have caught up", func() error { return c.Settled(ids...) })
}

// Settled returns nil if the cluster has exactly the members with these ids, and all of them vote and have caught up with
// the leader. Without ids, the members are the cluster's nodes.
func (c *Cluster) Settled(ids ...string) error {
	if len(ids) == 0 {
		for _, n := range c.Nodes {
			ids = append(ids, n.ID)
		}
	}
	status, err := c.status()
	if err != nil {
		return err
	}
	settled := status.Leader != "" && len(status.Nodes) == len(ids)
	for _, n := range status.Nodes {
		settled = settled && slices.Contains(ids, n.ID) && n.Voter && (n.Role == "leader" || n.Role == "follower") && n.Lag == 0
	}
	if !settled {
		return fmt.Errorf("want the members %v; the status is %+v", ids, status)
	}
	return nil
}

// status is one attempt of a poll, so it does not retry for long.
func (c *Cluster) status() (client.Cluster, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	return c.Client.Cluster(ctx)
}

// Run runs a command of the binary that must succeed, and returns what it has printed.
func (c *Cluster) Run(args ...string) string {
	c.t.Helper()
	out, err := Command(c.t, args...)
	if err != nil {
		c.t.Fatalf("runlog %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return out
}
