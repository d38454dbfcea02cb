package acphost_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

const (
	payCall   = `Bash{"command":"pay 4711"}`
	payCutOff = `These calls were cut off, and may have taken effect: Bash({"command":"pay 4711"}).`
)

func contains(t *testing.T, what, got, part string) {
	t.Helper()
	if !strings.Contains(got, part) {
		t.Errorf("%s: %s\nwant a part %s", what, got, part)
	}
}

// approved sends a prompt whose command is approved, and waits until the command runs.
func (a *actor) approved(steps string) (prompt, interrupt string) {
	a.t.Helper()
	prompt, interrupt = a.prompt(steps+"approve pay 4711"), a.awaitInterrupt()
	a.decide("yes")
	await.Until(a.t, "the command runs", func() bool { return a.lastOf("call") == "pay 4711" })
	return prompt, interrupt
}

func approval(interrupt string) string {
	return `{"resume":[{"interruptId":"` + interrupt + `","status":"resolved","payload":{"approved":true}}]}`
}

// The call is in the run before the interrupt, and the host dies in the run after it.
func TestHostDiesDuringAnApprovedCommand(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.actor("c1", h)
		id, _ := a.approved("")
		a.restart(h, ownRunsOnly)
		want(t, "the prompt", a.response(id), "end_turn")
		contains(t, "the agent got", s.lastOf("prompt"), payCutOff)
		want(t, "the transcript", a.transcript(), "approve pay 4711|"+payCall+`|{"status":"interrupted","reason":"host_restarted"}|ok`)
	})
}

func TestHostDiesBeforeTheApproval(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.actor("c1", h)
		id := a.prompt(`send {"sessionUpdate":"tool_call","toolCallId":"other","title":"deploy","status":"in_progress"}; approve pay 4711`)
		a.awaitInterrupt()
		a.restart(h)
		a.decide("yes")
		want(t, "the prompt", a.response(id), "end_turn")
		want(t, "the agent got", s.lastOf("prompt"), `You asked for permission about Bash({"command":"pay 4711"}), and were restarted before the answer came. `+
			`That call has not run. The answer is: Yes (allow_once). These calls were cut off, and may have taken effect: deploy. Continue with the request.`)
		contains(t, "the transcript", a.transcript(), payCall+`|{"status":"interrupted"`)
	})
}

// If the turn does not continue, the agent learns of the command with the next prompt.
func TestApprovedCommandOfAnEndedTurn(t *testing.T) {
	tier.Long(t)
	for name, end := range map[string]func(*actor, *theatre){
		"the agent dies": func(a *actor, _ *theatre) { a.signal("now") },
		"the host fails": func(a *actor, h *theatre) { a.restart(h, func(c *setup) { c.Interrupted = acphost.Fail }) },
		"no host comes": func(a *actor, h *theatre) {
			run := a.thread().ActiveRun
			h.stop()
			var none int64
			if err := a.Release(a.ctx, run.RunID, run.Epoch, &none); err != nil {
				a.t.Fatal(err)
			}
			a.ended(run.RunID)
			a.restart(h)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(t *testing.T, s *stage) {
				h := s.host()
				a := s.actor("c1", h)
				id, _ := a.approved("when now die; ")
				end(a, h)
				if got := a.response(id); got != "agent_failed" && got != "host_lost" {
					t.Fatalf("the prompt ends with %s", got)
				}
				want(t, "the next prompt", a.ask("say next"), "end_turn")
				prompts := s.journal(s.disk, "prompt")
				contains(t, "the agent got", prompts[len(prompts)-2], payCutOff)
				if got := a.transcript(); strings.Count(got, `"interrupted"`) != 1 || !strings.Contains(got, payCall+`|{"status":"interrupted"`) {
					t.Errorf("the transcript is %s", got)
				}
				a.nothingPending()
				want(t, "another prompt", a.ask("say more"), "end_turn")
				if more := s.journal(s.disk, "prompt"); len(more) != len(prompts)+1 {
					t.Errorf("the agent hears of the command again: %q", more)
				}
			})
		})
	}
}

func (a *actor) nothingPending() {
	a.t.Helper()
	for _, q := range a.thread().Interrupts {
		if q.Status == event.InterruptPending {
			a.t.Errorf("the question %s is pending", q.InterruptID)
		}
	}
}

