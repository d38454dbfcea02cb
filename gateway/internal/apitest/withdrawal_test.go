package apitest

import (
	"strings"
	"testing"
)

func TestWithdrawalOverHTTP(t *testing.T) {
	t.Parallel()
	const (
		end      = `{"type":"TEXT_MESSAGE_END","messageId":"m","metadata":{"runlog.withdrawn":true}}`
		snapshot = `{"type":"MESSAGES_SNAPSHOT","messages":[{"id":"a","role":"assistant","content":"kept"}]}`
	)
	h := start(t)
	h.append("r1", `{"type":"RUN_STARTED","threadId":"t"}`, `{"type":"TEXT_MESSAGE_CHUNK","messageId":"a","delta":"kept"}`, finished())
	h.append("r2", `{"type":"RUN_STARTED","threadId":"t"}`, `{"type":"TEXT_MESSAGE_START","messageId":"m"}`,
		`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"half"}`)
	if r := h.get("/v1/threads/t"); !strings.Contains(string(r.body), "half") { // the node now keeps this transcript
		t.Errorf("before the withdrawal: %s", r)
	}
	plain, joined := h.sse("/v1/runs/r2/events?from=3"), h.sse("/v1/runs/r2/events?join=snapshot")
	for !strings.Contains(joined.event().data, "TEXT_MESSAGE_START") {
	}
	h.append("r2", end, custom(1))
	resumed := h.sse("/v1/runs/r2/events?join=snapshot", "Last-Event-ID", "2")
	for name, c := range map[string]struct {
		s    *stream
		want []frame
	}{
		"plain":   {plain, []frame{{id: "3", data: end}, {id: "4", data: custom(1)}}},
		"joined":  {joined, []frame{{data: end}, {id: "3", data: snapshot}, {id: "4", data: custom(1)}}},
		"resumed": {resumed, []frame{{data: end}, {id: "3", data: snapshot}, {id: "4", data: custom(1)}}},
	} {
		for _, want := range c.want {
			if got := c.s.event(); got != want {
				t.Errorf("%s tail: %+v, want %+v", name, got, want)
			}
		}
	}
	for path, want := range map[string]bool{
		"runs/r2/transcript?at=3": true, "runs/r2/transcript?at=4": false, "runs/r2/transcript?scope=thread": false,
		"runs/r2/transcript?scope=branch": false, "threads/t": false, "threads/t/transcript": false, "threads/t/envelope": false,
	} {
		if r := h.must(200, "GET", "/v1/"+path, ""); strings.Contains(string(r.body), "half") != want {
			t.Errorf("%s: %s", path, r)
		}
	}
}
