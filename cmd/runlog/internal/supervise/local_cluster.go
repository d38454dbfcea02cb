package supervise

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/dirlock"
	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/raftlog/datadir"
)

// Local describes a cluster of three nodes on this machine. Each node is a process.
type Local struct {
	Program string // the runlog binary. The default is this program
	// Data is the directory for the nodes. If it has a cluster, that one continues. The default is a temporary
	// directory that Stop removes.
	Data string
	// HTTPPort and RaftPort are the ports of the first node. The others use the next ones. If HTTPPort is 0 or a port
	// is in use, all nodes get free ports.
	HTTPPort, RaftPort int
	// ExactPorts makes it an error if the nodes cannot have these ports.
	ExactPorts bool
	Origins    []gateway.Origin
	Prices     string // the value of --prices
	// Archive is the value of --archive. If it is empty and [ArchiveIn] Data exists, the nodes get that directory, because
	// they cannot start without it once it has runs.
	Archive string
	Traces  string            // the collector to which the nodes export their runs, or ""
	Report  func(line string) // as in [Config]
}

// Cluster is a running local cluster.
type Cluster struct {
	*Group
	Dir   string
	Nodes []Node

	temporary bool
	lock      *dirlock.Lock
}

// Start starts the nodes. It does not wait for them.
func (l Local) Start() (c *Cluster, err error) {
	c = &Cluster{temporary: l.Data == ""}
	if c.temporary {
		c.Dir, err = os.MkdirTemp("", "runlog-cluster-")
	} else {
		c.Dir, err = filepath.Abs(l.Data)
	}
	if err != nil {
		return nil, err
	}
	c.Nodes = localNodes(c.Dir, l.HTTPPort, l.RaftPort)
	if l.Program == "" {
		l.Program, err = os.Executable()
	}
	if err == nil {
		err = c.claim(l)
	}
	if err == nil {
		c.Group, err = Start(Config{Program: l.Program, Args: serveArgs(c.Nodes, l.flags(c.Dir)...), Nodes: c.Nodes, Report: l.Report})
	}
	if err != nil {
		return nil, errors.Join(err, c.release())
	}
	return c, nil
}

// flags returns the flags that all nodes get. dir is the cluster's directory.
func (l Local) flags(dir string) (flags []string) {
	for _, o := range l.Origins {
		flags = append(flags, "--origins", o.String())
	}
	if l.Prices != "" {
		flags = append(flags, "--prices="+l.Prices)
	}
	if _, statErr := os.Stat(ArchiveIn(dir)); l.Archive != "" || statErr == nil {
		flags = append(flags, "--archive", cmp.Or(l.Archive, ArchiveIn(dir)))
	}
	if l.Traces != "" {
		flags = append(flags, "--traces", l.Traces, "--trace-runs")
	}
	return flags
}

// ArchiveIn returns the directory in which "runlog dev" keeps the archive of the cluster in data.
func ArchiveIn(data string) string { return filepath.Join(data, "archive") }

// claim locks the directory and chooses the ports. It creates nothing if other processes use the data or the ports.
func (c *Cluster) claim(l Local) (err error) {
	if _, statErr := os.Stat(c.Dir); statErr == nil {
		if c.lock, err = dirlock.Take(c.Dir, "a cluster"); err != nil {
			return err
		}
	}
	switch {
	case l.ExactPorts:
		err = cmp.Or(portsFree(c.Nodes), samePorts(c.Nodes, l.RaftPort))
	case l.HTTPPort == 0 || portsFree(c.Nodes) != nil:
		err = cmp.Or(anyPorts(c.Nodes), reuseRaftAddresses(c.Nodes))
	default:
		err = reuseRaftAddresses(c.Nodes)
	}
	// The directory did not exist. Locking creates it, so that comes only after the check of the ports.
	if err == nil && c.lock == nil {
		c.lock, err = dirlock.Take(c.Dir, "a cluster")
	}
	return err
}

// readyWithin limits how long a cluster may take to start. It is long because replaying a large log takes time.
const readyWithin = 2 * time.Minute

// Ready waits until all nodes are ready.
func (c *Cluster) Ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, readyWithin, fmt.Errorf("not ready after %s", readyWithin))
	defer cancel()
	return c.Group.Ready(ctx)
}

