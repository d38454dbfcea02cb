package lease

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

// stage is a Lessor, and a state machine that agrees with all its picks and verdicts.
type stage struct {
	*Lessor
	runs   map[event.RunID]command.LeaseView
	claims int
	lost   []event.RunID

	diverged []event.RunID
}

func newStage() *stage { return &stage{Lessor: New(), runs: map[event.RunID]command.LeaseView{}} }

func (s *stage) change(id event.RunID, change func(*command.LeaseView)) {
	s.runs[id] = with(s.runs[id], change)
	s.Changed(views(s.runs[id]))
}

// offer creates a run with a window of one second, in a thread of the same name.
func (s *stage) offer(id event.RunID, d *command.Dispatch) { s.offerIn(event.ThreadID(id), id, d) }

func (s *stage) offerIn(thread event.ThreadID, id event.RunID, d *command.Dispatch) {
	s.change(id, func(v *command.LeaseView) {
		*v = command.LeaseView{Run: id, Tail: 1, TakeoverMs: new(int64(1000)), Offer: command.Offer{Thread: thread, Order: uint64(len(s.runs) + 1), Dispatch: d}}
	})
}

func (s *stage) enter(holder event.HolderID, prefix string, most int) *Waiter {
	s.claims++
	return s.Claims().Enter(command.Claim{
		Holder: holder, Reach: []event.Reach{{Threads: prefix}}, Max: most, LeaseMs: 3000, Key: command.HashKey("claim", fmt.Sprint(s.claims)),
	})
}

// take ends a claim, and applies its picks.
func (s *stage) take(w *Waiter) (got []event.RunID) {
	for _, p := range s.Claims().Leave(w) {
		got = append(got, p.Run)
		s.change(p.Run, func(v *command.LeaseView) {
			if d := v.Offer.Dispatch.OrZero(); v.State == event.LeaseStateLapsed {
				d.TakenOver, d.Suspicion = true, d.AfterDeath(p.Company).AfterTakeover(p.Company, command.DefaultMaxTakeovers, 0)
				v.Offer.Dispatch = &d
			}
			v.Epoch, v.State, v.Holder, v.LeaseMs, v.Offer.Key = v.Epoch+1, event.LeaseStateHeld, w.claim.Holder, w.claim.LeaseMs, w.claim.Key
		})
	}
	return got
}

func (s *stage) end(id event.RunID) { s.change(id, func(v *command.LeaseView) { v.Ended = true }) }

// pass lets time pass in steps of 100 ms.
func (s *stage) pass(d time.Duration) {
	for range d / (100 * time.Millisecond) {
		s.Advance(100*time.Millisecond, true)
		for _, verdict := range s.Due(1 << 20) {
			switch c := verdict.(type) {
			case command.ExpireLease:
				s.change(c.Run, expired)
			case command.ExpireRun:
				s.lost = append(s.lost, c.Run)
				s.end(c.Run)
			case command.FailGivenBack:
				s.diverged = append(s.diverged, c.Run)
				s.end(c.Run)
			}
			s.Settled(verdict, time.Second)
		}
	}
}

func want(t *testing.T, what string, got []event.RunID, runs ...event.RunID) {
	t.Helper()
	if !slices.Equal(got, runs) {
		t.Fatalf("%s: %v, want %v", what, got, runs)
	}
}

func TestWaitingClaimsTakeTurns(t *testing.T) {
	t.Parallel()
	s := newStage()
	a, b, other := s.enter("a", "", 10), s.enter("b", "", 10), s.enter("c", "x", 10)
	var burst []command.LeaseView
	for i := range 5 {
		id := event.RunID(fmt.Sprint("r", i))
		s.runs[id] = command.LeaseView{Run: id, Offer: command.Offer{Thread: "t", Order: uint64(i + 1)}}
		burst = append(burst, s.runs[id])
	}
	s.Changed(burst)
	want(t, "the first claim", s.take(a), "r0", "r2", "r4")
	want(t, "the second claim", s.take(b), "r1", "r3")
	want(t, "a claim for other threads", s.take(other))
}

func TestAnExpiredRunPrefersAnotherHost(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.offer("r", nil)
	want(t, "the first claim", s.take(s.enter("paused", "", 1)), "r")
	paused, healthy := s.enter("paused", "", 1), s.enter("healthy", "", 1)
	s.pass(3500 * time.Millisecond)
	want(t, "the paused host", s.take(paused))
	want(t, "the healthy host", s.take(healthy), "r")
	alone := s.enter("healthy", "", 1)
	s.pass(3500 * time.Millisecond)
	want(t, "the only host", s.take(alone), "r")
}

