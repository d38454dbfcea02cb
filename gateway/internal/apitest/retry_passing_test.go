package apitest

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/internal/test/tier"
)

const (
	withForce  = `{"force":true}`
	interruptQ = `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"q","reason":"r"}]}}`
)

// hostedTurn creates a run in the thread t, and lets a host write its events.
func (h *harness) hostedTurn(run, more, events string) {
	h.t.Helper()
	h.enqueue(run, "t", more)
	h.claim("")
	h.end(run, events)
}

// passes retries a run with force, checks the passed runs, and returns the id of the retry as a part of a path.
func (h *harness) passes(run, passed string) string {
	h.t.Helper()
	r := h.must(201, "POST", "/v1/runs/"+run+"/retry", withForce)
	h.has(r, "passedRunIds", passed)
	return url.PathEscape(string(decodeResponse[event.Run](h.t, r).RunID))
}

func (h *harness) hasMovedOn(run, body string, pairs ...string) {
	h.t.Helper()
	h.has(h.problem(409, "not_retryable", "POST", "/v1/runs/"+run+"/retry", body), append(pairs, "reason", `"thread_moved_on"`)...)
}

func TestForcePassesIdleRuns(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.hostedTurn("a", "", records(`{"begin":"reserve#1"}`, `{"step":"reserve#1","value":1}`)+agentFailed)
	h.hostedTurn("hook", "", records(`{"begin":"%summary#1"}`, `{"step":"%summary#1","value":null}`)+
		`{"type":"ACTIVITY_SNAPSHOT","messageId":"s","activityType":"runlog.summary","content":{"text":"GIST","before":"hook"}}
{"type":"CUSTOM","name":"n","value":1}`+"\n"+finished())
	h.hostedTurn("broken", `,"parentRunId":"a"`, records(`{"failure":{"name":"TypeError"}}`)+agentFailed)
	h.enqueue("unseen", "t", "")
	h.hasMovedOn("a", withForce)
	h.must(202, "POST", "/v1/runs/unseen/cancel", "")
	h.hasMovedOn("a", "")

	const passed = `["hook","broken","unseen"]`
	second := h.passes("a", passed)
	h.flush()
	h.has(h.must(200, "POST", "/v1/runs/a/retry", withForce), "runId", `"`+second+`"`, "passedRunIds", passed)
	h.hasMovedOn("broken", withForce)
	h.has(h.claim(""), "runs.0.messages.#.id", `["a"]`)
	h.end(second, agentFailed)

	third := h.retry(second) // what is passed needs no more force
	h.claim("")
	h.end(third, `{"type":"TEXT_MESSAGE_CHUNK","messageId":"reply","delta":"Done"}`+"\n"+finished())
	h.enqueue("next", "t", "")
	h.has(h.claim(""), "runs.0.messages.#.id", `["a","reply","next"]`)
}

func TestForcePassesNoRunThatHasDoneSomething(t *testing.T) {
	t.Parallel()
	writes := func(events string) func(*harness) {
		return func(h *harness) { h.end("later", events+"\n"+agentFailed) }
	}
	calls := func(call string) func(*harness) {
		return func(h *harness) { h.host(200, 1, "later/calls", `{"calls":[`+call+`]}`); h.end("later", finished()) }
	}
	for name, act := range map[string]func(*harness){
		"open":      func(*harness) {},
		"step":      writes(records(`{"begin":"pay#1"}`)),
		"reply":     writes(`{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"Hi"}`),
		"tool call": writes(`{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"pay"}`),
		"child":     calls(`{"key":"k"}`),
		"defer":     calls(`{"key":"k","defer":{}}`),
		"interrupt": func(h *harness) { h.end("later", interruptQ) },
		"deleted":   func(h *harness) { h.end("later", finished()); h.must(204, "DELETE", "/v1/runs/later", "") },
	} {
		t.Run(name, func(t *testing.T) {
			h := start(t)
			h.hostedTurn("a", "", agentFailed)
			h.hostedTurn("idle", "", finished())
			h.enqueue("later", "t", "")
			h.claim("")
			act(h)
			h.hasMovedOn("a", withForce)
		})
	}
}

func TestPassingNeedsItsLevel(t *testing.T) {
	t.Parallel()
	h := serve(t, newNode(t, command.LevelConversations))
	h.hostedTurn("a", "", agentFailed)
	h.hostedTurn("idle", "", finished())
	h.hasMovedOn("a", withForce)
	h.node.commit(command.RaiseLevel{Level: command.LevelIdleRuns})
	h.passes("a", `["idle"]`)
}

func TestPassingNeedsTheChildrenOfTheRetry(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		option, record string
		isNeeded       bool
	}{
		"open":     {"", `{"usage":[]}`, true},
		"failed":   {"", `{"step":"call#1","error":"e"}`, true},
		"deferred": {`,"defer":{}`, `{"step":"call#1","value":null}`, true},
		"finished": {"", `{"step":"call#1","value":[]}`, false},
	} {
		for _, fate := range []string{"kept", "deleted", "forgotten"} {
			t.Run(name+"/"+fate, func(t *testing.T) {
				h, key := start(t), event.StepKey("a", "call#1")
				h.node.commit(command.SetRetention{ForgetAfterMs: new(int64(1))})
				h.enqueue("a", "t", "")
				h.claim("")
				h.host(200, 1, "a/calls", fmt.Sprintf(`{"calls":[{"key":%q,"agent":"child"%s}]}`, key, c.option))
				h.end("a", records(`{"begin":"call#1"}`, c.record)+agentFailed)
				h.end(h.claimOne("child"), agentFailed)
				h.hostedTurn("idle", "", finished())
				h.flush()
				if fate != "kept" {
					h.must(204, "DELETE", "/v1/runs/"+childOf("t", key), "")
				}
				if fate == "forgotten" {
					h.node.skip(1e9)
					h.node.commit(command.ForgetRun{Run: event.RunID(childrun.CallOf(key).Thread("t"))})
					h.problem(404, "run_not_found", "GET", "/v1/runs/"+childOf("t", key), "")
				}
				if c.isNeeded && fate != "kept" {
					h.hasMovedOn("a", withForce, "step", `"call#1"`)
				} else {
					h.passes("a", `["idle"]`)
				}
			})
		}
	}
}

func TestRetryRepeatsADecisionThatAnIdleRunHasCancelled(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.hostedTurn("asker", "", interruptQ)
	h.resumeInterrupt(201, "a", "t")
	h.claim("")
	h.enqueue("hook", "t", enqueue)
	h.end("a", agentFailed)
	h.claim("")
	h.end("hook", finished())
	h.interruptIs("t", "cancelled")
	h.passes("a", `["hook"]`)
	h.interruptIs("t", "resolved")
}

func TestForcedRetryNamesItsLimit(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.hostedTurn("a", "", agentFailed)
	h.hostedTurn("b", "", agentFailed)
	for n := range retries.MaxPassedRuns {
		h.append(fmt.Sprint("idle", n), startIn("t"), finished())
	}
	h.hasMovedOn("a", "", "limit", "")
	h.hasMovedOn("a", withForce, "limit", "1000", "detail", `"the thread has gone on after this run; force passes at most 1000 later runs, and more have followed"`)
	h.has(h.must(201, "POST", "/v1/runs/b/retry", withForce), "passedRunIds.#", "1000")
}
