package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog/lease"
)

// dispatchWorld applies random commands to two machines. One keeps its memory and tells a lessor its changes. The other one
// is restored from an export now and then.
type dispatchWorld struct {
	steady, restored *machine
	lessor           *lease.Lessor
	created          int
	calls            map[event.RunID][]childrun.CallID
	waits            map[event.RunID]*command.ReleaseToWait // the last one of each run
	yielded          map[event.RunID]event.Epoch            // the epoch in which a run is without its slot
}

func (w *dispatchWorld) do(t *rapid.T, c command.Command) command.Result {
	r := w.steady.do(t, c)[0]
	w.restored.do(t, c)
	_, want := w.steady.StateHash()
	if _, got := w.restored.StateHash(); got != want {
		t.Fatalf("after %T, the restored machine has another state", c)
	}
	return r
}

// open returns the open runs, the oldest first.
func (w *dispatchWorld) open(t *rapid.T, m *machine) []event.Run {
	runs, _, err := m.Runs(t.Context(), event.RunQuery{Status: event.StatusRunning, Ascending: true, Limit: event.MaxRunLimit})
	if err != nil {
		t.Fatal(err)
	}
	return runs
}

func (w *dispatchWorld) some(t *rapid.T) event.Run {
	runs := w.open(t, w.steady)
	if len(runs) == 0 {
		t.Skip("no run is open")
	}
	return rapid.SampledFrom(runs).Draw(t, "run")
}

func (w *dispatchWorld) create(t *rapid.T) {
	w.created++
	c := command.CreateRun{
		Run: event.RunID(fmt.Sprint("r", w.created)), Thread: rapid.SampledFrom([]event.ThreadID{"a:1", "a:2", "a:x/1", "b:1", "c"}).Draw(t, "thread"),
		Started: new(ev(t, started)), Agent: rapid.SampledFrom([]event.AgentName{"", "", "n"}).Draw(t, "agent"),
		Limit:    rapid.SampledFrom([]event.Limit{{}, {Key: "k", Max: 1}, {Key: "k", Max: 2}, {Key: "l", Max: 1}}).Draw(t, "limit"),
		Priority: rapid.SampledFrom([]event.Priority{"", "", event.PriorityHigh, event.PriorityLow}).Draw(t, "priority"),
	}
	switch rapid.IntRange(0, 7).Draw(t, "waits") {
	case 0, 1, 2:
		c.Enqueue = true
	case 3:
		c.Interrupt = true
	case 4:
		c.StartAt = w.steady.LogTime() + 5
	}
	w.do(t, c)
}

func (w *dispatchWorld) configure(t *rapid.T) {
	w.do(t, command.SetAgent{Agent: rapid.SampledFrom([]event.AgentName{"", "n"}).Draw(t, "agent"),
		Paused: new(rapid.IntRange(0, 5).Draw(t, "paused") == 5), Concurrency: new(rapid.IntRange(0, 3).Draw(t, "concurrency"))})
}

// claim checks that the lessor picks one of the runs that show "host", and that Apply agrees.
func (w *dispatchWorld) claim(t *rapid.T) {
	c := command.Claim{
		Holder: event.HolderID(fmt.Sprint("h", w.steady.Applied())), Agent: rapid.SampledFrom([]event.AgentName{"", "n"}).Draw(t, "agent"),
		Reach: []event.Reach{rapid.SampledFrom([]event.Reach{{}, {Threads: "a"}, {Threads: "a:"}, {Threads: "a:x/"}, {Threads: "c", OneThread: true}}).Draw(t, "reach")},
		Max:   1, LeaseMs: 1000, Key: command.HashKey("claim", fmt.Sprint(w.steady.Applied())),
	}
	ready := slices.DeleteFunc(w.open(t, w.steady), func(r event.Run) bool {
		return r.Wait == nil || r.Wait.For != event.WaitHost || r.Agent != c.Agent || r.CancelRequested || !c.Covers(r.ThreadID, r.RunID)
	})
	picks := w.lessor.Claims().Leave(w.lessor.Claims().Enter(c))
	// Apply admits more runs that keep a slot in their limit than the lessor needs to serve the children that wait for it.
	due := slices.ContainsFunc(ready, func(r event.Run) bool {
		return w.steady.Agents().Of(c.Agent).Concurrency == 0 || r.Limit == nil || r.Lease == nil || r.Lease.State != event.LeaseStateLapsed
	})
	if len(picks) == 0 && due || len(picks) > 0 && !slices.ContainsFunc(ready, func(r event.Run) bool { return r.RunID == picks[0].Run }) {
		t.Fatalf("picked %v of %+v", picks, ready)
	}
	cmd := &command.ClaimRuns{Holder: c.Holder, Agent: c.Agent, LeaseMs: c.LeaseMs, TakeoverMs: 1000, MaxTakeovers: 1000, Key: c.Key, Picks: picks}
	got := w.do(t, cmd).Claimed()
	if again := w.do(t, cmd).Claimed(); len(got) != len(picks) || !slices.Equal(got, again) {
		t.Fatalf("picked %v, got %v, and then %v", picks, got, again)
	}
}

