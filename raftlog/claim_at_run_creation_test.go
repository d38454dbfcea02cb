package raftlog

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

type claimResult struct {
	Picked
	err error
}

// runs returns the runs that the leader has acquired.
func (a claimResult) runs() (ids []event.RunID) {
	for _, r := range (command.Result{Claim: a.Acquired}).Claimed() {
		ids = append(ids, r.RunID)
	}
	return ids
}

// withAssignments runs f when all nodes are at the level of assignments.
func withAssignments(t *testing.T, f func(t *testing.T, l *leasing)) {
	t.Parallel()
	withLeases(t, func(t *testing.T, l *leasing) {
		l.must(command.RaiseLevel{Level: event.LevelCurrent})
		for _, n := range l.nodes {
			if err := n.ReadIndex(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		f(t, l)
	})
}

// claim begins a claim for threads with a prefix, and returns when it waits. The holder's name is also its key.
func (l *leasing) claim(ctx context.Context, via int, holder, prefix string, most int) <-chan claimResult {
	c := command.Claim{
		Holder: event.HolderID(holder), Reach: []event.Reach{{Threads: prefix}}, Max: most, LeaseMs: 60_000, TakeoverMs: 7000,
		Key: command.HashKey("claim", holder),
	}
	pending, claims := make(chan claimResult, 1), l.nodes[via].Claims()
	go func() {
		picked, err := claims.Take(ctx, c, 10*time.Second)
		pending <- claimResult{picked, err}
	}()
	time.Sleep(50 * time.Millisecond) // virtual time
	return pending
}

func (l *leasing) asking(id event.RunID, thread event.ThreadID) command.CreateRun {
	return command.CreateRun{Run: id, Thread: thread, Started: new(parsed(l.t, `{"type":"RUN_STARTED"}`)), Grammar: event.GrammarStrict}
}

// together writes commands in one entry, and does not wait for it.
func (l *leasing) together(commands ...command.CreateRun) {
	var encoded [][]byte
	for _, c := range commands {
		encoded = append(encoded, command.Encode(nil, c))
	}
	if _, err := l.lead().committer.queue.add(nil, false, encoded...); err != nil {
		l.t.Fatal(err)
	}
}

func (l *leasing) gets(pending <-chan claimResult, want ...event.RunID) claimResult {
	l.t.Helper()
	got := <-pending
	if got.err != nil || !slices.Equal(got.runs(), want) {
		l.t.Fatalf("the claim gets %v, the picks %v and the error %v, want %v", got.runs(), got.Picks, got.err, want)
	}
	return got
}

func TestWaitingClaimGetsARunInTheEntryThatCreatesIt(t *testing.T) {
	withAssignments(t, func(t *testing.T, l *leasing) {
		for name, via := range map[string]int{"leader": l.leader(), "follower": l.follower()} {
			id, pending := event.RunID(name), l.claim(t.Context(), via, name, "", 5)
			created := l.must(l.asking(id, "t"))
			got := l.gets(pending, id)
			if r := l.run(id); got.Index != created.Index || r.Epoch != 1 || string(r.Lease.Holder) != name || *r.TakeoverMs != 7000 {
				t.Errorf("%s: entry %d creates the run, and entry %d makes it %+v", name, created.Index, got.Index, r)
			}
			if got.Waited <= 0 {
				t.Errorf("%s: the claim has waited for %v", name, got.Waited)
			}
		}
	})
}

func TestAssignmentsGoInTurn(t *testing.T) {
	withAssignments(t, func(t *testing.T, l *leasing) {
		other := l.claim(t.Context(), l.leader(), "other", "u", 5)
		first, second := l.claim(t.Context(), l.follower(), "first", "t", 1), l.claim(t.Context(), l.leader(), "second", "t", 2)
		l.together(l.asking("a", "t1"), l.asking("b", "t2"), l.asking("c", "t3"), l.asking("d", "t4"))
		l.gets(first, "a")
		l.gets(second, "b", "c")
		l.gets(other)
		if r := l.run("d"); r.Epoch != 0 {
			t.Errorf("the last run is %+v", r)
		}
	})
}

func TestAssignmentWithoutARunKeepsTheClaimWaiting(t *testing.T) {
	tier.Long(t)
	withAssignments(t, func(t *testing.T, l *leasing) {
		l.must(l.asking("older", "foreign"))
		l.create("busy", 60_000, 0)
		first, second := l.claim(t.Context(), l.follower(), "first", "b", 5), l.claim(t.Context(), l.leader(), "second", "b", 5)
		queued := l.asking("queued", "busy")
		queued.Enqueue = true
		l.together(l.asking("older", "b1"), l.asking("twice", "foreign"), l.asking("twice", "b2"), queued)
		l.must(command.CancelRun{Run: "queued"})
		l.must(l.asking("next", "b3"))
		l.gets(first, "next")
		l.gets(second)
	})
}

func TestRetryDuringAnAssignmentGetsItsRun(t *testing.T) {
	withAssignments(t, func(t *testing.T, l *leasing) {
		lost, giveUp := context.WithCancel(t.Context())
		first := l.claim(lost, l.follower(), "h", "", 5)
		stuck := make(chan struct{})
		l.stuck.Store(&stuck)
		l.together(l.asking("a", "t"))
		time.Sleep(10 * time.Millisecond)
		giveUp()
		if got := <-first; !errors.Is(got.err, ErrOutcomeUnknown) {
			t.Errorf("the first attempt gets %+v", got)
		}
		again := l.claim(t.Context(), l.leader(), "h", "", 5)
		l.stuck.Store(nil)
		close(stuck)
		if got := <-again; got.err != nil || len(got.Picks) != 1 || got.Picks[0].Run != "a" {
			t.Errorf("the repetition gets %+v", got)
		}
	})
}

func TestClaimThatHasEndedGetsNoAssignment(t *testing.T) {
	withAssignments(t, func(t *testing.T, l *leasing) {
		ctx, giveUp := context.WithCancel(t.Context())
		left := l.claim(ctx, l.follower(), "left", "", 5)
		giveUp()
		if got := <-left; !errors.Is(got.err, ErrUnavailable) || errors.Is(got.err, ErrOutcomeUnknown) {
			t.Errorf("the claim ends with %v", got.err)
		}
		follower := l.follower()
		dead := l.claim(t.Context(), follower, "dead", "", 5)
		l.kill(follower)
		<-dead
		synctest.Wait()
		l.must(l.asking("a", "t"))
		if r := l.run("a"); r.Epoch != 0 {
			t.Errorf("the run has the lease %+v", r.Lease)
		}
	})
}

func TestClaimGetsOnlyPicksAfterAChangeOfKeys(t *testing.T) {
	withAssignments(t, func(t *testing.T, l *leasing) {
		pending := l.claim(t.Context(), l.follower(), "h", "", 5)
		l.must(&command.CreateKey{ID: "k", Public: command.PublicKey{1}})
		l.must(l.asking("a", "t"))
		if got := l.gets(pending); len(got.Picks) != 1 {
			t.Errorf("the claim gets %+v", got)
		}
	})
}
