package apitest

import (
	"fmt"
	"testing"
)

const payment = `[{"id":"c","type":"function","function":{"name":"pay","arguments":"{}"}}]`

// replyWith returns a list with one reply, which has these fields.
func replyWith(id, fields string) string {
	return fmt.Sprintf(`{"messages":[{"id":%q,"role":"assistant",%s}]}`, id, fields)
}

func TestCallsInTheFormOfOpenAIAreRejected(t *testing.T) {
	t.Parallel()
	h := start(t)
	list := replyWith("a", `"toolCalls":[],"tool_calls":`+payment)
	started, snapshot := `{"type":"RUN_STARTED","input":`+list+`}`, `{"type":"MESSAGES_SNAPSHOT",`+list[1:]
	h.must(201, "POST", "/v1/runs", `{"runId":"r","threadId":"other"}`)
	h.enqueue("caller", "t", `,"agent":"a"`)
	h.claimOne("a")
	for _, r := range []httpResponse{
		h.problem(422, "invalid_event", "POST", "/v1/runs", `{"input":`+list+`}`),
		h.problem(422, "invalid_event", "POST", "/v1/runs/new/events", started),
		h.problem(422, "invalid_event", "POST", "/v1/runs/r/events", snapshot),
		h.do("POST", "/v1/stream/runs/r", snapshot, asJSON...),
		h.do("POST", "/v1/runs/new/replay", started),
		h.do("PUT", "/v1/schedules/s", `{"cron":"@daily","input":`+list+`}`),
		h.do("POST", "/v1/runs/caller/calls", `{"calls":[{"key":"k","input":`+list+`}]}`, "Run-Epoch", "1"),
	} {
		h.mentions(r, "messages[0].toolCalls is missing", "rename tool_calls to toolCalls")
	}
	h.has(h.get("/v1/runs"), "runs.#", "2")
}

func TestMessagesThatLoseNoCallsPass(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, fields := range []string{`"tool_calls":null`, `"tool_calls":[]`, `"content":"\"tool_calls\""`, `"tool_calls":` + payment + `,"toolCalls":` + payment} {
		h.must(201, "POST", "/v1/runs", `{"input":`+replyWith("a", fields)+`}`)
	}
	h.must(201, "POST", "/v1/runs", `{"grammar":"lenient","input":`+replyWith("a", `"tool_calls":`+payment)+`}`)
}

func TestAStoredMessageMayComeBackInTheFormOfOpenAI(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.must(201, "POST", "/v1/runs", `{"runId":"first","threadId":"t","input":`+replyWith("a", `"toolCalls":`+payment)+`}`)
	h.append("first", finished())
	again := `"threadId":"t","input":` + replyWith("a", `"tool_calls":`+payment) + `}`
	h.must(422, "POST", "/v1/runs", `{"newBranch":true,`+again)
	h.must(422, "POST", "/v1/runs", `{"threadId":"t","input":`+replyWith("b", `"tool_calls":`+payment)+`}`)
	h.must(201, "POST", "/v1/runs", `{`+again)
	h.has(h.get("/v1/threads/t/transcript"), "messages.0.toolCalls.#.id", `["c"]`)
}
