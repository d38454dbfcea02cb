package fsm

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/internal/test/workload"
)

// These laws hold after every entry, for commands of all kinds.

// A follower gets the log without the commands that were refused. No reader can tell it from the leader.
func TestRefusedCommandChangesNothing(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	checkLogs(t, func(t *rapid.T, l *leader) {
		m := l.follower("")
		defer m.close(t)
		for c := range l.draw(t, 300) {
			commands := slices.Clone(c.entry.Commands)
			for i, r := range c.results {
				if r.Refusal != nil && !endsWhatIsOver(m, commands[i], r.Refusal) {
					commands[i] = command.ExpireLock{Name: "none"} // the others keep their positions
				}
			}
			for i, r := range m.doAt(c.entry.Time, commands...) {
				if want := c.results[i]; want.Refusal == nil && !reflect.DeepEqual(r, want) {
					t.Fatalf("%v\nleader:   %s\nfollower: %s", c, asJSON(want), asJSON(r))
				}
			}
		}
		m.requireReadsOf(t, l)
	})
}

// endsWhatIsOver has the two exceptions. The cluster ends a run that has timed out when its host tries to end it, and it deletes
// an expired stream when somebody wants its name. m has the state before the command's entry.
func endsWhatIsOver(m *machine, c command.Command, refusal error) bool {
	var id event.RunID
	switch c := c.(type) {
	case *command.CreateStream:
		return c.Fork != nil || errors.Is(refusal, event.ErrStreamGone)
	case *command.Append:
		id = c.Run
	case *command.AppendRunStream:
		id = c.Run
	}
	r, err := m.RunHead(context.Background(), id)
	return err == nil && !r.Ended && errors.Is(refusal, event.ErrRunEnded)
}

// A lessor that has heard each change knows the same as the lessor of a new leader, which reads the state.
func TestLessorHearsOfEachChange(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	learn := func(known map[event.RunID]command.LeaseView, views []command.LeaseView) {
		for _, v := range views {
			v.Renewed, v.Offer.Since = false, 0 // a patch changes the time of a run, which concerns no lessor
			if delete(known, v.Run); v.Judged() || v.Agents != nil && (v.Agents.Paused || len(v.Agents.Named) > 0) {
				known[v.Run] = v
			}
		}
	}
	checkLogs(t, func(t *rapid.T, l *leader) {
		heard := map[event.RunID]command.LeaseView{}
		l.OnLease(func(_ uint64, views []command.LeaseView) { learn(heard, views) })
		for range l.draw(t, 300) {
			read := map[event.RunID]command.LeaseView{}
			views, _ := l.Leases()
			learn(read, views)
			for _, id := range append([]event.RunID{"", workload.Lock}, l.workload.Runs()...) {
				if !reflect.DeepEqual(heard[id], read[id]) {
					t.Fatalf("%q\nheard: %s\nread:  %s", id, asJSON(heard[id]), asJSON(read[id]))
				}
			}
		}
	})
}

// A reader that waits is woken when its result changes.
func TestReadersAreWoken(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	checkLogs(t, func(t *rapid.T, l *leader) {
		type seen struct {
			result  any
			version uint64
		}
		last, ctx := map[[2]any]seen{}, context.Background()
		look := func(what string, id any, w *state.Watch, result any) {
			was, known := last[[2]any{what, id}]
			if known {
				defer w.Close() // the first watch stays
			}
			if last[[2]any{what, id}] = (seen{result, w.Version()}); known && result != was.result && w.Version() == was.version {
				t.Fatalf("%s of %s has changed from %v to %v, and its reader was not woken", what, id, was.result, result)
			}
		}
		for range l.draw(t, 200) {
			for _, id := range l.workload.Runs() {
				r, err := l.RunHead(ctx, id)
				if look("the head", id, l.Watch(id), [...]any{r.Tail, r.Epoch, r.Status, r.CancelRequested}); err == nil {
					look("the thread", id, l.WatchThread(r.ThreadID), r.Tail)
				}
			}
			for _, name := range workload.Streams {
				if s, err := l.Stream(ctx, name); err == nil {
					look("the end", name, l.WatchStream(name), [...]any{s.Generation, s.Tail, s.Closed})
				}
			}
			lock, _ := l.Lock(workload.Lock)
			look("the epoch", workload.Lock, l.WatchLock(workload.Lock), lock.Epoch)
			look("the end", "the changes", l.WatchChanges(), l.state.Meta().Changes.Tail)
		}
	})
}

