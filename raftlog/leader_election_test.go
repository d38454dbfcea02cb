package raftlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/transport"
)

// slowVotes is a disk on which a write of the term takes some time. It fails the test if Raft stores a lower term. It
// does not pass such a write on, because the store would stop the process. So the test also sees what follows.
type slowVotes struct {
	raft.StableStore
	t     *testing.T
	write func(term uint64) // takes the time of a write

	mu   sync.Mutex
	term uint64
}

func (v *slowVotes) SetUint64(key []byte, term uint64) error {
	if string(key) != "CurrentTerm" {
		return v.StableStore.SetUint64(key, term)
	}
	v.write(term)
	v.mu.Lock()
	defer v.mu.Unlock()
	if term < v.term {
		v.t.Errorf("the term goes down from %d to %d", v.term, term)
		return nil
	}
	v.term = term
	return v.StableStore.SetUint64(key, term)
}

// message is a kind of Raft's messages.
type message int

const (
	heartbeatMessage message = iota
	entriesMessage
	voteMessage
	nominationMessage
)

// filter decides about Raft's messages before they are sent. Its rule can wait. false: the message is lost.
type filter struct {
	rule atomic.Pointer[func(from, to raft.ServerID, m message) bool] // nil: all messages pass
}

func (f *filter) set(rule func(from, to raft.ServerID, m message) bool) { f.rule.Store(&rule) }

// adjust puts the filter between a node and its network.
func (f *filter) adjust(id string, c *Config) {
	c.Network = filteredNetwork{c.Network, &filteredTransport{c.Network.Raft().(transport.Full), f, raft.ServerID(id)}}
}

type filteredNetwork struct {
	Network
	transport raft.Transport
}

func (n filteredNetwork) Raft() raft.Transport { return n.transport }

type filteredTransport struct {
	transport.Full
	filter *filter
	self   raft.ServerID
}

func (t *filteredTransport) send(to raft.ServerID, m message, send func() error) error {
	if rule := t.filter.rule.Load(); rule != nil && !(*rule)(t.self, to, m) {
		return errors.New("the message is lost")
	}
	return send()
}

func (t *filteredTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) error {
	m := entriesMessage
	if a.PrevLogEntry == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0 {
		m = heartbeatMessage
	}
	return t.send(id, m, func() error { return t.Full.AppendEntries(id, to, a, r) })
}

func (t *filteredTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t *filteredTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, a *raft.RequestVoteRequest, r *raft.RequestVoteResponse) error {
	return t.send(id, voteMessage, func() error { return t.Full.RequestVote(id, to, a, r) })
}

func (t *filteredTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, a *raft.RequestPreVoteRequest, r *raft.RequestPreVoteResponse) error {
	return t.send(id, voteMessage, func() error { return t.Full.RequestPreVote(id, to, a, r) })
}

func (t *filteredTransport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, a *raft.TimeoutNowRequest, r *raft.TimeoutNowResponse) error {
	return t.send(id, nominationMessage, func() error { return t.Full.TimeoutNow(id, to, a, r) })
}

// server returns the node as a member of Raft's configuration.
func (n *testNode) server() raft.Server {
	return raft.Server{ID: raft.ServerID(n.id), Address: raft.ServerAddress(n.id)}
}

// write appends an event through a node, and waits at most ten seconds.
func (n *testNode) write(raw string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_, err := n.Propose(ctx, appendOf("r", raw))
	return err
}