// disturb changes one run as its host, a user or the lessor would.
func (w *dispatchWorld) disturb(t *rapid.T) {
	r := w.some(t)
	end := batch(t, r.RunID, rapid.SampledFrom([]string{finished, interruptedEnd("q")}).Draw(t, "end"))
	end.Epoch = &r.Epoch
	w.do(t, rapid.SampledFrom([]command.Command{
		end, end, command.CancelRun{Run: r.RunID}, command.StartRun{Run: r.RunID}, command.ReleaseLease{Run: r.RunID, Epoch: r.Epoch},
		command.ExpireLease{Run: r.RunID, Epoch: r.Epoch, Tail: r.Tail}, command.ReviveLease{Run: r.RunID, Epoch: r.Epoch},
		command.AcquireLease{Run: r.RunID, Holder: "by hand", LeaseMs: 1000, Agent: r.Agent, Steal: true},
	}).Draw(t, "command"))
}

// wait does one thing that the host of a run with waits would do.
func (w *dispatchWorld) wait(t *rapid.T) {
	held := slices.DeleteFunc(w.open(t, w.steady), func(r event.Run) bool { return r.Lease == nil || r.Lease.State != event.LeaseStateHeld })
	if len(held) == 0 {
		return
	}
	switch r := rapid.SampledFrom(held).Draw(t, "held"); rapid.SampledFrom([]string{"call", "call", "release", "release", "take", "place"}).Draw(t, "host") {
	case "call":
		w.created++
		call := childrun.CallOf(fmt.Sprint(w.created))
		c := command.CreateRun{Run: event.RunID(call.Thread(r.ThreadID)), Thread: call.Thread(r.ThreadID), Started: new(ev(t, started)), Caller: r.RunID, CallerEpoch: r.Epoch}
		if c.Agent = rapid.SampledFrom([]event.AgentName{r.Agent, "", "n"}).Draw(t, "called agent"); r.Limit != nil {
			c.Limit = *r.Limit
		}
		w.do(t, c)
		w.calls[r.RunID] = append(w.calls[r.RunID], call)
	case "release":
		c := &command.ReleaseToWait{Run: r.RunID, Epoch: r.Epoch, Message: rapid.Bool().Draw(t, "message"), Calls: w.calls[r.RunID]}
		if rapid.Bool().Draw(t, "sleeps") {
			c.Until = w.steady.LogTime() + 5
		}
		w.waits[r.RunID] = c
		w.do(t, c)
	case "take":
		if inbox, _ := w.steady.Inbox(t.Context(), r.RunID); len(inbox) > 0 {
			takes := batch(t, r.RunID, string(event.TakeRecord(inbox[0].Ordinal)))
			takes.Epoch = &r.Epoch
			if first, second := w.do(t, takes), w.do(t, takes); first.Refusal != nil || second.Refusal == nil {
				t.Fatalf("taking %v twice gives %v and %v", inbox[0], first.Refusal, second.Refusal)
			}
		}
	case "place":
		c := command.SetSlot{Run: r.RunID, Epoch: r.Epoch, Yield: rapid.Bool().Draw(t, "yield")}
		switch got := w.do(t, c); {
		case c.Yield:
			w.yielded[r.RunID] = r.Epoch
		case got.Run.Wait == nil:
			delete(w.yielded, r.RunID)
		}
	}
}

// checkAsleep fails if a run still waits for something that has happened.
func (w *dispatchWorld) checkAsleep(t *rapid.T, r event.Run) {
	c := w.waits[r.RunID]
	if c == nil || r.Wait == nil || r.Wait.For == event.WaitHost || r.Wait.For == event.WaitLimit || r.Wait.For == event.WaitPause {
		return
	}
	if inbox, err := w.restored.Inbox(t.Context(), r.RunID); err != nil || c.Message && len(inbox) > 0 {
		t.Fatalf("%s sleeps with the inbox %v, %v", r.RunID, inbox, err)
	}
	for _, call := range c.Calls {
		if id, ended, err := w.restored.Called(t.Context(), call.Thread(r.ThreadID)); err != nil || ended {
			t.Fatalf("%s sleeps after the end of %s, %v", r.RunID, id, err)
		}
	}
}

