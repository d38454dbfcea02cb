package acphost_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

func want(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %s\nwant %s", what, got, want)
	}
}

func TestPrompt(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		want(t, "a prompt", a.ask("say hi; think hm; tool ls; plan"), "end_turn")
		want(t, "the client gets", a.replyTexts(), "available_commands_update|hi|hm|tool_call pending|tool_call_update in_progress|tool_call_update completed|plan")
		want(t, "an error of the agent", a.ask("fail"), "agent_failed")

		// The same message again belongs to the same run. Another prompt with the same id is rejected.
		a.promptAs("3", "say hi; think hm; tool ls; plan")
		a.promptAs("3", "something else")
		if failed := a.responses["3"].Error; failed == nil || failed.Code != jsonrpc.CodeInvalidRequest {
			t.Errorf("another prompt with a used id: %+v", a.responses["3"])
		}
		want(t, "the agent got", strings.Join(s.journal(s.disk, "prompt"), "|"), "say hi; think hm; tool ls; plan|fail")

		thread, err := s.Thread(s.ctx, a.session, client.ThreadQuery{})
		if err != nil || len(thread.Runs) != 4 || thread.Runs[0].Status != event.StatusFailed || thread.Runs[1].Status != event.StatusCompleted {
			t.Fatalf("the thread is %+v, %v", thread.Runs, err)
		}
		if got := string(thread.Runs[1].Usage); got != `[{"inputTokens":3,"outputTokens":5,"totalTokens":8}]` {
			t.Errorf("the usage is %s", got)
		}
		stranger := s.visitor("c2", s.host(func(c *setup) { c.Name = "b" }))
		stranger.session = "acp-mock-nobody"
		stranger.prompt("say hi")
		if failed := stranger.responses["2"].Error; failed == nil || failed.Code != jsonrpc.CodeInvalidParams {
			t.Errorf("a prompt in no session: %+v", stranger.responses["2"])
		}
	})
}

// Each client of a session gets all updates. Only the client that sent the prompt gets the response.
func TestTwoClients(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.actor("c1", h)
		want(t, "the first prompt", a.ask("say one"), "end_turn")
		b := s.visitor("c2", h)
		b.session = a.session
		if got := string(b.call("session/load", `{"sessionId":"`+string(a.session)+`"}`).Result); got != `{"modes":{"availableModes":[],"currentModeId":"ask"}}` {
			t.Errorf("a load is answered with %s", got)
		}
		want(t, "the second prompt", b.ask("say two"), "end_turn")
		a.until("both texts", func() bool { return len(a.updates) == 3 })
		want(t, "the first client is told", a.replyTexts(), "available_commands_update|one|two")
		want(t, "the second client is told", b.replyTexts(), "available_commands_update|say one|one|two")
		if len(a.responses) != 1 || len(b.responses) != 1 {
			t.Errorf("the responses are %v and %v", a.responses, b.responses)
		}

		waits := a.prompt("stuck x")
		a.until("the call", func() bool { return len(a.updates) == 2 })
		want(t, "a prompt meanwhile", b.ask("say three"), "thread_busy")
		a.post(jsonrpc.Message{Method: "session/cancel", Params: json.RawMessage(`{"sessionId":"` + string(a.session) + `"}`)})
		want(t, "the prompt that was cancelled", a.response(waits), "cancelled")
		want(t, "the next prompt", b.ask("say four"), "end_turn")
	})
}

func (a *actor) decide(option string) {
	a.t.Helper()
	a.mu.Lock()
	q := a.requests[0]
	a.requests = a.requests[1:]
	a.mu.Unlock()
	a.post(jsonrpc.Message{ID: q.ID, Result: json.RawMessage(`{"outcome":{"outcome":"selected","optionId":"` + option + `"}}`)})
}

