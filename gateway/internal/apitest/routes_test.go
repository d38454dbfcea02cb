package apitest

import (
	"context"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway"
)

func TestUnknownRoutes(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, path := range []string{"/v2", "/v1/runs/r/nothing", "/v1/runs/", "/v1/runs/r/events/", "/v1//runs", "/v1/runs/r/events/../../x"} {
		h.problem(404, "not_found", "GET", path, "")
	}
	for path, methods := range map[string][]string{"/v1/runs": {"GET", "POST"}, "/v1/runs/r": {"DELETE", "GET", "PATCH"}, "/v1/cluster": {"GET"}} {
		r := h.problem(405, "method_not_allowed", "PUT", path, "x")
		for _, m := range methods {
			if !strings.Contains(r.header.Get("Allow"), m) {
				t.Errorf("%s: Allow %q lacks %s", path, r.header.Get("Allow"), m)
			}
		}
	}
}

type panickingFinder struct{ gateway.Finder }

func (panickingFinder) ThreadSummary(context.Context, event.ThreadID) (event.Summary, error) {
	panic("secret")
}

// The summaries of threads are computed in other goroutines. A panic there also ends only its request.
func TestPanicInASummaryGetsAResponse(t *testing.T) {
	t.Parallel()
	h := start(t, func(c *gateway.Config) { c.Finder = panickingFinder{c.Finder} })
	h.run("r")
	if r := h.problem(500, "internal", "GET", "/v1/threads?summary=true", ""); strings.Contains(string(r.body), "goroutine") {
		t.Errorf("answer %s", r)
	}
}
