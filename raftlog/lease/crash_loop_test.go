package lease

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

// behaviour is what a run does on each host. It finishes no step.
type behaviour struct {
	works time.Duration // then it ends. 0: it waits for ever, or for its child
	kills bool          // instead of its end
	child event.RunID
}

// oneHost lets a host work on runs, and restarts it after each crash.
type oneHost struct {
	*stage
	does    map[event.RunID]behaviour
	running map[event.RunID]time.Duration // for how long
	deaths  int
	failed  []event.RunID
}

func newOneHost() *oneHost {
	return &oneHost{stage: newStage(), does: map[event.RunID]behaviour{}, running: map[event.RunID]time.Duration{}}
}

func (h *oneHost) add(id event.RunID, b behaviour) {
	h.does[id] = b
	h.offer(id, nil)
}

func (h *oneHost) name() event.HolderID { return event.HolderID(fmt.Sprint("host", h.deaths)) }

func (h *oneHost) die() {
	h.deaths++
	clear(h.running)
}

// work lets a second pass. The host has a claim open all the time.
func (h *oneHost) work() {
	claim := h.enter(h.name(), "", 1000)
	h.pass(time.Second)
	for _, id := range h.take(claim) {
		if h.running[id] = 0; h.runs[id].Offer.Dispatch.OrZero().Strikes > command.DefaultMaxTakeovers {
			h.failed = append(h.failed, id)
			h.finish(id)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(h.running)) {
		_, _ = h.Renew(id, h.runs[id].Epoch, 0) // no verdict is pending
		h.running[id] += time.Second
		switch b := h.does[id]; {
		case b.child != "" && h.runs[b.child].Ended:
			h.finish(id)
		case h.running[id] != b.works:
		case b.kills:
			h.die()
			return
		default:
			h.finish(id)
		}
	}
}

func (h *oneHost) finish(id event.RunID) {
	delete(h.running, id)
	h.end(id)
}

// workUntilEnd fails if one of the runs is open after that time.
func (h *oneHost) workUntilEnd(t interface{ Fatalf(string, ...any) }, most time.Duration, runs ...event.RunID) {
	for passed := time.Duration(0); slices.ContainsFunc(runs, func(id event.RunID) bool { return !h.runs[id].Ended }); passed += time.Second {
		if h.work(); passed > most || len(h.lost) > 0 {
			t.Fatalf("after %v and %d deaths, the host has %v. Lost: %v", passed, h.deaths, h.running, h.lost)
		}
	}
}

// Callers of any depth, and runs that wait for ever, fill the slot for suspects.
func TestSuspectsThatWaitGiveWay(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		h, depth := newOneHost(), rapid.IntRange(1, 6).Draw(t, "depth")
		for i := range rapid.IntRange(0, 3).Draw(t, "sleepers") {
			h.add(event.RunID(fmt.Sprint("sleeper", i)), behaviour{})
		}
		for i := range depth {
			h.add(event.RunID(fmt.Sprint("r", i)), behaviour{child: event.RunID(fmt.Sprint("r", i+1))})
		}
		h.add(event.RunID(fmt.Sprint("r", depth)), behaviour{works: 10 * time.Second})
		for range rapid.IntRange(2, 4).Draw(t, "deaths") {
			for len(h.running) == 0 {
				h.work()
			}
			h.die()
		}
		if h.workUntilEnd(t, time.Minute, "r0"); len(h.failed) > 0 {
			t.Fatalf("failed: %v", h.failed)
		}
	})
}

// It does not matter how long the poison run lives, how long the others need, and whether it is the caller or its child.
func TestSlowCrashesFailOnlyThePoisonRun(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	seconds := rapid.Map(rapid.IntRange(1, 100), func(n int) time.Duration { return time.Duration(n) * time.Second })
	child := event.RunID(childrun.CallOf("k").Thread("caller"))
	rapid.Check(t, func(t *rapid.T) {
		h, poison := newOneHost(), rapid.SampledFrom([]event.RunID{child, "caller"}).Draw(t, "poison")
		runs := rapid.Permutation([]event.RunID{child, "caller", "a", "b", "c"}).Draw(t, "order")
		for _, id := range runs {
			switch b := (behaviour{works: seconds.Draw(t, "works"), kills: id == poison}); {
			case id == child:
				h.does[h.call("caller", "k", command.Dispatch{})] = b
			case id == "caller" && poison == child:
				h.add(id, behaviour{child: child})
			default:
				h.add(id, b)
			}
		}
		if h.workUntilEnd(t, time.Hour, runs...); !slices.Equal(h.failed, []event.RunID{poison}) || h.deaths > 16 {
			t.Fatalf("after %d deaths, these have failed: %v", h.deaths, h.failed)
		}
	})
}

// The lease of the caller would expire first, because its last renewal has let the child in.
func TestTheLikelyCauseGetsTheNextHostFirst(t *testing.T) {
	t.Parallel()
	s, alone := newStage(), &command.Dispatch{TakenOver: true, Deaths: 2, AtOnce: 1}
	s.offer("caller", alone)
	s.offer("child", alone)
	want(t, "at first", s.take(s.enter("a", "", 10)), "caller")
	claim := s.enter("a", "", 10)
	for range 2 {
		s.pass(firstProbe / 2)
		if _, err := s.Renew("caller", 1, 0); err != nil {
			t.Fatal(err)
		}
	}
	s.pass(time.Second)
	want(t, "after the probe", s.take(claim), "child")
	claim = s.enter("b", "", 10)
	s.pass(4 * time.Second)
	want(t, "after the death", s.take(claim), "child")
}
