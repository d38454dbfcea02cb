package supervise_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/test/await"
)

// TestMain lets this test binary act as the supervised program. The first argument selects what it does.
func TestMain(m *testing.M) {
	if len(os.Args) < 2 {
		os.Exit(m.Run())
	}
	switch os.Args[1] {
	case "node":
		node(os.Args[2])
	case "deaf":
		time.Sleep(time.Hour)
	case "broken":
		fmt.Fprintln(os.Stderr, "level=ERROR msg=\"no such disk\"")
		os.Exit(3)
	default:
		os.Exit(m.Run())
	}
}

// node serves /readyz until it gets a signal.
func node(addr string) {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	fmt.Fprintln(os.Stderr, "level=INFO msg=serving")
	go http.ListenAndServe(addr, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {}))
	<-stop
	fmt.Fprintln(os.Stderr, "level=INFO msg=stopped")
}

// reports collects the reports of the group.
type reports struct {
	mu    sync.Mutex
	lines []string
}

func (r *reports) add(line string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, line)
}

func (r *reports) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.lines, "\n")
}

func start(t *testing.T, mode string, n int) (*supervise.Group, []supervise.Node, *reports) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var nodes []supervise.Node
	for i := range n {
		id := fmt.Sprintf("n%d", i+1)
		addr, err := freeport.Addr()
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, supervise.Node{ID: id, HTTP: addr, Dir: filepath.Join(t.TempDir(), id)})
	}
	r := &reports{}
	g, err := supervise.Start(supervise.Config{
		Program: self,
		Args:    func(n supervise.Node) []string { return []string{mode, n.HTTP} },
		Nodes:   nodes,
		Report:  r.add,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { g.Stop() })
	return g, nodes, r
}

func bounded(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), await.Limit)
	t.Cleanup(cancel)
	return ctx
}

// pid waits for the node's pid file. A node can be ready before the supervisor has written it.
func pid(t *testing.T, n supervise.Node) (p int) {
	t.Helper()
	await.NoError(t, n.ID+" has a pid file", func() error {
		b, err := os.ReadFile(n.PIDPath())
		if err == nil {
			p, err = strconv.Atoi(strings.TrimSpace(string(b)))
		}
		return err
	})
	return p
}

// TestStop: Stop ends all processes cleanly, may be called twice, and leaves no pid file.
func TestStop(t *testing.T) {
	t.Parallel()
	g, nodes, r := start(t, "node", 2)
	if err := g.Ready(bounded(t)); err != nil {
		t.Fatal(err)
	}
	p := pid(t, nodes[0])
	for range 2 {
		if err := g.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	if err := syscall.Kill(p, 0); !errors.Is(err, syscall.ESRCH) {
		t.Errorf("process %d: %v", p, err)
	}
	if _, err := os.Stat(nodes[0].PIDPath()); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
	log, err := os.ReadFile(nodes[0].LogPath())
	if err != nil || string(log) != "level=INFO msg=serving\nlevel=INFO msg=stopped\n" {
		t.Errorf("log %q, %v", log, err)
	}
	if r.String() != "" {
		t.Errorf("reports %s", r)
	}
}

// TestStopAtOnce: a process that is stopped before it handles signals also counts as stopped cleanly.
func TestStopAtOnce(t *testing.T) {
	t.Parallel()
	g, nodes, _ := start(t, "deaf", 2)
	for _, n := range nodes {
		pid(t, n)
	}
	if err := g.Stop(); err != nil {
		t.Error(err)
	}
}

// TestDeath: a child that ends unexpectedly is reported and restarted.
func TestDeath(t *testing.T) {
	t.Parallel()
	g, nodes, r := start(t, "node", 1)
	ctx := bounded(t)
	if err := g.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	first := pid(t, nodes[0])
	if err := syscall.Kill(first, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	await.Value(t, "the death is reported", r.String, func(s string) bool { return strings.Contains(s, "n1 died (signal: killed), restarting") })
	if err := g.NodeReady(ctx, "n1"); err != nil {
		t.Fatal(err)
	}
	if pid(t, nodes[0]) == first {
		t.Error("the same process")
	}
}

// TestKill: a node that the caller kills stays down until Restart, and is not reported.
func TestKill(t *testing.T) {
	t.Parallel()
	g, nodes, r := start(t, "node", 1)
	ctx := bounded(t)
	if err := g.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		p := pid(t, nodes[0])
		if err := g.Kill(ctx, "n1"); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Kill(p, 0); !errors.Is(err, syscall.ESRCH) {
			t.Fatalf("process %d: %v", p, err)
		}
		if err := g.Kill(ctx, "n1"); err != nil {
			t.Fatalf("killing a dead node: %v", err)
		}
		if err := g.Restart("n1"); err != nil {
			t.Fatal(err)
		}
		if err := g.NodeReady(ctx, "n1"); err != nil {
			t.Fatal(err)
		}
	}
	if r.String() != "" {
		t.Errorf("reports %s", r)
	}
	if g.Kill(ctx, "n9") == nil || g.Restart("n9") == nil || g.NodeReady(ctx, "n9") == nil {
		t.Error("there is no n9")
	}
}

// TestBroken: if a child cannot start, Ready returns an error with the reason from its log.
func TestBroken(t *testing.T) {
	t.Parallel()
	g, _, r := start(t, "broken", 1)
	err := g.Ready(bounded(t))
	if err == nil || !strings.Contains(err.Error(), "no such disk") {
		t.Fatal(err)
	}
	if !strings.Contains(r.String(), "no such disk") || !strings.Contains(r.String(), "n1 died (exit status 3)") {
		t.Errorf("reports %s", r)
	}
	g.Stop()
}
