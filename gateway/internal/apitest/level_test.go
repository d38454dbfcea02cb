package apitest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/raftlog"
)

func TestOutdatedPackagesAreRejected(t *testing.T) {
	t.Parallel()
	h := start(t)
	outdated := fmt.Sprint(event.LevelFloor - 1)
	for _, r := range []httpResponse{
		h.problem(400, "package_outdated", "POST", "/v1/runs", `{"runId":"r"}`, "Runlog-Client-Level", outdated),
		h.problem(400, "package_outdated", "POST", "/v1/runs?clientLevel="+outdated, `{"runId":"r"}`),
	} {
		if detail := r.json(t, "detail").(string); !strings.Contains(detail, "level "+outdated) || !strings.Contains(detail, "upgrade the package") {
			t.Error(detail)
		}
	}
	h.problem(404, "run_not_found", "GET", "/v1/runs/r", "")
	h.must(200, "GET", "/v1/cluster", "", "Runlog-Client-Level", outdated)
	for _, level := range []event.Level{event.LevelFloor, event.LevelCurrent, event.LevelCurrent + 1} {
		h.must(201, "POST", "/v1/runs", "{}", "Runlog-Client-Level", fmt.Sprint(level))
	}
}

// belowFloor is the log of a node whose leader holds a level below the floor.
type belowFloor struct{ gateway.Log }

func (belowFloor) AwaitFloor(context.Context) error { return raftlog.ErrUpgrading }

func TestRequestsWaitForTheFloor(t *testing.T) {
	t.Parallel()
	h := start(t, func(c *gateway.Config) { c.Log = belowFloor{c.Log} })
	h.problem(503, "upgrade_pending", "POST", "/v1/runs/r/events", started())
	h.problem(503, "upgrade_pending", "GET", "/v1/runs", "")
	h.problem(503, "upgrade_pending", "GET", "/v1/access", "")
	if len(h.node.proposed) > 0 {
		t.Errorf("the log has got %v", h.node.proposed)
	}
	for _, path := range []string{"/v1/cluster", "/healthz", "/metrics"} {
		h.must(200, "GET", path, "")
	}
}