func TestPicksAreKeptForTheirClaim(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.offer("r", nil)
	first := s.enter("a", "", 1)
	s.Claims().Leave(first)
	second := s.enter("b", "", 1)
	if again := s.Claims().Leave(s.Claims().Enter(first.claim)); len(again) != 1 || len(second.picks) != 0 {
		t.Fatalf("a repetition gets %v, and another claim %v", again, second.picks)
	}
	s.pass(promiseTime)
	want(t, "after the first claim's command has not come", s.take(second), "r")
	second.claim.Max = 0
	if again := s.Claims().Leave(s.Claims().Enter(second.claim)); len(again) != 1 {
		t.Fatalf("a repetition after Apply gets %v", again)
	}
}

// All leases without a key would be in one list, which each end of a run searches.
func TestLeasesWithoutAKeyAreNotListed(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.offer("r", nil)
	s.change("r", func(v *command.LeaseView) { v.Epoch, v.State, v.Holder = 1, event.LeaseStateHeld, "h" })
	if len(s.readyRuns.byKey) > 0 {
		t.Errorf("listed: %v", s.readyRuns.byKey)
	}
	s.end("r")
}

func TestWindowCountsOnlyWithoutAHost(t *testing.T) {
	t.Parallel()
	s := newStage()
	full := s.enter("a", "mine", 0)
	s.offer("mine1", nil)
	s.offer("other", nil)
	s.pass(time.Second)
	want(t, "lost without a host", s.lost, "other")
	if s.pass(time.Hour); !s.Idle() {
		t.Error("the lessor counts time for a backlog")
	}
	s.take(full)
	s.pass(3900 * time.Millisecond)
	want(t, "lost before the lease time and the window have passed", s.lost, "other")
	s.pass(100 * time.Millisecond)
	want(t, "lost after them", s.lost, "other", "mine1")
}

func TestWindowDoesNotCountBehindALimit(t *testing.T) {
	t.Parallel()
	s, limited := newStage(), &command.Dispatch{Limit: event.Limit{Key: "k", Max: 1}}
	s.offer("first", limited)
	s.offer("second", limited)
	s.offer("free", nil)
	want(t, "claimed", s.take(s.enter("a", "", 10)), "first", "free")
	s.end("free")
	for range 10 {
		if _, err := s.Renew("first", 1, 0); err != nil {
			t.Fatal(err)
		}
		s.pass(time.Second)
	}
	s.end("first")
	s.pass(900 * time.Millisecond)
	want(t, "lost within the window", s.lost)
	s.pass(100 * time.Millisecond)
	want(t, "lost after it", s.lost, "second")
}

func TestStartTimes(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.offer("r", &command.Dispatch{StartAt: 5000, Await: command.Await{Until: 5000}})
	s.pass(time.Minute)
	if next, _ := s.NextStart(); !s.Idle() || next != 5000 || len(s.Starts(4999, 1)) > 0 {
		t.Fatalf("idle: %v, next start: %d", s.Idle(), next)
	}
	due := s.Starts(5000, 1)
	if len(due) != 1 || due[0] != (command.StartRun{Run: "r"}) {
		t.Fatalf("due: %v", due)
	}
	s.change("r", func(v *command.LeaseView) { v.Offer.Dispatch = &command.Dispatch{StartAt: 5000} })
	s.Settled(due[0], time.Second)
	s.pass(900 * time.Millisecond)
	want(t, "lost within the window", s.lost)
	s.pass(100 * time.Millisecond)
	want(t, "lost after it", s.lost, "r")
}

// One host restarts again and again, and new runs come all the time. A healthy run finishes only on a host without the
// poison run.
func TestDeathsCountOnlyAgainstThePoisonRun(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s, count := newStage(), rapid.IntRange(2, 300).Draw(t, "runs")
		poison := event.RunID(fmt.Sprint("r", rapid.IntRange(0, count-1).Draw(t, "poison")))
		for i := range count {
			s.offer(event.RunID(fmt.Sprint("r", i)), nil)
		}
		for deaths := 0; s.runs[poison].Offer.Dispatch.OrZero().Strikes <= command.DefaultMaxTakeovers; {
			got := s.take(s.enter("host", "", 1000))
			if len(got) == 0 || deaths > 15 {
				t.Fatalf("after %d deaths, the host gets %v", deaths, got)
			}
			if slices.Contains(got, poison) {
				deaths++
				s.pass(3 * time.Second)
				s.offer(event.RunID(fmt.Sprint("new", deaths)), nil)
				continue
			}
			for _, id := range got {
				s.end(id)
			}
		}
		for id, v := range s.runs {
			if id != poison && v.Offer.Dispatch.OrZero().Strikes > 0 || len(s.lost) > 0 {
				t.Fatalf("%s has %+v; lost: %v", id, v.Offer.Dispatch, s.lost)
			}
		}
	})
}

// BenchmarkIdleHosts gives one run to the first of the claims that wait.
func BenchmarkIdleHosts(b *testing.B) {
	for _, hosts := range []int{1, 10_000} {
		b.Run(fmt.Sprint("hosts=", hosts), func(b *testing.B) {
			s, line := newStage(), make([]*Waiter, hosts)
			for i := range line {
				line[i] = s.enter("h", "", 1)
			}
			for i := 0; b.Loop(); i++ {
				s.offer(event.RunID(fmt.Sprint("r", i)), nil)
				s.end(s.take(line[i%hosts])[0])
				line[i%hosts] = s.enter("h", "", 1)
			}
		})
	}
}

