package lease

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

// fairPicks returns what a claim must get. It looks at all runs for each pick, and adds its turn to served.
func fairPicks(all map[event.RunID]command.LeaseView, c command.Claim, concurrency int, served *servings) (picks []event.RunID) {
	for len(picks) < c.Max {
		onHosts, ofTenant, ofLimit := 0, map[string]int{}, map[event.LimitKey]int{}
		var ready []command.LeaseView
		for _, v := range all {
			switch {
			case v.Ended:
			case v.State == event.LeaseStateHeld || slices.Contains(picks, v.Run):
				onHosts++
				ofTenant[event.Tenant(v.Offer.Thread)]++
				ofLimit[v.Offer.Dispatch.Limit.In(v.Offer.Thread)]++
			case c.Covers(v.Offer.Thread, v.Run):
				ready = append(ready, v)
			}
		}
		slices.SortFunc(ready, func(a, b command.LeaseView) int {
			return cmp.Or(b.Offer.Dispatch.Priority.Rank()-a.Offer.Dispatch.Priority.Rank(), cmp.Compare(a.Offer.Order, b.Offer.Order))
		})
		var next []command.LeaseView // of each tenant
		for _, v := range ready {
			d, tenant := v.Offer.Dispatch, event.Tenant(v.Offer.Thread)
			fits := !d.Limited() || ofLimit[d.Limit.In(v.Offer.Thread)] < d.Limit.Max
			if fits && !slices.ContainsFunc(next, func(n command.LeaseView) bool { return event.Tenant(n.Offer.Thread) == tenant }) {
				next = append(next, v)
			}
		}
		if len(next) == 0 || concurrency > 0 && onHosts >= concurrency {
			break
		}
		first := slices.MinFunc(next, func(a, b command.LeaseView) int {
			x, y := event.Tenant(a.Offer.Thread), event.Tenant(b.Offer.Thread)
			return cmp.Or(ofTenant[x]-ofTenant[y], served.last[x]-served.last[y], cmp.Compare(a.Offer.Order, b.Offer.Order))
		})
		served.turns++
		picks, served.last[event.Tenant(first.Offer.Thread)] = append(picks, first.Run), served.turns
	}
	return picks
}

// servings has the last turn of each tenant.
type servings struct {
	turns int
	last  map[string]int
}

// arrive is called before a run of that thread begins to wait.
func (s *servings) arrive(all map[event.RunID]command.LeaseView, thread event.ThreadID) {
	tenant := event.Tenant(thread)
	for _, v := range all {
		if !v.Ended && v.State != event.LeaseStateHeld && event.Tenant(v.Offer.Thread) == tenant {
			return
		}
	}
	if last, known := s.last[tenant]; !known || last < s.turns-recentTurns {
		s.last[tenant] = s.turns - recentTurns
	}
}

func TestClaimsGetRunsInFairOrder(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	threads := rapid.SampledFrom([]event.ThreadID{"a:1", "a:x/1", "a:x/2", "a:y", "ab:1", "b:1", "b:2", "a", "ab", "c"})
	reaches := rapid.SampledFrom([]event.Reach{
		{}, {}, {}, {Threads: "a"}, {Threads: "a:"}, {Threads: "a:x/"}, {Threads: "b:"}, {Threads: "a", OneThread: true}, {Threads: "a:y", OneThread: true},
	})
	limits := rapid.SampledFrom([]event.Limit{{}, {}, {Key: "k", Max: 1}, {Key: "k", Max: 2}, {Key: "k", Max: 3}, {Key: "k", Max: 5}, {Key: "l", Max: 2}})
	priorities := rapid.SampledFrom([]event.Priority{"", event.PriorityLow, event.PriorityNormal, event.PriorityHigh})
	rapid.Check(t, func(t *rapid.T) {
		s, concurrency, served := newStage(), 0, &servings{last: map[string]int{}}
		var held []event.RunID
		t.Repeat(map[string]func(*rapid.T){
			"create": func(t *rapid.T) {
				for range rapid.IntRange(1, 8).Draw(t, "runs") {
					d := &command.Dispatch{Limit: limits.Draw(t, "limit"), Priority: priorities.Draw(t, "priority")}
					thread := threads.Draw(t, "thread")
					served.arrive(s.runs, thread)
					s.offerIn(thread, event.RunID(fmt.Sprint("r", len(s.runs))), d)
				}
			},
			"claim": func(t *rapid.T) {
				s.claims++
				c := command.Claim{
					Holder: "h", Reach: rapid.SliceOfN(reaches, 1, 2).Draw(t, "reach"), Max: rapid.IntRange(1, 6).Draw(t, "max"),
					Key: command.HashKey("claim", fmt.Sprint(s.claims)),
				}
				fair := fairPicks(s.runs, c, concurrency, served)
				if got := s.take(s.Claims().Enter(c)); !slices.Equal(got, fair) {
					t.Fatalf("the claim gets %v, want %v", got, fair)
				}
				held = append(held, fair...)
			},
			"leave": func(t *rapid.T) {
				if len(held) == 0 {
					t.Skip("no run has a host")
				}
				i := rapid.IntRange(0, len(held)-1).Draw(t, "run")
				if rapid.Bool().Draw(t, "ends") {
					s.end(held[i])
				} else {
					served.arrive(s.runs, s.runs[held[i]].Offer.Thread)
					s.change(held[i], released)
				}
				held = slices.Delete(held, i, i+1)
			},
			"concurrency": func(t *rapid.T) {
				concurrency = rapid.SampledFrom([]int{0, 0, 3, 10}).Draw(t, "concurrency")
				s.set(settings{"": {Concurrency: concurrency}})
			},
		})
	})
}

// The search must not open each limit of the tenant. Each opened part of a tree is one allocation.
func TestClaimWithAPrefixPassesOverOtherLimits(t *testing.T) { // not parallel, because it counts all allocations
	s := newStage()
	for i := range 5000 {
		s.offer(event.RunID(fmt.Sprint("acme:batch/", i)), &command.Dispatch{Limit: event.Limit{Key: fmt.Sprint(i), Max: 1}})
	}
	for _, prefix := range []string{"acme:a", "acme:batch/x", "acme:chat/"} {
		if n := testing.AllocsPerRun(10, func() { want(t, prefix, s.take(s.enter("h", prefix, 1))) }); n > 500 {
			t.Errorf("a claim for %s needs %v allocations", prefix, n)
		}
	}
}
