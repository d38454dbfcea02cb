package raftlog

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/fabric"
	"github.com/runlog/runlog/internal/test/tier"
)

// observation is a write or a read that has succeeded, with the last log entry that it has seen.
type observation struct {
	what         string
	began, ended int // positions among all calls and returns
	index        uint64
}

// observer records the history of a cluster's users.
type observer struct {
	mu   sync.Mutex
	now  int
	seen []observation
}

func (o *observer) record(what string, operation func(context.Context) (uint64, error)) {
	o.mu.Lock()
	o.now++
	began := o.now
	o.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	index, err := operation(ctx)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.now++; err == nil {
		o.seen = append(o.seen, observation{what, began, o.now, index})
	}
}

// use lets each node write and read at the same time, in three waves.
func (o *observer) use(nodes []*Node) {
	for range 3 {
		var users sync.WaitGroup
		for _, n := range nodes {
			write := func(ctx context.Context) (uint64, error) {
				result, err := n.Propose(ctx, appendOf("r", `{}`))
				return result.Index, err
			}
			read := func(ctx context.Context) (uint64, error) {
				err := n.ReadIndex(ctx)
				return n.state.Applied(), err
			}
			users.Go(func() { o.record("write at "+n.cfg.NodeID, write) })
			users.Go(func() { o.record("read at "+n.cfg.NodeID, read) })
		}
		users.Wait()
	}
}

// check uses that the log only grows: the history is linearizable if no operation sees less than one that ended before it began.
func (o *observer) check(t *testing.T) {
	if len(o.seen) < 100 {
		t.Errorf("only %d operations have succeeded", len(o.seen))
	}
	for i, later := range o.seen {
		for _, earlier := range o.seen[:i] {
			if earlier.ended < later.began && earlier.index > later.index {
				t.Fatalf("a stale read: %+v came after %+v", later, earlier)
			}
		}
	}
}

func TestReadsAreLinearizable(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	for _, seed := range tier.Seeds(1, 100) {
		for _, voters := range []int{3, 5} {
			t.Run(fmt.Sprintf("seed=%d,voters=%d", seed, voters), func(t *testing.T) {
				withMachines(t, func(t *testing.T, m *machines) { m.disturbReads(rand.New(rand.NewPCG(seed, 4)), voters).check(t) })
			})
		}
	}
}

// disturbReads uses five nodes, while their leader and their votes change.
func (m *machines) disturbReads(rnd *rand.Rand, voters int) *observer {
	ctx, users, nodes := m.t.Context(), new(observer), []*Node{m.single("n1")}
	for i := 2; i <= 5; i++ {
		id := fmt.Sprint("n", i)
		nodes = append(nodes, m.start(id))
		m.must(nodes[0].AddNode(ctx, NodeSpec{ID: id, Raft: id, Voter: i <= voters}))
	}
	await.Until(m.t, "the nodes have their votes", func() bool { return len(nodes[0].quorumCheck.voters()) == voters })
	for step := range 12 {
		await.Pass(time.Second)
		rnd.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		leads := func(n *Node) bool { return n.leadership.leaderTerm.Load() != nil }
		leader := nodes[await.Value(m.t, "a node leads", func() int { return slices.IndexFunc(nodes, leads) }, func(i int) bool { return i >= 0 })]
		var operator sync.WaitGroup
		// The cluster may reject each of these changes.
		switch id, votes := nodes[0].cfg.NodeID, rnd.IntN(3) > 0; {
		case step%3 == 1:
			operator.Go(func() { _ = leader.TransferLeadership(ctx) })
		case step%3 == 2 && rnd.IntN(4) == 0:
			operator.Go(func() { _ = leader.RemoveNode(ctx, id) })
		case step%3 == 2:
			operator.Go(func() { _ = leader.AddNode(ctx, NodeSpec{ID: id, Raft: id, Voter: votes}) })
		}
		users.use(nodes[:rnd.IntN(len(nodes))])
		m.depose(leader, nodes)
		users.use(nodes)
		m.fabric.Lose(nil)
		users.use(nodes)
		operator.Wait()
	}
	return users
}

// depose lets the smallest majority elect a new leader at once. The old leader and all other nodes notice nothing, as if
// they were paused.
func (m *machines) depose(leader *Node, nodes []*Node) {
	voters := leader.quorumCheck.voters()
	rebels := slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool {
		return n == leader || !slices.ContainsFunc(voters, func(s raft.Server) bool { return s.ID == n.id })
	})
	if len(rebels) <= len(voters)/2 || len(rebels) < 2 {
		return
	}
	rebels = rebels[:len(voters)/2+1]
	rebel := func(addr raft.ServerAddress) bool {
		return slices.ContainsFunc(rebels, func(n *Node) bool { return n.membership.address == addr })
	}
	m.fabric.Lose(func(p fabric.Packet) bool { return rebel(p.From) != rebel(p.To) })
	rebels[1].leaderTransfer.nominate(m.t.Context(), raft.Server{ID: rebels[0].id, Address: rebels[0].membership.address})
}

// While the leader can call nobody, only a follower that completes its majority gets a response.
func TestFollowerIsAWitness(t *testing.T) {
	t.Parallel()
	inBubble(t, nil, func(t *testing.T, c *cluster) {
		await.Pass(5 * time.Second) // the roster is complete
		leader, follower := c.address(c.leader()), c.nodes[c.follower()]
		ask := func(args any) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			return follower.requests.Ask(ctx, leader, "ReadIndex", args, new(ReadIndexReply))
		}
		c.fabric.Lose(func(p fabric.Packet) bool { return p.Dialer == leader })
		defer c.fabric.Lose(nil)
		dir, term := follower.identity.DirID, follower.raft.CurrentTerm()
		if _, err := follower.reads.index(t.Context()); err != nil {
			t.Errorf("a voter: %v", err)
		}
		for name, args := range map[string]any{
			"an older version": &Empty{},
			"a later term":     &ReadIndexArgs{NodeID: follower.id, DirID: dir, Term: term + 1},
			"a replaced node":  &ReadIndexArgs{NodeID: follower.id, DirID: "old", Term: term},
		} {
			if ask(args) == nil {
				t.Errorf("%s counts as a witness", name)
			}
		}
	})
}

func TestRoundsOverlapAndAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Uint64
		respond := make(chan struct{})
		rs := sharedRounds{maxRunning: 2, doRound: func() (uint64, error) {
			number := begun.Add(1)
			<-respond
			return number, nil
		}}
		got := make([]uint64, 5)
		var callers sync.WaitGroup
		for i := range got {
			callers.Go(func() { got[i], _ = rs.await(t.Context()) })
			synctest.Wait()
		}
		close(respond)
		callers.Wait()
		rs.close()
		if !slices.Equal(got, []uint64{1, 2, 3, 3, 3}) {
			t.Errorf("the callers got the rounds %v", got)
		}
	})
}
