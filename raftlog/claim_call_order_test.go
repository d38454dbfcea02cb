package raftlog

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/rpc"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog/peer"
)

// lateLink delivers the calls of claims to one node, late or more than once.
type lateLink struct {
	to *connection
	// delays returns the delay of each copy of a call. The caller gets the reply to the first one.
	delays func() []time.Duration
	copies *sync.WaitGroup
}

func deliver[Args, Reply any](l *lateLink, method func(*Args, *Reply) error, args *Args, reply *Reply) error {
	delays := l.delays()
	for _, delay := range delays[1:] {
		copied := *args
		l.copies.Go(func() {
			time.Sleep(delay) // virtual time
			_ = method(&copied, new(Reply))
		})
	}
	time.Sleep(delays[0]) // virtual time
	return method(args, reply)
}

func (l *lateLink) Pick(args *PickArgs, reply *Picked) error {
	return deliver(l, l.to.Pick, args, reply)
}

func (l *lateLink) Withdraw(key *event.IdempotencyKey, reply *WithdrawReply) error {
	return deliver(l, l.to.Withdraw, key, reply)
}

// claimsOverLateLinks returns the claims of each node, and a function that waits for the last call.
func (l *leasing) claimsOverLateLinks(delays func() []time.Duration) (claims []Claims, closeLinks func()) {
	var serving sync.WaitGroup
	dial := func(_ context.Context, addr raft.ServerAddress) (net.Conn, error) {
		near, far := net.Pipe()
		server := rpc.NewServer()
		for _, n := range l.nodes {
			if n.id == string(addr) {
				_ = server.RegisterName("Node", &lateLink{&connection{&service{n.Node}, l.t.Context()}, delays, &serving})
			}
		}
		serving.Go(func() { server.ServeConn(far) })
		return near, nil
	}
	links := peer.NewClient(dial, func(peer.Call) error { return nil })
	for _, n := range l.nodes {
		client := &lessorClient{leadership: n.leadership, lessor: n.lessor, requests: links, leaderWait: n.cfg.HoldFor}
		claims = append(claims, Claims{client, n.assigner})
	}
	return claims, func() {
		links.Close(ErrClosed)
		serving.Wait()
	}
}

// dice draws numbers for several goroutines.
type dice struct {
	mu     sync.Mutex
	source *rand.Rand
}

func (d *dice) below(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.source.IntN(n)
}

func (d *dice) upTo(most time.Duration) time.Duration { return time.Duration(d.below(int(most))) }

// delays lets one call in four come late, and one in four twice.
func (d *dice) delays() []time.Duration {
	switch d.below(4) {
	case 0:
		return []time.Duration{d.upTo(8 * time.Second)}
	case 1:
		return []time.Duration{0, d.upTo(8 * time.Second)}
	}
	return []time.Duration{0}
}

// hostLeaseMs is longer than the test, so a run that waits for a lease never arrives.
const hostLeaseMs = 3_600_000

// hostUntil claims runs as the hosts of earlier releases do: only an error keeps the key. It abandons some requests, and
// sends each to any node. It ends each run at once, so that a late call no longer finds the runs of its key.
func (l *leasing) hostUntil(ctx context.Context, holder event.HolderID, claims []Claims, d *dice) {
	for responses := 0; ctx.Err() == nil; {
		c := command.Claim{
			Holder: holder, Reach: []event.Reach{{}}, Max: 2, LeaseMs: hostLeaseMs, Key: command.HashKey(string(holder), fmt.Sprint(responses)),
		}
		request, abandon := context.WithTimeout(ctx, d.upTo(10*time.Second))
		picked, err := claims[d.below(len(claims))].Take(request, c, 5*time.Second)
		abandon()
		result := command.Result{Claim: picked.Acquired}
		if err == nil && len(picked.Picks) > 0 {
			result, err = l.nodes[0].Propose(ctx, &command.ClaimRuns{Holder: holder, LeaseMs: c.LeaseMs, Key: c.Key, Picks: picked.Picks})
		}
		if err != nil {
			continue
		}
		responses++
		for _, run := range result.Claimed() {
			end := event.Batch{Run: run.RunID, Epoch: &run.Epoch, Expect: &run.Tail, Events: []event.Event{parsed(l.t, `{"type":"RUN_FINISHED"}`)}}
			if r, err := l.nodes[0].Propose(l.t.Context(), &command.Append{Batch: end}); err != nil || r.Refusal != nil {
				l.t.Errorf("end %s: %v, %v", run.RunID, r.Refusal, err)
			}
		}
	}
}

func TestRunOfALivingHostReachesIt(t *testing.T) {
	tier.Long(t)
	for _, seed := range tier.Seeds(3, 100) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withAssignments(t, func(t *testing.T, l *leasing) {
				d := &dice{source: rand.New(rand.NewPCG(seed, 0))}
				claims, closeLinks := l.claimsOverLateLinks(d.delays)
				defer closeLinks()
				var hosts sync.WaitGroup
				defer hosts.Wait()
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				for _, holder := range []event.HolderID{"a", "b", "c"} {
					hosts.Go(func() { l.hostUntil(ctx, holder, claims, d) })
				}
				const runs = 40
				for i := range runs {
					await.Pass(d.upTo(2 * time.Second))
					if d.below(5) == 0 {
						if err := l.lead().TransferLeadership(ctx); err != nil {
							t.Fatal(err)
						}
					}
					l.must(l.asking(event.RunID(fmt.Sprint("r", i)), event.ThreadID(fmt.Sprint("t", i))))
				}
				for i := range runs {
					id := event.RunID(fmt.Sprint("r", i))
					await.Within(t, time.Minute, "a host ends "+string(id), func() bool { return l.run(id).Ended })
					if r := l.run(id); r.Status != event.StatusCompleted || r.Epoch != 1 {
						t.Errorf("%s is %s at epoch %d", id, r.Status, r.Epoch)
					}
				}
			})
		})
	}
}

func TestCallOfAnEarlierVersionGetsOnlyPicks(t *testing.T) {
	withAssignments(t, func(t *testing.T, l *leasing) {
		leader := &connection{&service{l.lead().Node}, t.Context()}
		c := command.Claim{Holder: "h", Reach: []event.Reach{{}}, Max: 1, LeaseMs: hostLeaseMs, Key: command.HashKey("claim", "h"), Checked: l.lead().state.Applied()}
		pending := make(chan claimResult, 1)
		go func() {
			var got claimResult
			got.err = leader.Pick(&PickArgs{Claim: c, Wait: time.Minute}, &got.Picked)
			pending <- got
		}()
		await.Pass(time.Second)
		l.must(l.asking("a", "t"))
		if got := l.gets(pending); len(got.Picks) != 1 {
			t.Errorf("the call gets %+v", got)
		}
		// An earlier leader reads only the field in the claim.
		if sent := l.lead().lessorClient.pickArgs(c, time.Minute); sent.Claim.Checked != 0 || sent.Checked != c.Checked {
			t.Errorf("a follower sends %+v", sent)
		}
	})
}
