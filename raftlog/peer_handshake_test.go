package raftlog

import (
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/await"
)

// TestRaftAcceptsNoFounderOfAnotherCluster: the votes and entries of such a node would mix two logs.
func TestRaftAcceptsNoFounderOfAnotherCluster(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		clusterID string
		listed    int
		expected  bool
		caller    Greeting
		accepted  bool
	}{
		"two empty nodes":                     {"", 3, false, Greeting{NodeID: "member", Newcomer: true}, true},
		"two empty nodes beside a cluster":    {"", 3, true, Greeting{NodeID: "member", Newcomer: true}, false},
		"the leader of the awaited cluster":   {"", 3, true, Greeting{NodeID: "member", ClusterID: "c"}, true},
		"a leader and a new single node":      {"", 1, false, Greeting{NodeID: "other", ClusterID: "c"}, false},
		"a grown node that replays its log":   {"", 1, false, Greeting{NodeID: "member", ClusterID: "c"}, true},
		"an empty member":                     {"c", 3, false, Greeting{NodeID: "member", Newcomer: true}, false},
		"a member that has not applied yet":   {"c", 3, false, Greeting{NodeID: "member"}, true},
		"the first leader of another cluster": {"c", 3, false, Greeting{NodeID: "other"}, false},
		"a leader that has joined meanwhile":  {"c", 3, false, Greeting{NodeID: "other", ClusterID: "c"}, true},
	} {
		state := openFake(&fakeDisk{})
		state.img.ClusterID = c.clusterID
		h := handshake{&peerIdentity{nodeID: "a", state: state, members: func() (raft.Configuration, bool) {
			return raft.Configuration{Servers: []raft.Server{{ID: "member"}}}, true
		}}, &bootstrapGuard{list: make([]Member, c.listed)}}
		h.bootstrapGuard.expected.Store(c.expected)
		here, there := net.Pipe()
		var caller sync.WaitGroup
		caller.Go(func() {
			_ = writeGreeting(there, &c.caller) // Accept reports a failure
			_ = readGreeting(there, new(Greeting))
		})
		if err := h.Accept(here); (err == nil) != c.accepted {
			t.Errorf("%s: %v", name, err)
		}
		here.Close()
		caller.Wait()
	}
}

// TestOtherNodeAtAMembersAddress: its vote must not count as that of the member.
func TestOtherNodeAtAMembersAddress(t *testing.T) {
	t.Parallel()
	open := func(id, addr string, list ...Member) *Node {
		n, err := Open(Config{NodeID: id, Dir: t.TempDir(), RaftAddr: addr, State: openFake(&fakeDisk{}), Bootstrap: list, Fatal: func(err error) { t.Error(err) }})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() })
		return n
	}
	a, b := freeAddr(t), freeAddr(t)
	n1 := open("n1", a, Member{ID: "n1", Raft: a}, Member{ID: "n2", Raft: b})
	open("n9", b)
	err := await.Value(t, "the other node answers", func() error {
		return n1.network.Raft().RequestVote("n2", raft.ServerAddress(b), &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
	}, func(err error) bool { return err == nil || strings.Contains(err.Error(), "is n9, not n2") })
	if err == nil {
		t.Error("Raft has reached the other node")
	}
}
