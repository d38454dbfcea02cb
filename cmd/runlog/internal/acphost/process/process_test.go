package process

import (
	"slices"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
)

// Only processes that a dead host with the same name has started count as left over.
func TestLeftOver(t *testing.T) {
	t.Parallel()
	mine := markOf("my host")
	me := thisProcess()
	dead := markVariable + "=" + processID{me.machine, me.pid, "0"}.String() + " my host"
	elsewhere := markVariable + "=" + processID{"another", me.pid, "0"}.String() + " my host"
	for environment, want := range map[string]bool{mine: false, dead: true, elsewhere: false, "PATH=/bin": false, markVariable + "=x": false} {
		if got := leftOver([]string{"HOME=/", environment}, "my host"); got != want {
			t.Errorf("%s is left over: %v", environment, got)
		}
	}
	if leftOver([]string{dead}, "another host") {
		t.Error("another host's processes are left over")
	}
	if p, ok := parseProcess(me.String()); !ok || p != me || p.dead() {
		t.Errorf("%v is read as %v", me, p)
	}
}

func TestLeaderFirst(t *testing.T) {
	t.Parallel()
	cluster := client.Cluster{Leader: "n2", Nodes: []client.ClusterNode{{ID: "n1", HTTP: "127.0.0.1:1"}, {ID: "n2", HTTP: "127.0.0.1:2"}}}
	servers := []string{"http://127.0.0.1:1", "http://127.0.0.1:2", "http://127.0.0.1:3"}
	if got := leaderFirst(servers, cluster); !slices.Equal(got, []string{servers[1], servers[0], servers[2]}) {
		t.Errorf("the order is %v", got)
	}
	if !nodesOnLoopback(cluster) || nodesOnLoopback(client.Cluster{Nodes: []client.ClusterNode{{HTTP: "10.0.0.1:1"}}}) {
		t.Error("nodes on loopback are taken for reachable ones, or the other way round")
	}
}

// TestNameStaysHeld: a host that cannot reach the cluster keeps the lock that it must release at its end.
func TestNameStaysHeld(t *testing.T) {
	t.Parallel()
	cl, err := client.New(client.Config{Servers: []string{"http://127.0.0.1:1"}, RetryFor: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	held := new(client.Lock)
	l := &nameLock{cl: cl, lock: "host:a", held: held}
	if err := l.acquireOrReclaim(t.Context()); err == nil {
		t.Error("there is no cluster, and the lock was taken")
	}
	if l.held != held {
		t.Error("the lock is lost")
	}
}
