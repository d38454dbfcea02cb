package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// machine has what the measurements on this machine need.
type machine struct {
	dir    string // temporary
	runlog string // the binary
}

// newMachine builds runlog, unless there is a binary.
func newMachine(ctx context.Context, binary string) (*machine, error) {
	dir, err := os.MkdirTemp("", "runlog-peers-")
	if err != nil {
		return nil, err
	}
	if binary != "" {
		return &machine{dir, binary}, nil
	}
	m := &machine{dir, filepath.Join(dir, "runlog")}
	build := exec.CommandContext(ctx, "go", "build", "-o", m.runlog, "./cmd/runlog")
	build.Dir = filepath.Join("..", "..") // this module is in bench/peers
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		m.remove()
		return nil, fmt.Errorf("build runlog (run this command in bench/peers): %w", err)
	}
	return m, nil
}

func (m *machine) remove() { os.RemoveAll(m.dir) }

// measure makes one measurement of a system.
func (m *machine) measure(ctx context.Context, system string, w workload) (p point, err error) {
	data, err := os.MkdirTemp(m.dir, "data-")
	if err != nil {
		return p, err
	}
	defer os.RemoveAll(data)
	switch system {
	case post, stream, goClient, tail:
		p, err = m.measureRunlog(ctx, data, system, w)
	case nats, natsConsumer, natsDirect:
		p, err = measureNATS(ctx, data, system, w)
	case etcd:
		p, err = measureEtcd(ctx, data, w)
	}
	if err != nil {
		return p, fmt.Errorf("%s with %s: %w", system, w, err)
	}
	p.System, p.workload = system, w
	fmt.Fprintf(os.Stderr, "%-22s %-28s %6.0f/s  p50 %-10s p99 %-10s cores %.2f  errors %d\n", system, w, p.PerSecond,
		p.P50.Round(time.Microsecond), p.P99.Round(time.Microsecond), p.Cores, p.Errors)
	return p, nil
}

// connections is how many connections the appending clients of NATS and etcd have.
const connections = 4

// measureRunlog starts three nodes and measures them.
func (m *machine) measureRunlog(ctx context.Context, data, system string, w workload) (p point, err error) {
	ports, err := freePorts(2, 3)
	if err != nil {
		return p, err
	}
	dev := exec.Command(m.runlog, "dev", "--data", data, "--http-port", strconv.Itoa(ports[0]), "--raft-port", strconv.Itoa(ports[1]))
	out, err := dev.StdoutPipe()
	if err != nil {
		return p, err
	}
	if err := dev.Start(); err != nil {
		return p, err
	}
	started := processes{dev}
	defer started.stop()
	ready, err := bufio.NewReader(out).ReadString('\n')
	if err != nil || !strings.HasPrefix(ready, "ready") {
		return p, fmt.Errorf("%w: %q", errNoAnswer, ready)
	}
	var nodes [3]string
	for i := range nodes {
		nodes[i] = "127.0.0.1:" + strconv.Itoa(ports[0]+i)
	}
	// "dev" switches the archive on. The other systems make no backup either.
	if said, err := exec.CommandContext(ctx, m.runlog, "cluster", "archive", "off", "--server", "http://"+nodes[0]).CombinedOutput(); err != nil {
		return p, fmt.Errorf("switch the archive off: %w: %s", err, said)
	}
	switch {
	case w.Read != "":
		s, err := newTailReads(ctx, nodes)
		if err != nil {
			return p, err
		}
		return runReads(ctx, s, w, started.busy)
	case w.Chats == 0:
		return m.benchAppend(ctx, nodes, system, w)
	case system == post:
		return runChats(ctx, &postChats{nodes: nodes}, w.Chats, w.Duration, started.busy)
	}
	return runChats(ctx, &streamChats{nodes: nodes}, w.Chats, w.Duration, started.busy)
}

// benchAppend runs `runlog bench append`.
func (m *machine) benchAppend(ctx context.Context, nodes [3]string, system string, w workload) (p point, err error) {
	servers := "http://" + strings.Join(nodes[:], ",http://")
	bench := exec.CommandContext(ctx, m.runlog, "bench", "append", "--server", servers, "-o", "json",
		"--writers", strconv.Itoa(w.Writers), "--size", strconv.Itoa(w.Size), "--duration", w.Duration.String())
	if system == goClient {
		bench.Args = append(bench.Args, "--client")
	}
	bench.Stderr = os.Stderr
	result, err := bench.Output()
	if err != nil {
		return p, err
	}
	return p, json.Unmarshal(result, &p)
}
