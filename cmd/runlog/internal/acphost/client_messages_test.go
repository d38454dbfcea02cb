package acphost_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestCapabilities(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host(traits("")))
		want(t, "the response to initialize", string(a.call("initialize", `{"protocolVersion":1}`).Result),
			`{"agentCapabilities":{"loadSession":true,"sessionCapabilities":{"close":{},"resume":{}},"promptCapabilities":{"image":true},"mcpCapabilities":{},"auth":{}},"authMethods":[],"protocolVersion":1}`)
		for _, method := range []string{"session/list", "session/fork", "session/delete"} {
			if failed := a.request(method, "").Error; failed == nil || failed.Code != jsonrpc.CodeNoMethod {
				t.Errorf("%s: %v", method, failed)
			}
		}
		if failed := a.request("session/prompt", `"prompt":[{"type":"audio","mimeType":"audio/wav","data":"AA"}]`).Error; failed == nil || failed.Code != jsonrpc.CodeInvalidParams {
			t.Errorf("a prompt with audio: %v", failed)
		}
		run := s.ended(a.otherClientsRun(client.NewRun{}, `{"messages":[{"id":"m","role":"user","content":[{"type":"binary","mimeType":"audio/wav","data":"AA"}]}]}`))
		if run.Error == nil || run.Error.Code != "unsupported_content" {
			t.Errorf("a run with audio ends with %+v", run.Error)
		}
		a.post(jsonrpc.Message{Method: "session/prompt", Params: json.RawMessage(`{"sessionId":"` + string(a.session) + `","prompt":[{"type":"text","text":"no id"}]}`)})
		want(t, "a prompt", a.ask("say one"), "end_turn")
		want(t, "the agent got", strings.Join(s.journal(s.disk, "prompt"), "|"), "say one")

		a.visit(s.host(s.emptyDisk("b"), traits("version2")))
		contains(t, "another version of ACP", fmt.Sprint(a.call("initialize", `{"protocolVersion":1}`).Error), "it speaks version 2 of ACP")
	})
}

func TestCloseAndOpenAgain(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		id := a.prompt("stuck x")
		a.until("the call", func() bool { return len(a.updates) == 3 })
		want(t, "the close", string(a.request("session/close", "").Result), "{}")
		want(t, "the prompt", a.response(id), "cancelled")
		want(t, "the agent closed", s.lastOf("close"), s.lastOf("new"))
		a.replyTexts()
		want(t, "the next prompt", a.ask("recall"), "end_turn")
		contains(t, "the client gets", a.replyTexts(), `["stuck x",`)
	})
}

// A load repeats the conversation with the user's messages, and the open interrupt. Old responses and interrupts do not come again.
func TestLoadRepeatsTheConversation(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.actor("c1", h)
		id := a.prompt("say one; approve x")
		a.awaitInterrupt()
		a.decide("no")
		want(t, "the first prompt", a.response(id), "end_turn")
		clear(a.responses)
		id = a.prompt("ask")
		open := a.awaitInterrupt()
		a.replyTexts()
		a.requests = nil
		b := s.visitor("c2", h)
		b.session = a.session
		for _, c := range []*actor{a, b} {
			c.request("session/load", `"cwd":"/tmp","mcpServers":[]`)
			want(t, "the question", c.awaitInterrupt(), open)
			want(t, "the replay", c.replyTexts(), "available_commands_update|say one; approve x|one|tool_call pending|tool_call_update|ask")
		}
		b.decide("yes")
		want(t, "the second prompt", a.response(id), "end_turn")
		if len(a.responses) != 1 || len(a.requests) != 1 || len(s.journal(s.disk, "load")) != 0 {
			t.Errorf("the client has %v and %v, and the agent loaded %v", a.responses, a.requests, s.journal(s.disk, "load"))
		}
	})
}

func TestReplayAfterTheResponse(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.actor("c1", h)
		want(t, "the first prompt", a.ask("say one"), "end_turn")
		a.restart(h, traits("load,hasty"))
		want(t, "the next prompt", a.ask("say two"), "end_turn")
		want(t, "the transcript", a.transcript(), "say one|one|say two|two")
		want(t, "the agent got", strings.Join(s.journal(s.disk, "prompt"), "|"), "say one|say two")
	})
}

func TestLoadWithoutTheConversation(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.actor("c1", h)
		want(t, "the first prompt", a.ask("say quince"), "end_turn")
		a.restart(h, s.emptyDisk("b"), traits("load,resume,careless"))
		want(t, "the next prompt", a.ask("say two"), "end_turn")
		if prompts := s.journal(s.disk+"/b", "prompt"); len(prompts) != 2 || !strings.Contains(prompts[0], "quince") {
			t.Errorf("the second agent got %q", prompts)
		}
	})
}

func TestLoginOfANewProcess(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		login := traits("load,login")
		h := s.host(login)
		a := s.visitor("c1", h)
		a.call("authenticate", `{"methodId":"key"}`)
		a.create(`{"cwd":"/tmp"}`)
		want(t, "a prompt that ends the agent", a.ask("die"), "agent_failed")
		want(t, "the next prompt", a.ask("say one"), "end_turn")
		a.call("logout", `{}`)
		a.restart(h, login)
		want(t, "a prompt after the logout", a.ask("say two"), "agent_unavailable")
		if failed := a.responses[fmt.Sprint(a.next)].Error; failed.Code != -32000 {
			t.Errorf("the client is not asked to log in: %v", failed)
		}
	})
}

// What the agent says between prompts arrives at once, survives the host, and is no part of the next reply.
func TestTextWithoutAPrompt(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.actor("c1", h)
		report := func(text string) {
			want(t, "the prompt", a.ask("when now say "+text), "end_turn")
			a.replyTexts()
			s.signal("now")
			a.until("the report", func() bool { return len(a.updates) == 1 })
		}
		report("first")
		report("second")
		s.ended(a.thread().Runs[0].RunID)
		report("third")
		a.restart(h, ownRunsOnly)
		want(t, "the next prompt", a.ask("say four"), "end_turn")
		want(t, "the transcript", a.transcript(), "when now say first|first|when now say second|second|when now say third|third|say four|four")
		if prompts := s.journal(s.disk, "prompt"); len(prompts) != 4 || len(a.responses) != 4 {
			t.Errorf("the agent got %q, and the client %v", prompts, a.responses)
		}
	})
}

func TestPermissionRequestWithoutAPrompt(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		want(t, "the prompt", a.ask("when one ask; when two ask"), "end_turn")
		a.replyTexts()
		s.signal("one")
		a.awaitInterrupt()
		want(t, "a prompt meanwhile", a.ask("say no"), event.CodeThreadBusy)
		a.decide("yes")
		a.until("the agent's text", func() bool { return len(a.updates) == 1 })
		want(t, "the client gets", a.replyTexts(), `{"outcome":{"outcome":"selected","optionId":"yes"}}`)
		s.signal("two")
		a.awaitInterrupt()
		a.stop()
		await.Until(t, "the agent has the second answer", func() bool { return strings.Contains(s.lastOf("answer"), "cancelled") })
		want(t, "the next prompt", a.ask("say next"), "end_turn")
		a.nothingPending()
	})
}
