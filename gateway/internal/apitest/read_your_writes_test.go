package apitest

import "testing"

// A client that writes through a node sees the write when it reads from the same node. This is so although the
// leader acknowledges writes before a follower has them.
func TestOwnWritesAreSeen(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r")
	behind := h.node.lag
	for i, path := range []string{
		"/v1/runs/r", "/v1/runs/r/events?from=1", "/v1/runs/r/state", "/v1/runs?limit=1",
	} {
		behind(func() { h.append("r", custom(i)) })
		r := h.must(200, "GET", path, "")
		tail := r.json(t, "tail")
		if runs, ok := r.json(t, "runs").([]any); ok {
			tail = runs[0].(map[string]any)["tail"]
		} else if tail == nil {
			tail = r.json(t, "offset")
		}
		if want := float64(i + 2); tail != want {
			t.Errorf("%s: tail %v, want %v", path, tail, want)
		}
	}
	behind(func() { h.run("new") })
	if f := h.sse("/v1/runs/new/events").event(); f.id != "0" {
		t.Errorf("a tail began with %+v", f)
	}
}