// transferLeadership makes node to the leader.
func (c *cluster) transferLeadership(t *testing.T, to int) {
	t.Helper()
	if from := c.leader(); from != to {
		if err := c.nodes[from].leaderTransfer.transferTo(t.Context(), []raft.Server{c.nodes[to].server()}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
	if l := c.leader(); l != to {
		t.Fatalf("%s leads, not %s", c.nodes[l].id, c.nodes[to].id)
	}
}

// A node stores the term of a new leader for which it votes. Meanwhile it gets a heartbeat of the old leader. It must not
// help the old leader to commit. The new leader would not have that entry.
func TestHeartbeatDuringVote(t *testing.T) {
	t.Parallel()
	for name, loseOldLeader := range map[string]func(*cluster){
		"then the old leader is lost": func(c *cluster) { c.kill(0) },
		"then the power fails": func(c *cluster) {
			for _, n := range c.nodes {
				c.fabric.Isolate(n.server().Address)
			}
			for i := range c.nodes {
				c.stop(i)
			}
			for i := 1; i < len(c.nodes); i++ {
				c.fabric.Heal(c.nodes[i].server().Address)
				c.start(i)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { heartbeatDuringVote(t, loseOldLeader) })
	}
}

// In this test n1 is the old leader, n2 the new one, and n3 votes.
func heartbeatDuringVote(t *testing.T, loseOldLeader func(*cluster)) {
	var messages filter
	var writeOfVoter atomic.Pointer[func(term uint64)]
	inBubble(t, func(id string, c *Config) {
		messages.adjust(id, c)
		c.WrapVotes = func(inner raft.StableStore) raft.StableStore {
			return &slowVotes{StableStore: inner, t: t, write: func(term uint64) {
				if write := writeOfVoter.Load(); write != nil && id == "n3" {
					(*write)(term)
				}
			}}
		}
	}, func(t *testing.T, c *cluster) {
		old, next := c.nodes[0], c.nodes[1]
		time.Sleep(5 * time.Second) // a new cluster writes some entries of its own
		c.transferLeadership(t, 1)

		// n3 misses the term of n1. A heartbeat of that term is on its way until n3 stores the term of n2.
		voting := make(chan struct{})
		var nominated, elected atomic.Bool
		messages.set(func(from, to raft.ServerID, m message) bool {
			switch {
			case from == "n1" && to == "n3" && m == heartbeatMessage:
				<-voting
				return true
			case from == "n1" && to == "n3":
				return elected.Load()
			case from == "n2" && to == "n3":
				return m == voteMessage && !elected.Load()
			}
			return from != "n3" && (m == nominationMessage || !nominated.Load())
		})
		c.transferLeadership(t, 0)
		time.Sleep(100 * time.Millisecond)
		oldTerm, begin := old.raft.CurrentTerm(), sync.OnceFunc(func() { close(voting) })
		defer begin()
		write := func(term uint64) {
			if begin(); term > oldTerm {
				time.Sleep(10 * time.Millisecond)
			} else {
				time.Sleep(50 * time.Millisecond)
			}
		}
		writeOfVoter.Store(&write)
		nominated.Store(true)
		old.leaderTransfer.nominate(t.Context(), next.server())
		time.Sleep(100 * time.Millisecond)
		if !next.leaderTransfer.leads() || !old.leaderTransfer.leads() {
			t.Fatalf("n2 was to be elected unnoticed: n1 is %s, n2 is %s", old.raft.State(), next.raft.State())
		}
		elected.Store(true)

		acknowledged := old.write(`"through the old leader"`) == nil
		loseOldLeader(c)
		messages.rule.Store(nil)
		if err := c.nodes[c.leader()].write(`"later"`); err != nil {
			t.Fatal(err)
		}
		c.settle()
		if got := next.fake.raws("r"); acknowledged && !slices.Contains(got, `"through the old leader"`) {
			t.Errorf("an acknowledged append is lost: %s", got)
		}
	})
}

// Followers that need two seconds for each write still respond to heartbeats. So there is no election.
func TestSlowDisksCauseNoElection(t *testing.T) {
	t.Parallel()
	var slow atomic.Bool
	inBubble(t, func(_ string, c *Config) {
		c.WrapLogStore = func(inner raft.LogStore) raft.LogStore { return busyLog{inner, &slow} }
	}, func(t *testing.T, c *cluster) {
		time.Sleep(5 * time.Second)
		leader := c.nodes[c.leader()]
		term := leader.raft.CurrentTerm()
		slow.Store(true)
		for i := range 10 {
			if err := leader.write(fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range c.nodes {
			if now := n.raft.CurrentTerm(); now != term {
				t.Errorf("%s went from term %d to %d", n.id, term, now)
			}
		}
	})
}

// busyLog needs two seconds for each write while slow is set.
type busyLog struct {
	raft.LogStore
	slow *atomic.Bool
}

func (l busyLog) StoreLogs(logs []*raft.Log) error {
	if l.slow.Load() {
		time.Sleep(2 * time.Second)
	}
	return l.LogStore.StoreLogs(logs)
}

// Two transfers time out because the followers are slow, and then the node loses leadership. When it leads again, it
// accepts writes.
func TestLeaderWritesAfterFailedTransfers(t *testing.T) {
	t.Parallel()
	var messages filter
	inBubble(t, messages.adjust, func(t *testing.T, c *cluster) {
		time.Sleep(5 * time.Second)
		l := c.leader()
		leader, slow := c.nodes[l], make(chan struct{})
		messages.set(func(from, _ raft.ServerID, m message) bool {
			if from == leader.server().ID && m == entriesMessage {
				<-slow
				return false
			}
			return true
		})
		var writing sync.WaitGroup
		writing.Go(func() { _ = leader.write(`"stuck"`) })
		time.Sleep(50 * time.Millisecond)
		for range 2 {
			if err := leader.TransferLeadership(t.Context()); !errors.Is(err, ErrUnavailable) {
				t.Errorf("a transfer to followers that lack an entry: %v", err)
			}
			time.Sleep(20 * time.Millisecond)
		}
		c.fabric.Isolate(leader.server().Address)
		time.Sleep(5 * time.Second)
		messages.rule.Store(nil)
		close(slow)
		c.fabric.Heal(leader.server().Address)
		writing.Wait()
		time.Sleep(15 * time.Second)
		c.transferLeadership(t, l)
		if err := leader.write(`"again"`); err != nil {
			t.Error(err)
		}
	})
}

// A transfer chooses the voter that is up, whichever it is.
func TestTransferWithAVoterDown(t *testing.T) {
	t.Parallel()
	for down := 1; down <= 2; down++ {
		inBubble(t, nil, func(t *testing.T, c *cluster) {
			time.Sleep(5 * time.Second)
			l := c.leader()
			c.kill((l + down) % 3)
			if err := c.nodes[l].TransferLeadership(t.Context()); err != nil || c.leader() != (l+3-down)%3 {
				t.Errorf("%s leads after %s: %v", c.nodes[c.leader()].id, c.nodes[l].id, err)
			}
		})
	}
}
