package acphost_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/cmd/runlog/internal/acphost"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// The host dies between two prompts, and its client notices nothing.
func TestHostDiesIdle(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		first := s.host()
		a := s.actor("c1", first)
		want(t, "the first prompt", a.ask("say one"), "end_turn")
		a.call("session/set_mode", `{"sessionId":"`+string(a.session)+`","modeId":"code"}`)
		first.stop()
		a.visit(s.host())
		want(t, "the next prompt", a.ask("recall"), "end_turn")
		want(t, "the client gets", a.replyTexts(), `available_commands_update|one|["say one","recall"]`)
		want(t, "the agent's settings", strings.Join(s.journal(s.disk, "set"), " "), "mode=code mode=code")
	})
}

// The host dies while a tool is running. The restarted agent learns what was interrupted, and finishes.
func TestHostDiesDuringACall(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		first := s.host()
		a := s.actor("c1", first)
		id := a.prompt("say one; stuck rm; say never")
		a.until("the call", func() bool { return len(a.updates) == 4 })
		first.stop()
		a.visit(s.host())
		want(t, "the prompt", a.response(id), "end_turn")
		want(t, "the client gets", a.replyTexts(), "available_commands_update|one|tool_call pending|tool_call_update in_progress|tool_call_update failed|ok")
		want(t, "the agent got", strings.Join(s.journal(s.disk, "prompt"), "|"), "say one; stuck rm; say never|"+
			`You were interrupted by a restart while you worked on the last request. These calls were cut off, and may have taken effect: rm({"command":"rm"}). Look at what is there, then finish the request.`)
		if calls := s.journal(s.disk, "call"); len(calls) != 1 {
			t.Errorf("the agent called %v", calls)
		}
	})
}

// If the agent died before it had stored the request, it gets the request again. Otherwise it does not.
func TestAgentForgetsTheRequest(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.actor("c1", h)
		want(t, "the first prompt", a.ask("say one"), "end_turn")
		for _, request := range []string{"forget 60000", "sleep 60000"} {
			id := a.prompt(request)
			await.Until(t, "the agent works", func() bool {
				prompts := s.journal(s.disk, "prompt")
				return prompts[len(prompts)-1] == request && len(s.journal(s.disk, "forgot")) == 1
			})
			h.stop()
			h = s.host()
			a.visit(h)
			want(t, "the prompt", a.response(id), "end_turn")
		}
		prompts := s.journal(s.disk, "prompt")
		if len(prompts) != 6 || !strings.Contains(prompts[2], "forget 60000") || !strings.Contains(prompts[3], "interrupted") || !strings.Contains(prompts[5], "interrupted") {
			t.Errorf("the agent got %q", prompts)
		}
	})
}

// With Fail, the run ends with one error, and the session can continue.
func TestHostDiesAndFails(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		fail := func(c *setup) { c.Interrupted = acphost.Fail }
		first := s.host(fail)
		a := s.actor("c1", first)
		id := a.prompt("stuck rm")
		a.until("the call", func() bool { return len(a.updates) == 3 })
		first.stop()
		second := s.host(fail)
		a.visit(second)
		want(t, "the prompt", a.response(id), "host_lost")
		want(t, "the client gets", a.replyTexts(), "available_commands_update|tool_call pending|tool_call_update in_progress|tool_call_update failed")
		want(t, "the next prompt", a.ask("recall"), "end_turn")
		want(t, "the client gets", a.replyTexts(), `["stuck rm","Your earlier work was interrupted. These calls were cut off, and may have taken effect: rm({\"command\":\"rm\"}). Look at what is there before you repeat one of them.","recall"]`)

		id = a.prompt("forget 60000")
		await.Until(t, "the agent works", func() bool { return len(s.journal(s.disk, "forgot")) == 1 })
		second.stop()
		a.visit(s.host(fail))
		want(t, "the prompt", a.response(id), "host_lost")
		want(t, "the next prompt", a.ask("say two"), "end_turn")
		if prompts := s.journal(s.disk, "prompt"); !strings.Contains(prompts[len(prompts)-2], "forget 60000") {
			t.Errorf("the agent got %q", prompts)
		}
	})
}

// The host dies while its agent waits for a decision. The interrupt stays open, and the restarted agent gets the
// decision.
func TestHostDiesDuringAnInterrupt(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		first := s.host()
		a := s.actor("c1", first)
		id := a.prompt("ask; say never")
		a.until("the question", func() bool { return len(a.requests) == 1 })
		first.stop()
		a.visit(s.host())
		a.decide("yes")
		want(t, "the prompt", a.response(id), "end_turn")
		prompts := s.journal(s.disk, "prompt")
		want(t, "the agent got", prompts[len(prompts)-1], "You asked for permission about first, and were restarted before the answer came. That call has not run. The answer is: Yes (allow_once). Continue with the request.")
	})
}

func TestAgentDies(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		want(t, "the prompt", a.ask("say one; die"), "agent_failed")
		want(t, "the next prompt", a.ask("recall"), "end_turn")
		want(t, "the client gets", a.replyTexts(), `available_commands_update|one|["say one; die","recall"]`)
	})
}

