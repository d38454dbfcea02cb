//go:build e2e

package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/runlog/runlog/raftlog/datadir"
)

// nemesis is a kind of fault. begin causes the fault and returns a function that ends it. After that, every
// node is mended.
type nemesis struct {
	name  string
	begin func(*cluster) (heal func())
	// wire: the fault needs links that can be cut. It does not affect processes and disks, so a process can
	// fail at the same time.
	wire bool
	// disk: the fault needs a disk that can be filled.
	disk bool
	// bucket: the fault needs an archive. A process can fail at the same time.
	bucket bool
}

// nemeses are all kinds of faults. The first three affect only processes.
var nemeses = []nemesis{
	{name: "kill", begin: kill},
	{name: "kill all", begin: killAll},
	{name: "pause", begin: pause},
	{name: "one-way partition", wire: true, begin: func(c *cluster) func() {
		n := c.victim()
		in := c.rnd.IntN(2) == 0
		return c.sever(cut{oneIn: 1}, func(from, to *member) bool { return in && to == n || !in && from == n })
	}},
	{name: "two-way partition", wire: true, begin: func(c *cluster) func() {
		n := c.victim()
		return c.sever(cut{oneIn: 1}, func(from, to *member) bool { return from == n || to == n })
	}},
	{name: "bridge", wire: true, begin: func(c *cluster) func() {
		n := c.victim() // the node that reaches both others, which cannot reach each other
		return c.sever(cut{oneIn: 1}, func(from, to *member) bool { return from != n && to != n })
	}},
	{name: "slow links", wire: true, begin: func(c *cluster) func() {
		n := c.victim() // TCP sends a lost packet again after 200 ms, then after twice that time, and so on
		return c.sever(cut{oneIn: 4}, func(from, to *member) bool { return from == n || to == n })
	}},
	{name: "rolling restart", begin: rollingRestart},
	{name: "clock step", begin: clockStep},
	{name: "a fourth node", begin: fourthNode},
	{name: "empty disk", begin: emptyDisk},
	{name: "old copy", begin: oldCopy},
	{name: "full disk", disk: true, begin: fullDisk},
	{name: "flipped bit", begin: func(c *cluster) func() { return c.harm(flip) }},
	{name: "truncated file", begin: func(c *cluster) func() { return c.harm(truncate) }},
	{name: "unmounted archive", bucket: true, begin: unmountedArchive},
	{name: "older backup", bucket: true, begin: olderBackup},
	{name: "lost object", bucket: true, begin: lostObject},
}

// available returns the nemeses that are possible on this machine.
func available(c *cluster) (all []nemesis) {
	for _, n := range nemeses {
		if !(n.wire && shared != "") && !(n.disk && c.nodes[2].disk == nil) && !(n.bucket && c.archive == "") {
			all = append(all, n)
		}
	}
	return all
}

func nothing() {}

func kill(c *cluster) func() {
	n := c.victim()
	n.Kill()
	return nothing // mend starts it again
}

func killAll(c *cluster) func() {
	for _, n := range c.nodes {
		n.Kill()
	}
	for _, n := range c.nodes {
		c.start(n)
	}
	return nothing
}

// pause stops a node's process for longer than a lease or an election lasts.
func pause(c *cluster) func() {
	n := c.victim()
	n.Signal(syscall.SIGSTOP)
	time.Sleep(time.Duration(1000+c.rnd.IntN(1500)) * time.Millisecond) // this time, plus the normal time of a fault
	return func() { n.Signal(syscall.SIGCONT) }
}

// sever cuts the links between some nodes.
func (c *cluster) sever(how cut, between func(from, to *member) bool) func() {
	c.t.Helper()
	var cuts []cut
	for _, from := range c.nodes {
		for _, to := range c.nodes {
			if from != to && between(from, to) {
				how.from, how.to = from.ip, to.ip
				cuts = append(cuts, how)
			}
		}
	}
	if err := sever(cuts...); err != nil {
		c.t.Fatal(err)
	}
	return func() {
		if err := sever(); err != nil {
			c.t.Fatal(err)
		}
	}
}

func rollingRestart(c *cluster) func() {
	for _, n := range c.nodes {
		if n.Running() || !n.harmed { // a harmed node can have found its damage
			n.Stop()
		}
		c.start(n)
		c.settle()
	}
	return nothing
}

