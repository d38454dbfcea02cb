package translation

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

func usageAtEnd(events []event.Event) string {
	return string(fieldsOf(events[len(events)-1].Raw)["usage"])
}

func TestUsageOfResponses(t *testing.T) {
	for _, c := range []struct{ name, response, want string }{
		{"cached tokens are separate",
			`{"usage":{"inputTokens":3,"outputTokens":5,"cachedReadTokens":1000,"cachedWriteTokens":100,"totalTokens":1108},"_meta":{"quota":{"model_usage":[{"model":"m"}]}}}`,
			`[{"model":"m","inputTokens":1103,"outputTokens":5,"totalTokens":1108,"cachedInputTokens":1000,"cacheWriteInputTokens":100}]`},
		{"few cached tokens are separate, and reasoning is a part",
			`{"usage":{"inputTokens":900,"outputTokens":50,"cachedReadTokens":100,"thoughtTokens":20,"totalTokens":1050}}`,
			`[{"inputTokens":1000,"outputTokens":50,"totalTokens":1050,"reasoningTokens":20,"cachedInputTokens":100}]`},
		{"cached tokens are a part, and reasoning is separate",
			`{"usage":{"inputTokens":1003,"outputTokens":50,"cachedReadTokens":1000,"thoughtTokens":20,"totalTokens":1073}}`,
			`[{"inputTokens":1003,"outputTokens":70,"totalTokens":1073,"reasoningTokens":20,"cachedInputTokens":1000}]`},
		{"both are separate",
			`{"usage":{"inputTokens":900,"outputTokens":50,"cachedReadTokens":100,"thoughtTokens":20,"totalTokens":1070}}`,
			`[{"inputTokens":1000,"outputTokens":70,"totalTokens":1070,"reasoningTokens":20,"cachedInputTokens":100}]`},
		{"no total, and two models",
			`{"usage":{"inputTokens":3,"outputTokens":5,"cachedReadTokens":1000,"thoughtTokens":null},"_meta":{"quota":{"model_usage":[{"model":"a"},{"model":"b"}]}}}`,
			`[{"inputTokens":1003,"outputTokens":5,"totalTokens":1008,"cachedInputTokens":1000}]`},
		{"only a total", `{"usage":{"inputTokens":0,"outputTokens":0,"totalTokens":70}}`, `[{"inputTokens":0,"outputTokens":0,"totalTokens":70}]`},
		{"a missing count", `{"usage":{"inputTokens":3,"outputTokens":null}}`, `[{"inputTokens":3,"outputTokens":0,"totalTokens":3},{}]`},
		{"a stopped turn",
			`{"stopReason":"cancelled","usage":{"inputTokens":3,"outputTokens":5},"_meta":{"quota":{"model_usage":[{"model":"m"}]}}}`,
			`[{"model":"m","inputTokens":3,"outputTokens":5,"totalTokens":8},{"model":"m"}]`},
		{"no counts", `{"usage":"many","_meta":7}`, ""},
	} {
		if got := usageAtEnd(NewScribe("r", 1).Finish("t", json.RawMessage(c.response))); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// Qwen Code reports each call of its model in an empty chunk, and nothing in its response.
func TestUsageOfChunks(t *testing.T) {
	chunk := json.RawMessage(`{"sessionUpdate":"agent_message_chunk","content":{"type":"text","text":""},` +
		`"_meta":{"usage":{"inputTokens":1003,"outputTokens":5,"totalTokens":1008,"cachedReadTokens":1000}}}`)
	const want = `[{"inputTokens":2006,"outputTokens":10,"totalTokens":2016,"cachedInputTokens":2000}]`
	s := NewScribe("r", 1)
	s.Update(chunk)
	s = s.Continue("r+1", 1)
	s.Update(chunk)
	if got := usageAtEnd(s.Finish("t", object())); got != want {
		t.Errorf("finished: %s", got)
	}
	if got := usageAtEnd(s.Fail("agent_failed", errors.New("no"))); got != strings.TrimSuffix(want, "]")+",{}]" {
		t.Errorf("failed: %s", got)
	}
	if got := usageAtEnd(s.Next("next", 1).Finish("t", object())); got != "" {
		t.Errorf("the next turn: %s", got)
	}
}

func TestTurnWithoutCountsMarksItsLastRun(t *testing.T) {
	if got := usageAtEnd(NewScribe("r", 1).Continue("r+1", 1).Finish("t", object())); got != "[{}]" {
		t.Errorf("the usage is %s", got)
	}
}