// However the agent responds to a stop, the turn is cancelled, and its approval cannot be given again.
func TestStopDuringAnApprovedCommand(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		for _, says := range []string{"cancelled", "end_turn", "error"} {
			calls := len(s.journal(s.disk, "call"))
			id, interrupt := a.approved("oncancel " + says + "; ")
			await.Until(t, "the command runs", func() bool { return len(s.journal(s.disk, "call")) > calls })
			a.stop()
			want(t, "the prompt", a.response(id), "cancelled")
			a.nothingPending()
			thread := a.thread()
			want(t, "the newest run", string(thread.Runs[0].Status), "cancelled")
			want(t, "the last message", thread.Messages[len(thread.Messages)-1].Text(), `{"status":"interrupted","reason":"cancelled"}`)
			if _, err := s.CreateRun(s.ctx, client.NewRun{ThreadID: a.session, Input: json.RawMessage(approval(interrupt))}); err == nil {
				t.Error("the question can be answered again")
			}
		}
		want(t, "the next prompt", a.ask("say next"), "end_turn")
		if len(a.responses) != 4 {
			t.Errorf("the responses are %v", a.responses)
		}
	})
}

func TestStopWithTwoPermissionRequests(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		id := a.prompt("ask twice")
		a.awaitInterrupt()
		a.stop()
		want(t, "the prompt", a.response(id), "cancelled")
		const cancelled = `{"outcome":{"outcome":"cancelled"}}`
		want(t, "the agent got", strings.Join(s.journal(s.disk, "answer"), ""), cancelled+cancelled)
		a.nothingPending()
		a.decide("yes")
		want(t, "the next prompt", a.ask("say next"), "end_turn")
		if prompts := s.journal(s.disk, "prompt"); len(prompts) != 2 || len(a.requests) != 0 {
			t.Errorf("the agent got %q, and the client %v", prompts, a.requests)
		}
	})
}

// A stop does not need the process that asked, and the next process is not told to continue.
func TestStopAfterARestart(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.actor("c1", h)
		id := a.prompt("approve pay 4711")
		a.awaitInterrupt()
		a.restart(h)
		a.stop()
		want(t, "the prompt", a.response(id), "cancelled")
		a.nothingPending()
		want(t, "the agent got", strings.Join(s.journal(s.disk, "prompt"), "|"), "approve pay 4711")
	})
}

// Without a host, the cluster ends a stopped run, and its interrupt is pending again. An approval then has no effect.
func TestApprovalAfterAStopWithoutAHost(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.actor("c1", h)
		_, interrupt := a.approved("")
		run := a.thread().ActiveRun.RunID
		h.stop()
		if _, err := s.Cancel(s.ctx, run, "", 0); err != nil {
			t.Fatal(err)
		}
		s.ended(run)
		again := a.otherClientsRun(client.NewRun{}, approval(interrupt))
		next := s.host()
		want(t, "the run with the approval", string(s.ended(again).Status), "cancelled")
		await.Until(t, "the question is closed", func() bool { return a.thread().Interrupts[0].Status != event.InterruptPending })
		want(t, "the agent got", strings.Join(s.journal(s.disk, "prompt"), "|"), "approve pay 4711")
		want(t, "the transcript", a.transcript(), "approve pay 4711|"+payCall+`|{"status":"interrupted","reason":"cancelled"}`)
		a.visit(next)
		want(t, "the next prompt", a.ask("say next"), "end_turn")
		contains(t, "the agent got", s.journal(s.disk, "prompt")[1], payCutOff)
	})
}

// The host that has raised the interrupt frees its agent when the decision goes to another host.
func TestDecisionOnAnotherHost(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		first := s.host()
		a := s.actor("c1", first)
		id := a.prompt("ask")
		a.awaitInterrupt()
		a.visit(s.host(s.emptyDisk("b")))
		a.decide("yes")
		want(t, "the prompt", a.response(id), "end_turn")
		await.Until(t, "the first agent is stopped", func() bool { return strings.Contains(s.lastOf("answer"), "cancelled") })
		a.visit(first)
		want(t, "the next prompt", a.ask("say next"), "end_turn")
	})
}

func TestAgentWithdrawsItsPermissionRequest(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host())
		id := a.prompt("when now withdraw; ask; say more")
		a.awaitInterrupt()
		s.signal("now")
		want(t, "the prompt", a.response(id), "end_turn")
		contains(t, "the client gets", a.replyTexts(), "|more")
		a.nothingPending()
	})
}

func TestCancelRequest(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a, b := s.actor("c1", h), s.actor("c2", h)
		mine, theirs := a.prompt("stuck x"), b.prompt("ask")
		b.awaitInterrupt()
		cancel := func(id string) {
			a.post(jsonrpc.Message{Method: jsonrpc.MethodCancel, Params: json.RawMessage(`{"requestId":` + id + `}`)})
		}
		cancel("4")
		if run := a.thread().ActiveRun; run == nil || run.CancelRequested {
			t.Errorf("another id has cancelled the prompt: %+v", run)
		}
		cancel(mine)
		want(t, "the cancelled prompt", a.response(mine), "cancelled")
		b.decide("yes")
		want(t, "the other client's prompt with the same id", b.response(theirs), "end_turn")
	})
}
