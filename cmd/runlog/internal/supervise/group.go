package supervise

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// Node is one child process: a `runlog serve` on this machine.
type Node struct {
	ID   string
	HTTP string // address of its HTTP API
	Raft string // address for the other nodes
	Dir  string // its data directory, which also contains node.log and node.pid
}

// URL returns the node's base URL.
func (n Node) URL() string { return "http://" + n.HTTP }

// PIDPath returns the path of the file that contains the node's process id while it runs.
func (n Node) PIDPath() string { return filepath.Join(n.Dir, "node.pid") }

// LogPath returns the path of the node's log file.
func (n Node) LogPath() string { return filepath.Join(n.Dir, "node.log") }

// Config says which program to run and how. All fields are required unless their comment says otherwise.
type Config struct {
	Program string              // path of the executable
	Args    func(Node) []string // its arguments for a node
	Nodes   []Node
	// Report gets messages of one line for the person who runs the cluster: errors that a child logs,
	// unexpected ends and restarts. Several goroutines may call it. nil means no reports.
	Report func(string)
	// StopTimeout is how long Stop waits before it kills a child. 0 means 15 s.
	StopTimeout time.Duration
}

// Group is a set of running children. Its methods may be called from any goroutine.
type Group struct {
	children []*child
	cancel   context.CancelFunc
	wait     sync.WaitGroup
	timeout  time.Duration
	stop     sync.Once
	stopErr  error
}

// Start creates the directories and starts all nodes. The caller must call Stop.
func Start(cfg Config) (*Group, error) {
	if cfg.Report == nil {
		cfg.Report = func(string) {}
	}
	if cfg.StopTimeout == 0 {
		cfg.StopTimeout = 15 * time.Second
	}
	ctx, cancel := context.WithCancel(context.Background())
	g := &Group{cancel: cancel, timeout: cfg.StopTimeout}
	for _, n := range cfg.Nodes {
		if err := os.MkdirAll(n.Dir, 0o755); err != nil {
			g.Stop()
			return nil, err
		}
		log, err := os.OpenFile(n.LogPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			g.Stop()
			return nil, err
		}
		c := newChild(n, cfg, log)
		g.children = append(g.children, c)
		g.wait.Go(func() {
			defer log.Close()
			c.run(ctx)
		})
	}
	return g, nil
}

// Stop asks all children to end, waits, and kills those that have not ended in time. It returns the errors of
// children that did not end cleanly. A second call returns the same.
func (g *Group) Stop() error {
	g.stop.Do(func() {
		g.cancel()
		g.each(func(c *child) { c.stop(syscall.SIGTERM) })
		kill := time.AfterFunc(g.timeout, func() {
			g.each(func(c *child) { c.stop(syscall.SIGKILL) })
		})
		g.wait.Wait()
		kill.Stop()
		for _, c := range g.children {
			if c.lastErr != nil {
				g.stopErr = errors.Join(g.stopErr, fmt.Errorf("node %s: %w", c.node.ID, c.lastErr))
			}
		}
	})
	return g.stopErr
}

func (g *Group) each(f func(*child)) {
	for _, c := range g.children {
		f(c)
	}
}

// Kill ends a node with SIGKILL, so that no handler runs, as after a power failure. The node stays down until
// [Group.Restart]. Kill returns when the process has ended.
func (g *Group) Kill(ctx context.Context, id string) error {
	c, err := g.child(id)
	if err != nil {
		return err
	}
	return c.kill(ctx)
}

// Restart starts a node that was killed, on the same data.
func (g *Group) Restart(id string) error {
	c, err := g.child(id)
	if err != nil {
		return err
	}
	c.release() // lets the child's own goroutine start the process again
	return nil
}

func (g *Group) child(id string) (*child, error) {
	for _, c := range g.children {
		if c.node.ID == id {
			return c, nil
		}
	}
	return nil, fmt.Errorf("there is no node %q", id)
}