func (w *dispatchWorld) restore(t *rapid.T) {
	var export bytes.Buffer
	if _, err := w.restored.Export(t.Context(), &export); err != nil {
		t.Fatal(err)
	}
	if err := w.restored.Restore(io.NopCloser(&export)); err != nil {
		t.Fatal(err)
	}
	views, _ := w.restored.Leases()
	w.lessor.Restart(views)
}

func (w *dispatchWorld) check(t *rapid.T) {
	runs, seen := w.open(t, w.steady), map[event.ThreadID]bool{}
	slots, most := map[event.LimitKey]int{}, map[event.LimitKey]int{}
	for i, r := range w.open(t, w.restored) {
		if (r.Wait == nil) != (runs[i].Wait == nil) || r.Wait != nil && *r.Wait != *runs[i].Wait {
			t.Fatalf("%s waits for %v, and after a restore for %v", r.RunID, runs[i].Wait, r.Wait)
		}
		if r.Wait != nil && r.Wait.For == event.WaitThread && !seen[r.ThreadID] {
			t.Fatalf("%s waits for its thread, and no older run is open", r.RunID)
		}
		w.checkAsleep(t, r)
		if seen[r.ThreadID] = true; r.Limit != nil && r.Lease != nil && r.Lease.State.HasSlot() && w.yielded[r.RunID] != r.Epoch {
			key := r.Limit.In(r.ThreadID)
			slots[key], most[key] = slots[key]+1, map[string]int{"k": 2, "l": 1}[key.Key]
		}
	}
	for key, n := range slots {
		if n > most[key] {
			t.Fatalf("%d runs with %v have a host", n, key)
		}
	}
}

// The lessor and Apply agree on which runs are ready, and both find that again in a restored state.
func TestReadyRunsAreTheSameEverywhere(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		w := &dispatchWorld{steady: open(t, ""), restored: open(t, ""), lessor: lease.New()}
		w.calls, w.waits, w.yielded = map[event.RunID][]childrun.CallID{}, map[event.RunID]*command.ReleaseToWait{}, map[event.RunID]event.Epoch{}
		defer w.steady.close(t)
		defer w.restored.close(t)
		w.steady.OnLease(func(_ uint64, views []command.LeaseView) { w.lessor.Changed(views) })
		w.do(t, command.RaiseLevel{Level: event.LevelCurrent})
		actions := []func(*rapid.T){w.create, w.create, w.claim, w.claim, w.disturb, w.disturb, w.wait, w.wait, w.wait, w.configure}
		t.Repeat(map[string]func(*rapid.T){
			"commands": func(t *rapid.T) {
				w.create(t)
				for range 4 {
					rapid.SampledFrom(actions).Draw(t, "action")(t)
					w.check(t)
				}
			},
			"restore": func(t *rapid.T) {
				if rapid.IntRange(0, 7).Draw(t, "now") == 7 {
					w.restore(t)
				}
			},
			"": w.check,
		})
	})
}

// The caller has given its slot to another run. In whatever way it loses its host, the next one must wait for a slot.
func TestYieldedSlotDoesNotComeBackWithANewHost(t *testing.T) {
	t.Parallel()
	expire, rejoin := command.ExpireLease{Run: "caller", Epoch: 1, Tail: 1}, command.SetSlot{Run: "caller", Epoch: 1}
	for name, commands := range map[string][]command.Command{
		"its host lives":               {},
		"its host dies":                {expire},
		"it wants its place, and dies": {rejoin, expire},
		"its host comes back":          {expire, command.ReviveLease{Run: "caller", Epoch: 1}},
		"it comes back for its place":  {expire, rejoin},
	} {
		m, steal := open(t, ""), command.AcquireLease{Run: "caller", Holder: "next", LeaseMs: 1000, Steal: true}
		m.do(t, command.RaiseLevel{Level: command.LevelEndings})
		for _, id := range []event.RunID{"caller", "other"} {
			m.do(t, command.CreateRun{Run: id, Thread: "t", Started: new(ev(t, started)), Limit: event.Limit{Key: "k", Max: 1}},
				command.AcquireLease{Run: id, Holder: "h", LeaseMs: 1000}, command.SetSlot{Run: id, Epoch: 1, Yield: id == "caller"})
		}
		results := m.do(t, append(commands, steal, command.ReleaseLease{Run: "other", Epoch: 1}, steal)...)[len(commands):]
		if !errors.Is(results[0].Refusal, event.ErrNotReady) || results[2].Refusal != nil {
			t.Errorf("%s: the next host gets %v while the limit is full, and then %v", name, results[0].Refusal, results[2].Refusal)
		}
		m.close(t)
	}
}