// Stop stops the nodes and releases the directory. It can be called twice.
func (c *Cluster) Stop() error { return errors.Join(c.Group.Stop(), c.release()) }

func (c *Cluster) release() (err error) {
	if c.lock != nil {
		err, c.lock = c.lock.Release(), nil
	}
	if c.temporary {
		err = errors.Join(err, os.RemoveAll(c.Dir))
	}
	return err
}

// localNodes returns three nodes for this machine, n1 to n3, with consecutive ports.
func localNodes(dir string, httpPort, raftPort int) []Node {
	nodes := make([]Node, 3)
	for i := range nodes {
		id := fmt.Sprintf("n%d", i+1)
		nodes[i] = Node{
			ID:   id,
			HTTP: net.JoinHostPort("127.0.0.1", strconv.Itoa(httpPort+i)),
			Raft: net.JoinHostPort("127.0.0.1", strconv.Itoa(raftPort+i)),
			Dir:  filepath.Join(dir, id),
		}
	}
	return nodes
}

// serveArgs returns the arguments with which this program serves one of the nodes. All other settings come from
// the environment, which the child shares with its parent.
func serveArgs(nodes []Node, flags ...string) func(Node) []string {
	members := make([]string, len(nodes))
	for i, n := range nodes {
		members[i] = fmt.Sprintf("%s=%s@%s", n.ID, n.Raft, n.HTTP)
	}
	bootstrap := strings.Join(members, ",")
	return func(n Node) []string {
		args := []string{"serve", "--id", n.ID, "--data", n.Dir, "--http", n.HTTP, "--raft", n.Raft, "--bootstrap", bootstrap}
		return append(args, flags...)
	}
}

// URLs joins the nodes' URLs.
func URLs(nodes []Node, sep string) string {
	all := make([]string, len(nodes))
	for i, n := range nodes {
		all[i] = n.URL()
	}
	return strings.Join(all, sep)
}

// portsFree returns an error that names the first address in use.
func portsFree(nodes []Node) error {
	for _, n := range nodes {
		for _, addr := range []string{n.HTTP, n.Raft} {
			l, err := net.Listen("tcp", addr)
			if err != nil {
				return fmt.Errorf("%s is in use. Is another cluster running? Choose other ports with --http-port and --raft-port", addr)
			}
			l.Close()
		}
	}
	return nil
}

// anyPorts gives the nodes free ports.
func anyPorts(nodes []Node) (err error) {
	for i := range nodes {
		for _, addr := range []*string{&nodes[i].HTTP, &nodes[i].Raft} {
			if *addr, err = freeport.Addr(); err != nil {
				return err
			}
		}
	}
	return nil
}

// knownRaft returns the Raft addresses that the nodes had when they ran last, by node id. It is empty if the nodes have no
// data yet.
func knownRaft(nodes []Node) map[string]string {
	for _, n := range nodes {
		if members := datadir.ReadCluster(n.Dir).Members; len(members) > 0 {
			known := make(map[string]string, len(members))
			for _, m := range members {
				known[m.ID] = m.Raft
			}
			return known
		}
	}
	return nil
}

// reuseRaftAddresses gives the nodes the Raft addresses that they had when they ran last. With others they would not find each other.
func reuseRaftAddresses(nodes []Node) error {
	known := knownRaft(nodes)
	for i, n := range nodes {
		addr := known[n.ID]
		if addr == "" || addr == n.Raft {
			continue
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return fmt.Errorf("the data in %s belongs to a cluster whose node %s has the address %s, which is not free: %w. End the program that uses it, or choose another --data directory",
				filepath.Dir(n.Dir), n.ID, addr, err)
		}
		l.Close()
		nodes[i].Raft = addr
	}
	return nil
}

// samePorts returns an error if the data belongs to a cluster with other Raft ports. The nodes would try to
// reach each other at the old addresses for ever.
func samePorts(nodes []Node, raftPort int) error {
	known := knownRaft(nodes)
	for i, n := range nodes {
		_, port, _ := net.SplitHostPort(known[n.ID])
		if was, err := strconv.Atoi(port); err == nil && known[n.ID] != n.Raft {
			// Node i has the port --raft-port + i.
			return fmt.Errorf("%s belongs to a cluster with --raft-port %d, not %d: use that port or another --data directory", filepath.Dir(n.Dir), was-i, raftPort)
		}
	}
	return nil
}
