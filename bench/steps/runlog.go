package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/freeport"
)

func buildRunlog(ctx context.Context, dir string) (string, error) {
	binary := filepath.Join(dir, "runlog")
	build := exec.CommandContext(ctx, "go", "build", "-o", binary, "./cmd/runlog")
	build.Dir, build.Stderr = filepath.Join("..", ".."), os.Stderr
	if err := build.Run(); err != nil {
		return "", fmt.Errorf("build runlog (run this command in bench/steps): %w", err)
	}
	return binary, nil
}

// cluster is three nodes with default flags, and a client that prefers the leader.
type cluster struct {
	nodes  *exec.Cmd
	client *client.Client
	meter  *meter
}

func startRunlog(binary, dir string, m *meter) (*cluster, error) {
	port, err := freeport.Take(6)
	if err != nil {
		return nil, err
	}
	c := &cluster{meter: m, nodes: exec.Command(binary, "dev", "--data", dir, "--http-port", strconv.Itoa(port), "--raft-port", strconv.Itoa(port+3))}
	out, err := c.nodes.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.nodes.Start(); err != nil {
		return nil, err
	}
	line, _ := bufio.NewReader(out).ReadString('\n')
	if urls, ready := strings.CutPrefix(line, "ready "); !ready {
		err = fmt.Errorf("the nodes did not start: %q", line)
	} else {
		c.client, err = leaderClient(strings.Fields(urls))
	}
	if err == nil { // "dev" switches the archive on. PostgreSQL makes no backup either.
		_, err = c.client.SetArchive(context.Background(), event.ArchiveChange{Enabled: new(false)})
	}
	if err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

// leaderClient returns a client of the leader. urls are those of n1, n2 and n3.
func leaderClient(urls []string) (*client.Client, error) {
	c, err := client.New(client.Config{Servers: urls})
	if err != nil {
		return nil, err
	}
	status, err := c.Cluster(context.Background())
	if err != nil {
		return nil, err
	}
	for i, url := range urls {
		if status.Leader == fmt.Sprint("n", i+1) {
			return client.New(client.Config{Servers: []string{url}})
		}
	}
	return nil, errors.New("the cluster has no leader")
}

func (c *cluster) stop() { interrupt(c.nodes) }

// interrupt ends a process that this program has started.
func interrupt(cmd *exec.Cmd) {
	_ = cmd.Process.Signal(os.Interrupt)
	defer time.AfterFunc(15*time.Second, func() { _ = cmd.Process.Kill() }).Stop()
	_ = cmd.Wait()
}

func (c *cluster) start(ctx context.Context, id event.RunID) (*client.Handle, error) {
	return c.client.Start(ctx, client.NewRun{RunID: id, Holder: "bench", TakeoverMs: new(int64(60_000))})
}

func answer(context.Context, *steps.Step) (string, error) { return payload, nil }

func (c *cluster) run(ctx context.Context, id string) error {
	h, err := c.start(ctx, event.RunID(id))
	if err != nil {
		return err
	}
	return steps.Run(ctx, h, func(ctx context.Context) (err error) {
		for i := 0; i < stepsPerRun && err == nil; i++ {
			err = c.meter.timed(func() (string, error) { return steps.Do(ctx, "step", answer) })
		}
		return err
	})
}
