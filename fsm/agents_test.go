package fsm

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestSettingsAndJobsAreStored(t *testing.T) {
	t.Parallel()
	want := &command.Agents{Paused: true, Named: map[event.AgentName]event.AgentSettings{"": {Paused: true}, "a": {Concurrency: 300, KeepWaiting: true}}}
	jobs := []event.Job{{KeepWaiting: true}, {Priority: event.PriorityNormal}, {ScheduledAt: noon}, {KeepWaiting: true, Priority: event.PriorityHigh, ScheduledAt: 1}}
	everywhere(t, func(m *machine) {
		m.do(t, command.RaiseLevel{Level: command.LevelJobs}, command.PauseAgents{Paused: true},
			command.SetAgent{Paused: new(true)},
			command.SetAgent{Agent: "a", Concurrency: new(300), KeepWaiting: new(true)})
		for i, job := range jobs {
			m.do(t, command.CreateRun{Run: event.RunID(fmt.Sprint(i)), Thread: "t", Started: new(ev(t, started)), Job: job})
		}
	}, func(m *machine, where string) {
		restored := open(t, "")
		defer restored.close(t)
		restored.restoreFrom(t, m)
		for _, m := range []*machine{m, restored} {
			if got := m.Agents(); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: the settings are %+v", where, got)
			}
			for i, job := range jobs {
				if r, err := m.Run(t.Context(), event.RunID(fmt.Sprint(i))); err != nil || r.Job != job || r.Wait.For != event.WaitPause {
					t.Errorf("%s: %+v has become %+v: %v", where, job, r, err)
				}
			}
		}
	})
}

// At the limit, an operator can still change settings, make room, and pause all agents.
func TestAgentsWithSettingsAreLimited(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	m.do(t, command.RaiseLevel{Level: command.LevelJobs})
	set := func(n, concurrency int) event.Refusal {
		return m.do(t, command.SetAgent{Agent: event.AgentName(fmt.Sprint(n)), Concurrency: &concurrency})[0].Refusal
	}
	for n := range command.MaxAgents {
		set(n, 1)
	}
	if _, tooLarge := set(command.MaxAgents, 1).(*event.TooLarge); !tooLarge || len(m.Agents().Named) != command.MaxAgents {
		t.Fatalf("%d agents have settings", len(m.Agents().Named))
	}
	for i, refusal := range []event.Refusal{m.do(t, command.PauseAgents{Paused: true})[0].Refusal, set(0, 2), set(0, 0), set(command.MaxAgents, 1)} {
		if refusal != nil {
			t.Errorf("change %d: %v", i, refusal)
		}
	}
}

// deadlockOfALimit gives the only slot of an agent to a caller. Its child needs the limit of the run "keeper", whose host has died.
func deadlockOfALimit(t tb) []command.Command {
	begins, one, thread := new(ev(t, started)), event.Limit{Key: "k", Max: 1}, childrun.CallOf("k").Thread("t")
	return []command.Command{
		command.SetAgent{Concurrency: new(1)},
		command.CreateRun{Run: "keeper", Thread: "u", Started: begins, Limit: one, TakeoverMs: new(int64(1000))},
		command.AcquireLease{Run: "keeper", Holder: "dead", LeaseMs: 1000},
		command.ExpireLease{Run: "keeper", Epoch: 1, Tail: 1},
		command.CreateRun{Run: "caller", Thread: "t", Started: begins},
		command.AcquireLease{Run: "caller", Holder: "alive", LeaseMs: 1000},
		command.CreateRun{Run: event.RunID(thread), Thread: thread, Started: begins, Caller: "caller", CallerEpoch: 1, Agent: "other", Limit: one},
	}
}

func TestConcurrencyFollowsTheStoredLevel(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for level, want := range map[event.Level]event.WaitReason{command.LevelLifetimes - 1: event.WaitLimit, command.LevelLifetimes: event.WaitHost} {
		everywhere(t, func(m *machine) {
			m.do(t, command.RaiseLevel{Level: level})
			m.do(t, deadlockOfALimit(t)...)
		}, func(m *machine, where string) {
			restored := open(t, "")
			defer restored.close(t)
			restored.restoreFrom(t, m)
			for _, m := range []*machine{m, restored} {
				if r, err := m.Run(t.Context(), "keeper"); err != nil || r.Wait.For != want {
					t.Errorf("%s, at level %d: the run waits for %+v: %v", where, level, r.Wait, err)
				}
			}
		})
	}
}

func TestLessorHearsOfANewLevel(t *testing.T) {
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	m.do(t, command.RaiseLevel{Level: command.LevelJobs}, command.SetAgent{Concurrency: new(1)})
	var heard []command.LeaseView
	m.OnLease(func(_ uint64, views []command.LeaseView) { heard = append(heard, views...) })
	m.do(t, command.RaiseLevel{Level: command.LevelLifetimes})
	if len(heard) != 1 || heard[0].Level != command.LevelLifetimes || heard[0].Agents.Of("").Concurrency != 1 {
		t.Errorf("the lessor has heard %+v", heard)
	}
}