// The older run finishes a step on each host, and then crashes it. The other one has a long step.
func TestCrashesAfterProgressDoNotFailANeighbour(t *testing.T) {
	t.Parallel()
	s := newStage()
	s.offer("crashes", nil)
	s.offer("healthy", nil)
	for range 2 {
		want(t, "at first", s.take(s.enter("host", "", 10)), "crashes", "healthy")
		s.change("crashes", func(v *command.LeaseView) { v.Offer.Dispatch = &command.Dispatch{TakenOver: true} })
		s.pass(3 * time.Second)
	}
	want(t, "after two deaths", s.take(s.enter("host", "", 10)), "healthy")
	s.end("healthy")
	want(t, "after its end", s.take(s.enter("host", "", 10)), "crashes")
}

// BenchmarkClaim claims and ends one run, while others wait in the way.
func BenchmarkClaim(b *testing.B) {
	for _, waiting := range []int{0, 100_000} {
		b.Run(fmt.Sprint("waiting=", waiting), func(b *testing.B) {
			s, limited := newStage(), &command.Dispatch{Limit: event.Limit{Key: "k", Max: 1}}
			for i := range waiting / 2 {
				s.offer(event.RunID(fmt.Sprint("mine-blocked", i)), limited)
				s.offer(event.RunID(fmt.Sprint("other", i)), nil)
			}
			s.take(s.enter("h", "mine", 1))
			for i := 0; b.Loop(); i++ {
				s.offer(event.RunID(fmt.Sprint("mine", i)), nil)
				s.end(s.take(s.enter("h", "mine", 1))[0])
			}
		})
	}
}

func TestAHostThatLeaves(t *testing.T) {
	t.Parallel()
	s := newStage()
	enter := func(instance string, most int, leaves bool) *Waiter {
		s.claims++
		return s.Claims().Enter(command.Claim{
			Holder: "h", Instance: command.InstanceOf(instance), Reach: everything, Max: most, LeaseMs: 3000, Leaves: leaves,
			Key: command.HashKey("claim", fmt.Sprint(s.claims)),
		})
	}
	wantWake := func(when string, wanted bool) {
		t.Helper()
		if got := s.Claims().Unserved(command.ReadyRuns{}); got != wanted {
			t.Fatalf("%s: unserved is %v", when, got)
		}
	}
	aborted := enter("first", 1, false)
	s.take(enter("second", 0, false))
	s.take(enter("first", 0, true))
	overtaken := enter("first", 1, false)
	s.offer("r", nil)
	wantWake("while the other instance of the holder stays", false)
	s.take(enter("second", 0, true))
	wantWake("after both have left", true)
	want(t, "the claim that the host has aborted", s.take(aborted))
	want(t, "the claim that was overtaken", s.take(overtaken))

	s.pass(3500 * time.Millisecond)
	want(t, "lost within lease and window", s.lost)
	s.take(enter("third", 0, false))
	wantWake("with a new host", false)

	s.change("r", func(v *command.LeaseView) {
		v.Offer.Dispatch = new(command.Dispatch)
		v.Offer.Dispatch.GivenBack = command.GivenBack{}.After(&command.GiveBack{Instance: command.InstanceOf("third")}, 0)
	})
	s.take(enter("third", 0, true))
	wantWake("for a run that the last host has given back", false)
}

func TestRunsForWhichNoHostHasRoom(t *testing.T) {
	t.Parallel()
	s := newStage()
	for _, run := range []event.RunID{"a", "b", "c", "d"} {
		s.offer(run, nil)
	}
	var before uint64
	for i, c := range []struct {
		instance string
		most     int
		isNew    bool
	}{{"first", 1, true}, {"first", 1, false}, {"second", 0, false}, {"second", 1, true}} {
		s.take(s.Claims().Enter(command.Claim{
			Holder: "h", Instance: command.InstanceOf(c.instance), Reach: everything, Max: c.most, LeaseMs: 3000, Key: command.HashKey("claim", fmt.Sprint(i)),
		}))
		newest, ok := s.Claims().Unclaimed(command.ReadyRuns{})
		if !ok || (newest > before) != c.isNew {
			t.Fatalf("claim %d: unclaimed is %v, and the newest host goes from %d to %d", i, ok, before, newest)
		}
		before = newest
	}
	s.change("d", func(v *command.LeaseView) {
		v.Offer.Dispatch = new(command.Dispatch)
		v.Offer.Dispatch.GivenBack = command.GivenBack{}.After(&command.GiveBack{Instance: command.InstanceOf("first")}, 0)
	})
	if _, ok := s.Claims().Unclaimed(command.ReadyRuns{}); ok {
		t.Error("a run that was given back asks for a further host")
	}
}
