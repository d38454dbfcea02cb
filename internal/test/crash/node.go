package crash

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/localnode"
)

// Node is a node of a test. If one of its methods fails, the test fails. Only one goroutine at a time may call
// them.
type Node struct {
	*localnode.Node
	t testing.TB
}

// NewNode prepares a node below dir with free addresses. The node is killed when the test ends.
func NewNode(t testing.TB, dir, id string) *Node {
	t.Helper()
	build(t)
	n, err := localnode.New(dir, id)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	return &Node{n, t}
}

// Serve starts the node on its existing data. args are added to its command line.
func (n *Node) Serve(args ...string) {
	n.t.Helper()
	if err := n.Start(args...); err != nil {
		n.t.Fatal(err)
	}
}

// Signal sends a signal to the node, if it is running.
func (n *Node) Signal(sig syscall.Signal) {
	n.t.Helper()
	if p := n.Process(); p != nil {
		if err := p.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
			n.t.Errorf("signal %s: %v", n.ID, err)
		}
	}
}

// Stop ends the node with SIGTERM and waits for it. If it does not end within a minute, it writes its
// goroutines to its log.
func (n *Node) Stop() {
	n.t.Helper()
	n.Signal(syscall.SIGTERM)
	hangs := time.AfterFunc(time.Minute, func() { n.Signal(syscall.SIGQUIT) })
	defer hangs.Stop()
	if code := n.Exited(); code != 0 {
		n.t.Errorf("%s stopped with exit code %d\n%s", n.ID, code, n.Log())
	}
}

// Wipe deletes the node's data.
func (n *Node) Wipe() {
	n.t.Helper()
	if err := os.RemoveAll(n.Dir); err != nil {
		n.t.Fatal(err)
	}
}

// WaitReady waits until the node is ready.
func (n *Node) WaitReady() {
	n.t.Helper()
	n.Eventually("is ready", n.Ready)
}

// Eventually polls until holds returns true, for at most one minute.
func (n *Node) Eventually(what string, holds func() bool) {
	n.t.Helper()
	ctx, cancel := context.WithTimeoutCause(context.Background(), time.Minute, fmt.Errorf("still not true after a minute: %s", what))
	defer cancel()
	if err := n.Await(ctx, holds); err != nil {
		n.t.Fatal(err)
	}
}