// clockStep starts a node with another clock. Then it changes the leader several times, so that the log time
// comes from clocks that differ.
func clockStep(c *cluster) func() {
	n := c.victim()
	n.Kill()
	c.start(n)
	c.mend(n)
	for range 2 {
		c.persist("hand over", c.Client.TransferLeadership)
	}
	return nothing
}

func fourthNode(c *cluster) func() {
	n := c.lay(4)
	n.Wipe() // the disk of an earlier fourth node
	for _, url := range c.URLs() {
		n.args = append(n.args, "--join", url)
	}
	c.start(n)
	n.WaitReady()
	return func() {
		c.remove(n)
		n.Kill()
	}
}

func emptyDisk(c *cluster) func() {
	c.replace(c.patient())
	return nothing
}

// oldCopy takes a snapshot of a node's disk, and later starts the node on it. Meanwhile the leader can change, and another node
// can miss the newest writes. The old copy could elect that one.
func oldCopy(c *cluster) func() {
	c.t.Helper()
	n := c.patient()
	if n.harmed { // otherwise it could get a new directory after the snapshot
		c.replace(n)
		c.settle()
	}
	n.Kill()
	snapshot := c.t.TempDir()
	c.copyFiles(n.Dir, snapshot)
	c.start(n)
	c.settle()
	c.awaitRemembered(n)

	others := slices.DeleteFunc(slices.Clone(c.nodes), func(o *member) bool { return o == n })
	c.rnd.Shuffle(2, func(i, k int) { others[i], others[k] = others[k], others[i] })
	behind, intact := others[0], others[1]
	behind.Kill()
	time.Sleep(time.Duration(c.rnd.IntN(3000)) * time.Millisecond) // the writes that only two nodes have
	intact.Kill()
	n.Kill()
	n.Wipe()
	c.copyFiles(snapshot, n.Dir)
	c.start(n)
	c.start(behind)
	time.Sleep(2 * time.Second) // with the normal time of a fault, that is enough for an election
	return func() { c.start(intact) }
}

func (c *cluster) copyFiles(from, to string) {
	c.t.Helper()
	if out, err := exec.Command("cp", "-a", from+"/.", to).CombinedOutput(); err != nil {
		c.t.Fatalf("%v: %s", err, out)
	}
}

// awaitRemembered waits until the other nodes have stored that n has the entries that it has now. A newer copy cannot be noticed.
func (c *cluster) awaitRemembered(n *member) {
	c.t.Helper()
	var applied uint64
	var id datadir.Identity
	c.persist("the position of "+n.ID, func(ctx context.Context) error {
		cluster, err := c.Client.Cluster(ctx)
		for _, status := range cluster.Nodes {
			applied = max(applied, status.AppliedIndex)
		}
		if err == nil {
			id, err = datadir.Read(n.Dir)
		}
		return err
	})
	c.persist("the others remember "+n.ID, func(context.Context) error {
		for _, other := range c.nodes {
			if other != n && datadir.ReadProgress(other.Dir)[id.DirID].Index < applied {
				return fmt.Errorf("%s does not remember entry %d yet", other.ID, applied)
			}
		}
		return nil
	})
}

func fullDisk(c *cluster) func() {
	d := c.nodes[2].disk
	d.Fill(64 << 10)
	return d.Empty
}

// deck returns nemeses in random order. Each comes once before any is repeated.
type deck struct {
	rnd  *rand.Rand
	all  []nemesis
	left []nemesis
}

func (d *deck) deal() nemesis {
	if len(d.left) == 0 {
		d.left = slices.Clone(d.all)
		d.rnd.Shuffle(len(d.left), func(i, k int) { d.left[i], d.left[k] = d.left[k], d.left[i] })
	}
	n := d.left[0]
	d.left = d.left[1:]
	return n
}

// strike applies a nemesis for a while. If that one affects only links or the bucket, it sometimes applies a second
// one at the same time. Then it waits until all nodes work again. It returns the names of the nemeses.
func (c *cluster) strike(n nemesis) (names []string) {
	heals, names := []func(){n.begin(c)}, []string{n.name}
	if (n.wire || n.bucket) && c.rnd.IntN(3) == 0 {
		second := nemeses[c.rnd.IntN(3)] // one that affects processes
		heals = append(heals, second.begin(c))
		names = append(names, second.name)
	}
	time.Sleep(time.Duration(300+c.rnd.IntN(2000)) * time.Millisecond) // duration of the fault
	for _, heal := range heals {
		heal()
	}
	c.settle()
	time.Sleep(time.Duration(c.rnd.IntN(700)) * time.Millisecond) // a pause without faults
	return names
}