func TestPermissionRequests(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.actor("c1", h)
		id := a.prompt("say a; ask twice; say b")
		a.until("the first question", func() bool { return len(a.requests) == 1 })
		want(t, "a prompt meanwhile", a.ask("say no"), "thread_busy")
		for range 2 {
			option := "no"
			a.until("one question", func() bool { return len(a.requests) == 1 })
			if strings.Contains(string(a.requests[0].Params), "ask-first") {
				option = "yes"
			}
			a.decide(option)
		}
		want(t, "the prompt", a.response(id), "end_turn")
		want(t, "the client gets", a.replyTexts(), `available_commands_update|a|{"outcome":{"outcome":"selected","optionId":"yes"}}|{"outcome":{"outcome":"selected","optionId":"no"}}|b`)

		// The run of another client does not wait until the interrupt is resumed.
		id = a.prompt("ask")
		a.until("the question", func() bool { return len(a.requests) == 1 })
		other, err := s.CreateRun(s.ctx, client.NewRun{ThreadID: a.session, Input: json.RawMessage(`{"messages":[{"id":"m","role":"user","content":"say d"}]}`)})
		if err != nil {
			t.Fatal(err)
		}
		await.Until(t, "the run has ended", func() bool {
			run, err := s.Run(s.ctx, other.RunID, client.View{})
			return err == nil && run.Error != nil && run.Error.Code == "thread_busy"
		})
		a.decide("yes")
		want(t, "the prompt", a.response(id), "end_turn")
		a.replyTexts()

		// A cancel resumes the interrupt.
		id = a.prompt("ask")
		a.until("the question", func() bool { return len(a.requests) == 1 })
		a.post(jsonrpc.Message{Method: "session/cancel", Params: json.RawMessage(`{"sessionId":"` + string(a.session) + `"}`)})
		want(t, "the prompt that was cancelled", a.response(id), "cancelled")
		a.requests = nil

		// A decision that cannot be understood cancels the prompt. The session continues.
		id = a.prompt("ask; ask; say never")
		a.until("the question", func() bool { return len(a.requests) == 1 })
		a.post(jsonrpc.Message{ID: a.requests[0].ID, Result: json.RawMessage(`{"foo":1}`)})
		want(t, "the prompt with the invalid answer", a.response(id), "invalid_answer")
		a.requests = nil
		want(t, "the next prompt", a.ask("say d"), "end_turn")
		a.replyTexts()
		a.requests = nil

		// An AG-UI client can decide without ACP.
		id = a.prompt("ask; say c")
		a.until("the question", func() bool { return len(a.requests) == 1 })
		a.replyTexts()
		var interrupt string
		if err := json.Unmarshal(a.requests[0].ID, &interrupt); err != nil {
			t.Fatal(err)
		}
		if _, err := s.CreateRun(s.ctx, client.NewRun{ThreadID: a.session, Input: json.RawMessage(`{"resume":[{"interruptId":"` + interrupt + `","status":"resolved","payload":{"approved":true}}]}`)}); err != nil {
			t.Fatal(err)
		}
		want(t, "the prompt", a.response(id), "end_turn")
		want(t, "the client gets", a.replyTexts(), `{"outcome":{"outcome":"selected","optionId":"yes"}}|c`)
	})
}

// An AG-UI client sends a prompt to the agent through any node.
func TestRunOfAnotherClient(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		run, err := s.CreateRun(s.ctx, client.NewRun{ThreadID: a.session, OnBusy: "reject", Input: json.RawMessage(`{"messages":[{"id":"m","role":"user","content":"say hello"}]}`)})
		if err != nil {
			t.Fatal(err)
		}
		for _, err := range s.Tail(s.ctx, run.RunID, 0) {
			if err != nil {
				t.Fatal(err)
			}
		}
		transcript, err := s.Transcript(s.ctx, run.RunID, client.View{Linearizable: true})
		if err != nil || len(transcript.Messages) != 2 || transcript.Messages[1].Text() != "hello" {
			t.Fatalf("the transcript is %+v, %v", transcript.Messages, err)
		}
		a.until("the update", func() bool { return len(a.updates) == 2 })
		if len(a.responses) != 0 {
			t.Errorf("the client that did not ask gets %v", a.responses)
		}
	})
}

// A text that a proxy rejects is cut, and the prompt does not run again.
func TestLimitOfAProxy(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		s.proxyLimit = 100_000
		a := s.actor("c1", s.host())
		want(t, "a large answer", a.ask("say "+strings.Repeat("x", 150_000)), "end_turn")
		if run := a.thread().Runs[0]; run.Epoch != 1 || run.Status != event.StatusCompleted {
			t.Errorf("the run has the epoch %d and the status %s", run.Epoch, run.Status)
		}
		if got := a.replyTexts(); len(got) < 50_000 || !strings.HasSuffix(got, "(cut: 150000 bytes)") {
			t.Errorf("%d bytes are told", len(got))
		}
		want(t, "the next prompt", a.ask("say hi"), "end_turn")
	})
}

// A picture or a long file arrives complete, in both directions.
func TestLarge(t *testing.T) {
	tier.Large(t)
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		long := strings.Repeat("x", 1_500_000)
		want(t, "a large prompt", a.ask("say "+long), "end_turn")
		if got := a.replyTexts(); got != "available_commands_update|"+long {
			t.Errorf("%d bytes are told", len(got))
		}
		thread, err := s.Thread(s.ctx, a.session, client.ThreadQuery{})
		if err != nil || len(thread.Messages) != 2 || thread.Messages[0].Text() != "say "+long {
			t.Errorf("the thread has %d messages, %v", len(thread.Messages), err)
		}
	})
}

// A client can claim any position, but it only gets events from sessions of this agent.
func TestStrangeCursor(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		if _, err := s.CreateRun(s.ctx, client.NewRun{ThreadID: "private"}); err != nil {
			t.Fatal(err)
		}
		for _, last := range []string{"nonsense", "private@0.0"} {
			a := &actor{stage: s, id: last, changed: make(chan struct{}), responses: map[string]jsonrpc.Message{}, last: last}
			a.visit(h)
			a.call("initialize", `{}`)
			var made struct{ SessionID event.ThreadID }
			if err := json.Unmarshal(a.call("session/new", `{"cwd":"/tmp"}`).Result, &made); err != nil {
				t.Fatal(err)
			}
			a.session = made.SessionID
			want(t, "a prompt", a.ask("say one"), "end_turn")
			a.mu.Lock()
			if strings.Contains(a.last, "private") {
				t.Errorf("the client stands at %s", a.last)
			}
			a.mu.Unlock()
		}
	})
}