// Another host, whose agent does not know the session, takes over when the lease has expired.
func TestAnotherHostTakesOver(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		first, second := s.host(), s.host(s.emptyDisk("b"))
		a := s.actor("c1", first)
		want(t, "the first prompt", a.ask("say one"), "end_turn")
		id := a.prompt("say two; stuck rm")
		a.until("the call", func() bool { return len(a.updates) == 5 })
		first.stop()
		a.visit(second)
		want(t, "the prompt", a.response(id), "end_turn")
		want(t, "the client gets", a.replyTexts(), "available_commands_update|one|two|tool_call pending|tool_call_update in_progress|tool_call_update failed|available_commands_update|ok")
		prompts := s.journal(s.disk+"/b", "prompt")
		if len(prompts) != 2 || !strings.Contains(prompts[0], "runlog-envelope") || !strings.Contains(prompts[0], "say one") || !strings.Contains(prompts[0], "two") {
			t.Errorf("the second agent got %q", prompts)
		}
		want(t, "the next prompt", a.ask("say three"), "end_turn")
		if prompts = s.journal(s.disk+"/b", "prompt"); len(prompts) != 3 {
			t.Errorf("the second agent is told the conversation again: %q", prompts)
		}
	})
}

// A host that must stop lets the turn finish, or releases its run for the next host.
func TestDrain(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		first := s.host()
		a := s.actor("c1", first)
		id := a.prompt("sleep 100; say one")
		first.Drain(s.ctx)
		want(t, "the prompt", a.response(id), "end_turn")
		want(t, "a prompt after that", a.ask("say two"), "host_stopping")
		first.stop()

		second := s.host()
		a.visit(second)
		a.replyTexts()
		id = a.prompt("stuck x")
		a.until("the call", func() bool { return len(a.updates) == 2 })
		now, cancel := context.WithCancel(s.ctx)
		cancel()
		second.Drain(now)
		second.stop()
		a.visit(s.host(s.emptyDisk("b"))) // at once: the lease was released
		want(t, "the prompt", a.response(id), "end_turn")
	})
}

// A client gets each update in the log exactly once, no matter how often the host dies.
func TestEachUpdateOnce(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.actor("c1", h)
		for i := range 3 {
			before := 0
			a.until("earlier updates are counted", func() bool { before = len(a.updates); return true })
			id := a.prompt(fmt.Sprintf("many %d; stuck x", 1500*i))
			a.until("some updates", func() bool { return len(a.updates) > before+500*i })
			h.stop()
			h = s.host()
			a.visit(h)
			want(t, "the prompt", a.response(id), "end_turn")
		}
		var logged []string
		for run, err := range s.Runs(s.ctx, event.RunQuery{ThreadID: a.session, Ascending: true}) {
			if err != nil {
				t.Fatal(err)
			}
			for r, err := range s.Tail(s.ctx, run.RunID, 0) {
				if err != nil {
					t.Fatal(err)
				}
				if u := updateIn(r.Raw); u != nil {
					logged = append(logged, inShort(u))
				}
			}
		}
		want(t, "the client gets", a.replyTexts(), strings.Join(logged, "|"))
	})
}

// updateIn reads an update from an event without the code under test.
func updateIn(raw json.RawMessage) json.RawMessage {
	var e struct {
		Type, Source    string
		Delta           string
		Event, RawEvent json.RawMessage
		Metadata        struct{ Interrupted bool }
	}
	if err := json.Unmarshal(raw, &e); err != nil {
		panic(err)
	}
	switch {
	case e.RawEvent != nil:
		return e.RawEvent
	case e.Type == "RAW" && e.Source == "acp":
		return e.Event
	case e.Type == "TEXT_MESSAGE_CONTENT":
		text, _ := json.Marshal(e.Delta)
		return json.RawMessage(`{"content":{"text":` + string(text) + `}}`)
	case e.Metadata.Interrupted:
		return json.RawMessage(`{"sessionUpdate":"tool_call_update","status":"failed"}`)
	}
	return nil
}

// The first attempt to take over fails. The host tries again, although the cluster reports nothing more. It does so even if
// its own runs would not wait for another host.
func TestTakeoverIsRepeated(t *testing.T) {
	for _, window := range []int64{0, 3000} {
		t.Run(fmt.Sprintf("window=%d", window), func(t *testing.T) {
			onStage(t, func(t *testing.T, s *stage) {
				first, second := s.host(), s.host(s.emptyDisk("b"), func(c *setup) { c.AcceptRuns, c.TakeoverMs = false, window })
				a := s.actor("c1", first)
				s.refuseTakeover.Store(true)
				id := a.prompt("stuck rm")
				a.until("the call", func() bool { return len(a.updates) == 3 })
				first.stop()
				a.visit(second)
				want(t, "the prompt", a.response(id), "end_turn")
				if s.refuseTakeover.Load() {
					t.Error("no attempt has failed")
				}
			})
		})
	}
}
