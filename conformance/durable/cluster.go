package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/internal/test/localnode"
)

// cluster is three nodes on this machine. Its methods can be called from any goroutine.
type cluster struct {
	dir   string
	flags []string // additional flags for each node

	mu    sync.Mutex // for starting and killing
	nodes []*localnode.Node
}

// newCluster prepares a cluster in the new directory dir.
func newCluster(dir string, flags ...string) (*cluster, error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	c := &cluster{dir: dir, flags: flags}
	for i := range 3 {
		n, err := localnode.New(dir, fmt.Sprintf("n%d", i+1))
		if err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, n)
	}
	return c, nil
}

// start starts node i with the data on its disk.
func (c *cluster) start(i int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[i]
	if n.Process() != nil {
		return fmt.Errorf("%s was started and not killed", n.ID)
	}
	return n.Start(append([]string{"--bootstrap", localnode.Members(c.nodes)}, c.flags...)...)
}

// kill ends node i like a power failure, and returns when the process is gone.
func (c *cluster) kill(i int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[i].Kill()
}

// startAll starts every node and waits until all are ready.
func (c *cluster) startAll(ctx context.Context) error {
	for i := range c.nodes {
		if err := c.start(i); err != nil {
			return err
		}
	}
	for i := range c.nodes {
		if err := c.ready(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) killAll() {
	for i := range c.nodes {
		c.kill(i)
	}
}

// ready waits until node i reports that it is ready.
func (c *cluster) ready(ctx context.Context, i int) error {
	ctx, cancel := context.WithTimeoutCause(ctx, time.Minute, errors.New("not ready within a minute"))
	defer cancel()
	return c.nodes[i].Await(ctx, c.nodes[i].Ready)
}

// leader returns the number of the leading node. During an election it waits.
func (c *cluster) leader(ctx context.Context) (int, error) {
	for {
		for _, n := range c.nodes {
			var s struct{ Leader string }
			if err := get(ctx, n.URL()+"/v1/cluster", &s); err != nil {
				continue
			}
			if k := slices.IndexFunc(c.nodes, func(n *localnode.Node) bool { return n.ID == s.Leader }); k >= 0 {
				return k, nil
			}
		}
		select {
		case <-ctx.Done():
			return 0, fmt.Errorf("nobody leads: %w", context.Cause(ctx))
		case <-time.After(20 * time.Millisecond): // poll
		}
	}
}

// get reads a URL that must answer 200, and decodes the answer into v.
func get(ctx context.Context, url string, v any) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(v)
}
