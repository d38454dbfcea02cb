//go:build e2e

package crash

import (
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
)

// relay stands for the name of a node. Like a look-up, it chooses the target when a connection opens.
type relay struct {
	net.Listener
	target atomic.Value // host:port. Empty: the name leads nowhere
}

// newRelay must be called before the nodes start, because it waits for the end of their connections.
func newRelay(t *testing.T) *relay {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &relay{Listener: l}
	r.target.Store("")
	var running sync.WaitGroup
	running.Go(func() {
		for {
			caller, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() { r.forward(caller) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		running.Wait()
	})
	return r
}

func (r *relay) forward(caller net.Conn) {
	defer caller.Close()
	called, err := net.Dial("tcp", r.target.Load().(string))
	if err != nil {
		return
	}
	var copying sync.WaitGroup
	for to, from := range map[net.Conn]net.Conn{called: caller, caller: called} {
		copying.Go(func() {
			_, _ = io.Copy(to, from) // both nodes notice the end
			to.Close()
		})
	}
	copying.Wait()
}

// TestJoinWaitsForItsName: first the node is new, and its name leads nowhere. Then it is a member, and its name leads to another node.
func TestJoinWaitsForItsName(t *testing.T) {
	t.Parallel()
	name := newRelay(t)
	g := newGroup(t, 1)
	n2 := localnode.New(t, g.Dir, "n2")
	logged := func(text string) func() bool {
		return func() bool {
			log, _ := os.ReadFile(n2.LogFile) // the node may not have written it yet
			return strings.Contains(string(log), text)
		}
	}
	for _, stale := range []struct{ target, logged string }{{"", "node n2 at " + name.Addr().String()}, {g.Nodes[0].Raft, "is n1, not n2"}} {
		name.target.Store(stale.target)
		n2.LogFile += ".next"
		n2.Serve("--join", g.Servers(), "--no-voter", "--advertise-raft", name.Addr().String(), "--log-level", "info")
		await.Until(t, "the node says why it waits", logged(stale.logged))
		name.target.Store(n2.Raft)
		await.Until(t, "the node has joined", logged("joined"))
		n2.WaitReady()
		n2.Stop()
	}
}