// A client that has read a run as ready must get it with its next claim.
func TestLessorLearnsBeforeReaders(t *testing.T) {
	t.Parallel()
	m, told := open(t, ""), 0
	m.OnLease(func(uint64, []command.LeaseView) {
		if told++; m.state.Mu.TryRLock() {
			m.state.Mu.RUnlock()
			t.Error("a reader can see a change that the lessor does not know yet")
		}
	})
	m.do(t, command.RaiseLevel{Level: command.LevelClaims}, command.CreateRun{Run: "r", Thread: "t", Started: new(ev(t, started))})
	if told != 1 {
		t.Errorf("the lessor was told %d times", told)
	}
}

// Heads from before claims do not say who wrote the first event.
func TestRunsFromBeforeClaims(t *testing.T) {
	t.Parallel()
	everywhere(t, func(m *machine) {
		own := batch(t, "own", started)
		own.Epoch = new(event.Epoch(1))
		m.do(t, command.RaiseLevel{Level: command.LevelArchive})
		m.do(t,
			command.CreateRun{Run: "asked", Thread: "t", Started: new(ev(t, started))},
			command.CreateRun{Run: "taken", Thread: "t", Started: new(ev(t, started))},
			command.CreateRun{Run: "held", Thread: "t", Started: new(ev(t, started)), Holder: "h", LeaseMs: 1000},
			command.CreateRun{Run: "own", Thread: "t"},
			batch(t, "unleased", started, custom(1)),
			command.AcquireLease{Run: "taken", Holder: "h", LeaseMs: 1000}, command.AcquireLease{Run: "own", Holder: "h", LeaseMs: 1000}, own)
		m.flushNow(t)
		for _, id := range []event.RunID{"taken", "held", "own"} {
			m.do(t, command.ExpireLease{Run: id, Epoch: 1, Tail: 1})
		}
		m.do(t, command.RaiseLevel{Level: command.LevelClaims})
	}, func(m *machine, where string) {
		views, _ := m.Leases()
		offered := map[event.RunID]bool{}
		for _, v := range views {
			if v.Offer.Order != 0 {
				offered[v.Run] = true
			}
		}
		if got := slices.Sorted(maps.Keys(offered)); !slices.Equal(got, []event.RunID{"asked", "taken"}) {
			t.Errorf("%s: claims can get %v", where, got)
		}
	})
}

func TestChildrenAreListedAndKept(t *testing.T) {
	t.Parallel()
	child := childrun.CallOf("k").Thread("t")
	everywhere(t, func(m *machine) {
		m.do(t, command.RaiseLevel{Level: command.LevelClaims})
		m.do(t,
			command.CreateRun{Run: "caller", Thread: "t", Started: new(ev(t, started)), Holder: "h", LeaseMs: 1000},
			command.CreateRun{Run: "t/other", Thread: "t/other", Started: new(ev(t, started))},
			command.CreateRun{Run: event.RunID(child), Thread: child, Started: new(ev(t, started)), Caller: "caller", CallerEpoch: 1, RetainMs: new(int64(0))},
			batch(t, event.RunID(child), interruptedEnd("q")),
			command.CreateRun{Run: "answer", Thread: child, Started: new(ev(t, `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"q","status":"resolved"}]}}`))})
		if r := m.do(t, command.PurgeRun{Run: event.RunID(child)})[0]; r.Refusal == nil {
			t.Error("a child was purged while its caller is open")
		}
	}, func(m *machine, where string) {
		runs, _, err := m.Runs(t.Context(), event.RunQuery{Caller: "caller"})
		if err != nil || len(runs) != 2 || runs[0].RunID != "answer" || runs[1].RunID != event.RunID(child) {
			t.Errorf("%s: the children are %+v, %v", where, runs, err)
		}
		if id, ended, err := m.Called(t.Context(), child); id != "answer" || ended || err != nil {
			t.Errorf("%s: the call is at %q, ended: %v, %v", where, id, ended, err)
		}
	})
}
