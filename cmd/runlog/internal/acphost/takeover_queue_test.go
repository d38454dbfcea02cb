package acphost_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// enqueue lets another client queue a message in the session.
func (a *actor) enqueue(n client.NewRun, text string) event.RunID {
	a.t.Helper()
	n.OnBusy, n.TakeoverMs = "enqueue", new(int64(60_000))
	return a.otherClientsRun(n, `{"messages":[{"id":"`+text+`","role":"user","content":"`+text+`"}]}`)
}

func (a *actor) cancelRun(id event.RunID) {
	a.t.Helper()
	if _, err := a.Cancel(a.ctx, id, "", 0); err != nil {
		a.t.Fatal(err)
	}
}

// There are more skipped runs than one look at the thread shows.
func TestQueuedAndSkippedRuns(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		first := a.prompt("sleep 5000; say one")
		await.Until(t, "the agent works", func() bool { return s.lastOf("prompt") != "" })
		second := a.enqueue(client.NewRun{}, "say two")
		for range 10 {
			a.cancelRun(a.enqueue(client.NewRun{}, "say never"))
		}
		want(t, "the first prompt", a.response(first), "end_turn")
		want(t, "the queued run", string(s.ended(second).Status), "completed")
		if m := a.request("session/load", `"cwd":"/","mcpServers":[]`); m.Error != nil { // the thread ends with skipped runs
			t.Fatal(m.Error)
		}
		want(t, "the next prompt", a.ask("say three"), "end_turn")
		want(t, "the agent got", strings.Join(s.journal(s.disk, "prompt"), "|"), "sleep 5000; say one|say two|say three")
		want(t, "the transcript", a.transcript(), "sleep 5000; say one|one|say two|two|say three|three")
		want(t, "the parent", string(a.thread().Runs[0].ParentRunID), string(second))
	})
}

func TestQueuedRunCancelsTheInterrupt(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		a.prompt("sleep 5000; approve pay 4711")
		await.Until(t, "the agent works", func() bool { return s.lastOf("prompt") != "" })
		want(t, "the queued run", string(s.ended(a.enqueue(client.NewRun{}, "say instead")).Status), "completed")
		want(t, "the command", s.lastOf("call"), "")
		contains(t, "the transcript", a.transcript(), "|instead")
		a.nothingPending()
		want(t, "the next prompt", a.ask("say more"), "end_turn")
	})
}

func TestRunsThatAreNotReadyForTheHost(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		at := event.Time(time.Now().Add(5 * time.Second).UnixMilli())
		if run := s.ended(a.enqueue(client.NewRun{StartAt: at}, "say later")); run.Status != event.StatusCompleted || run.UpdatedAt < at {
			t.Errorf("the run for %d is %+v", at, run)
		}
		named := a.enqueue(client.NewRun{Agent: "billing"}, "say named")
		time.Sleep(5 * time.Second)
		a.cancelRun(named)
		want(t, "the agent got", s.lastOf("prompt"), "say later")
	})
}

func TestRetryDoesNotReachTheAgent(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		want(t, "the first prompt", a.ask("say one"), "end_turn")
		failed, err := a.Start(a.ctx, client.NewRun{ThreadID: a.thread().ThreadID, Holder: "other", Input: []byte(`{"messages":[{"id":"u","role":"user","content":"say two"}]}`)})
		if err != nil {
			t.Fatal(err)
		}
		defer failed.Close()
		if _, err := failed.Fail(a.ctx, event.RunError{Message: "no"}); err != nil {
			t.Fatal(err)
		}
		retry, err := a.Retry(a.ctx, failed.Run().RunID)
		if err != nil {
			t.Fatal(err)
		}
		want(t, "the retry", s.ended(retry.RunID).Error.Code, event.CodeNotRetryable)
		want(t, "the next prompt", a.ask("say three"), "end_turn")
		want(t, "the prompts of the agent", fmt.Sprint(len(s.journal(s.disk, "prompt"))), "2")
	})
}

// No change tells a host that a slot is free.
func TestRunWaitsForTheConcurrency(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		if _, err := a.SetAgent(a.ctx, "", event.AgentPatch{Concurrency: new(1)}); err != nil {
			t.Fatal(err)
		}
		other := a.enqueue(client.NewRun{}, "sleep 5000; say one")
		await.Until(t, "the agent works", func() bool { return s.lastOf("prompt") != "" })
		run := s.actor("c2", s.host(s.emptyDisk("b"))).enqueue(client.NewRun{}, "say two")
		want(t, "the first run", string(s.ended(other).Status), "completed")
		want(t, "the run that has waited", string(s.ended(run).Status), "completed")
	})
}
