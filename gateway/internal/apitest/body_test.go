package apitest

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/gateway/request"
)

// TestLargeBodiesAreBounded does not run in parallel, because it uses the budget of the whole process.
func TestLargeBodiesAreBounded(t *testing.T) {
	h := start(t)
	h.append("r", started())
	large := `[` + strings.Repeat(custom(1)+",", 900) + custom(1) + `]`
	if len(large) <= request.SmallBodyBytes {
		t.Fatalf("%d bytes are not large", len(large))
	}
	free, ok := request.LargeBodies.Take(request.LargeBodiesBytes)
	if !ok {
		t.Fatalf("%d bytes are held before", request.LargeBodies.Bytes())
	}
	if r := h.problem(429, "overloaded", "POST", "/v1/runs/r/events", large); r.header.Get("Retry-After") == "" {
		t.Error("no Retry-After")
	}
	h.problem(429, "overloaded", "POST", "/v1/runs/r/replay", `[`+started()+`,{"type":"CUSTOM","name":"n","value":"`+strings.Repeat("x", request.SmallBodyBytes)+`"}]`)
	h.must(200, "POST", "/v1/runs/r/events", custom(1)) // small ones are accepted
	free()
	h.must(200, "POST", "/v1/runs/r/events", large)
	h.problem(422, "invalid_event", "POST", "/v1/runs/r/events", large[1:])
	h.problem(413, "too_large", "POST", "/v1/runs/r/events", strings.Repeat(" ", 18<<20))
	s := h.appendStream()
	s.send(strings.Repeat(" ", 100<<10))
	s.end()
	if held := request.LargeBodies.Bytes(); held != 0 {
		t.Errorf("%d bytes are held by nobody", held)
	}
}
