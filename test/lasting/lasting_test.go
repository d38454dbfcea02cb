//go:build e2e || soak

package lasting

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/fabric"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/raftlog"
)

// ward is a cluster in which one node can get sick.
type ward struct {
	*testcluster.Cluster
	disks   [3]disk
	exports atomic.Int64 // of all nodes
}

// disk is a log store that can be slow.
type disk struct {
	raft.LogStore
	slow atomic.Bool
}

func (d *disk) StoreLogs(logs []*raft.Log) error {
	if d.slow.Load() {
		time.Sleep(500 * time.Millisecond)
	}
	return d.LogStore.StoreLogs(logs)
}

func (d *disk) IsMonotonic() bool { return true }

// GetLog finds no compacted entry. raft-wal still finds those of its newest file, and these tests never fill one.
func (d *disk) GetLog(index uint64, entry *raft.Log) error {
	if first, err := d.FirstIndex(); err == nil && index < first {
		return raft.ErrLogNotFound
	}
	return d.LogStore.GetLog(index, entry)
}

type countedState struct {
	raftlog.State
	exports *atomic.Int64
}

func (s countedState) Export(ctx context.Context, w io.Writer) (uint64, error) {
	s.exports.Add(1)
	return s.State.Export(ctx, w)
}

func inWard(t *testing.T, test func(*testing.T, *ward)) {
	w := new(ward)
	observe := func(i int, node *testcluster.Config) {
		testcluster.Log(func(cfg *raftlog.Config) {
			cfg.SnapshotBytes, cfg.TrailingBytes = 100<<10, 1
			cfg.State = countedState{cfg.State, &w.exports}
			cfg.WrapLogStore = func(inner raft.LogStore) raft.LogStore {
				w.disks[i].LogStore = inner
				return &w.disks[i]
			}
		})(i, node)
	}
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		w.Cluster = c
		test(t, w)
	}, observe)
}

// users starts users who begin at node i.
func (w *ward) users(t *testing.T, i int, pause time.Duration) *Users {
	web := func() *http.Client { return &http.Client{Transport: w.Transport()} }
	return Start(t, Config{Servers: slices.Concat(w.URLs()[i:], w.URLs()[:i]), Web: web, Pause: pause})
}

// kept returns how many entries the log of node i has.
func (w *ward) kept(t *testing.T, i int) uint64 {
	first, err := w.disks[i].FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	return w.Node(i).Status().LastIndex - first
}

// A fault begins on node i, and returns a function that ends it.
type fault func(w *ward, i int) (heal func())

// losing drops some of the packets from and to the sick node.
func losing(which func(p fabric.Packet, sick raft.ServerAddress) bool) fault {
	return func(w *ward, i int) func() {
		sick := address(i)
		w.Fabric.Lose(func(p fabric.Packet) bool { return (p.From == sick || p.To == sick) && which(p, sick) })
		return func() { w.Fabric.Lose(nil) }
	}
}

func address(i int) raft.ServerAddress { return raft.ServerAddress(fmt.Sprint("n", i%3+1)) }

// misleading lets the names of some nodes lead to others, and breaks their connections, as new pods do. The numbers count from the
// sick node. The connections that open meanwhile outlast the fault.
func misleading(names map[int]int) fault {
	return func(w *ward, i int) func() {
		for name, node := range names {
			w.Fabric.Point(address(i+name), address(i+node))
			w.Fabric.Isolate(address(i + name))
			w.Fabric.Heal(address(i + name))
		}
		return func() {
			for name := range names {
				w.Fabric.Point(address(i+name), address(i+name))
			}
		}
	}
}

// connected reports whether each node gets responses from all members.
func (w *ward) connected() bool {
	for i := range w.URLs() {
		view, err := w.Node(i).Cluster(context.Background())
		if err != nil || slices.ContainsFunc(view.Nodes, func(n raftlog.NodeStatus) bool { return n.Role == raftlog.RoleUnreachable }) {
			return false
		}
	}
	return true
}

const mtu = 1400

var faults = map[string]fault{
	"down": func(w *ward, i int) func() {
		w.Stop(i)
		return func() { w.Open(i) }
	},
	"cut off":           losing(func(fabric.Packet, raft.ServerAddress) bool { return true }),
	"cannot call":       losing(func(p fabric.Packet, sick raft.ServerAddress) bool { return p.Dialer == sick }),
	"cannot be called":  losing(func(p fabric.Packet, sick raft.ServerAddress) bool { return p.Dialer != sick }),
	"large packets":     losing(func(p fabric.Packet, _ raft.ServerAddress) bool { return p.Bytes > mtu }),
	"large packets out": losing(func(p fabric.Packet, sick raft.ServerAddress) bool { return p.Bytes > mtu && p.From == sick }),
	"large packets in":  losing(func(p fabric.Packet, sick raft.ServerAddress) bool { return p.Bytes > mtu && p.To == sick }),
	"stale name":        misleading(map[int]int{0: 1}),
	"slow disk": func(w *ward, i int) func() {
		w.disks[i].slow.Store(true)
		return func() { w.disks[i].slow.Store(false) }
	},
}