// No timer would end such a wait, so the run would stay open for ever.
func TestNoRunWaitsForWhatHasHappened(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	checkLogs(t, func(t *rapid.T, l *leader) {
		ctx, awaited := context.Background(), map[event.RunID][]childrun.CallID{}
		deferred := map[event.ThreadID]bool{} // no host waits for such a child, so its end wakes nobody
		for c := range l.draw(t, 400) {
			for i, cmd := range c.entry.Commands {
				if w, ok := cmd.(*command.ReleaseToWait); ok && c.results[i].Refusal == nil {
					awaited[w.Run] = append(awaited[w.Run], w.Calls...)
				}
			}
			for _, o := range l.state.OpenRuns.Order {
				if o.Gone {
					continue
				}
				r, await := must(l.RunHead(ctx, o.ID)), o.Await()
				deferred[r.ThreadID] = deferred[r.ThreadID] || r.DeferOn != 0
				caller, _ := l.RunHead(ctx, r.CallerRunID)
				isOpen := func(call childrun.CallID) bool {
					id, ended, _ := l.Called(ctx, call.Thread(r.ThreadID))
					child, _ := l.RunHead(ctx, id)
					return !ended || child.DeferOn != 0 || deferred[call.Thread(r.ThreadID)]
				}
				switch thread := l.state.OpenRuns.InThread(r.ThreadID); {
				case o.Queued() && thread[0] == o:
					t.Fatalf("%s waits for its turn, and no older run is open", r.RunID)
				case await.Retry && len(thread) == 1:
					t.Fatalf("%s waits for a retry, and none is open", r.RunID)
				case await.Caller && caller.Status != event.StatusRunning:
					t.Fatalf("%s waits for its caller, which has ended", r.RunID)
				case await.Message && await.Until == 0 && len(must(l.Inbox(ctx, r.RunID))) > 0:
					t.Fatalf("%s waits for a message, and has one", r.RunID)
				case await.Calls && !slices.ContainsFunc(awaited[r.RunID], isOpen):
					t.Fatalf("%s waits for calls, and all have ended", r.RunID)
				}
			}
		}
	})
}

// An open call has an open run or a pending interrupt. Otherwise nothing could end it. The law takes only the claim that a call is
// open from the rules of calls, and looks for the reason in what a reader of the thread sees.
func TestOpenCallCanEnd(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	checkLogs(t, func(t *rapid.T, l *leader) {
		ctx, calls := context.Background(), []event.ThreadID{}
		isOpen := func(r event.Run) bool { return !r.Ended }
		isPending := func(i event.Interrupt) bool { // after an expiry, the lessor ends the call
			return i.Status == event.InterruptPending || i.Status == event.InterruptExpired
		}
		for c := range l.draw(t, 400) {
			for i, cmd := range c.entry.Commands {
				child, _ := cmd.(command.CreateRun)
				if awaited := child.Caller != "" && child.DeferOn == 0; awaited && c.results[i].Created && l.Roster().Level >= command.LevelLifetimes {
					calls = append(calls, child.Thread)
				}
			}
			for _, call := range calls {
				if _, ended, _ := l.Called(ctx, call); ended {
					continue
				}
				thread := must(l.Thread(ctx, call, reads.ThreadQuery{Limit: event.MaxRunLimit}))
				if !slices.ContainsFunc(thread.Runs, isOpen) && !slices.ContainsFunc(thread.Interrupts, isPending) {
					t.Fatalf("nothing can end the call %s", asJSON(thread))
				}
			}
		}
	})
}