func TestSickLeader(t *testing.T)   { testFaults(t, (*ward).Leader) }
func TestSickFollower(t *testing.T) { testFaults(t, (*ward).Follower) }

func testFaults(t *testing.T, choose func(*ward) int) {
	for name, begin := range faults {
		t.Run(name, func(t *testing.T) {
			inWard(t, func(t *testing.T, w *ward) {
				sick, pause := choose(w), 200*time.Millisecond
				if name == "slow disk" {
					pause = 20 * time.Millisecond // more entries for each sync than Raft puts into a message
				}
				users := w.users(t, sick, pause)
				heal := begin(w, sick)
				users.RequireService(75 * time.Second)
				if n := w.exports.Load(); n > 0 {
					t.Errorf("work grows with the state: it was exported %d times", n)
				}
				if kept := w.kept(t, w.Leader()); kept > 400 {
					t.Errorf("work grows with time: the leader keeps %d entries", kept)
				}
				heal()
				w.Settle()
				users.Stop()
				w.RequireSameState()
				if name == "down" && w.exports.Load() == 0 {
					t.Error("the node has needed no snapshot, so the test says nothing about exports")
				}
				await.Until(t, "all nodes reach each other", w.connected)
				await.Until(t, "the node is ready", func() bool { return w.Send(sick, "GET", "/readyz", "").Status == 200 })
			})
		})
	}
}

// While the names of two nodes are wrong, there may be no quorum. The nodes must heal when the names are right again.
func TestSwappedAddresses(t *testing.T) {
	for name, names := range map[string]map[int]int{
		"the followers": {1: 2, 2: 1}, "the leader and a follower": {0: 1, 1: 0}, "all nodes": {0: 1, 1: 2, 2: 0},
	} {
		t.Run(name, func(t *testing.T) {
			inWard(t, func(t *testing.T, w *ward) {
				users := w.users(t, 0, time.Second)
				refreshNames := misleading(names)(w, w.Leader())
				await.Pass(30 * time.Second)
				refreshNames()
				users.RequireService(40 * time.Second)
				if !w.connected() {
					t.Error("a node still calls the wrong one")
				}
				users.Stop()
				w.RequireSameState()
			})
		})
	}
}

// requestsDuring returns how many requests each reader sends while f runs.
func (u *Users) requestsDuring(f func()) map[string]int64 {
	for _, r := range u.readers {
		r.requests.Store(0)
	}
	f()
	sent := map[string]int64{}
	for _, r := range u.readers {
		sent[r.name] = r.requests.Load()
	}
	return sent
}

func TestElectionDisconnectsNobody(t *testing.T) {
	inWard(t, func(t *testing.T, w *ward) {
		sent := w.users(t, w.Follower(), time.Second).requestsDuring(func() {
			faults["cut off"](w, w.Leader())
			await.Pass(30 * time.Second)
		})
		for _, name := range []string{"a tail", "a thread's tail", "a reader of changes", "an EventSource", "a Durable Stream"} {
			if sent[name] > 0 {
				t.Errorf("%s has connected again", name)
			}
		}
	})
}

// Without any leader, readers neither spin nor give up, and a new one gets the stored events.
func TestNoLeader(t *testing.T) {
	for _, name := range []string{"down", "cut off"} {
		t.Run(name, func(t *testing.T) {
			inWard(t, func(t *testing.T, w *ward) {
				const seconds = 120
				users := w.users(t, 0, time.Second)
				first, second := faults["down"](w, 1), faults[name](w, 2)
				for name, sent := range users.requestsDuring(func() { await.Pass(seconds * time.Second) }) {
					if sent > 3*seconds {
						t.Errorf("%s has sent %d requests in %d s", name, sent, seconds)
					}
				}
				for range 30 {
					late := &reader{transport: w.HTTP.Transport}
					if users.request(late, w.URLs()[0]+"/v1/runs/awaited/events?waitMs=1000", pages); late.seen.Load() != 1 {
						t.Error("a stored event cannot be read")
					}
					await.Pass(400 * time.Millisecond)
				}
				first()
				second()
				users.RequireService(40 * time.Second)
			})
		})
	}
}
