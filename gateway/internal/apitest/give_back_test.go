package apitest

import (
	"context"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
)

func TestTenMinutesOfRefusalsFailARun(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.enqueue("a", "t", "")
	giveBack := func(epoch int, instance string) {
		h.node.commit(command.AcquireLease{Run: "a", Holder: "h", LeaseMs: 1000})
		h.host(204, epoch, "a/give-back", `{"instance":"`+instance+`","message":"no \"step\"`+strings.Repeat("é", 600)+`"}`)
	}
	pass := func(minutes event.Time) {
		h.node.mu.Lock()
		defer h.node.mu.Unlock()
		h.node.now += minutes * 60_000
	}
	giveBack(1, "first")
	h.host(204, 1, "a/give-back", `{"instance":"first","message":"again"}`)
	h.node.commit(command.AcquireLease{Run: "a", Holder: "new", LeaseMs: 1000}) // this breaks the row
	h.node.commit(command.ReleaseLease{Run: "a", Epoch: 2})
	pass(11)
	giveBack(3, "second")
	pass(9)
	giveBack(4, "third")
	h.shows("a", "status", `"running"`)
	pass(1)
	giveBack(5, "fourth")
	h.shows("a", "status", `"failed"`, "error.code", `"steps_diverged"`, "error.message", `"no \"step\"`+strings.Repeat("é", 507)+`"`)
}

// stillTime has the routes of a temporary node, but its time does not move.
type stillTime struct{ *testNode }

func (stillTime) Skip(context.Context, int64) error { return nil }
func (stillTime) SkippedMs(event.Time) int64        { return 0 }

func withSkips(cfg *gateway.Config) { cfg.Skips = stillTime{cfg.Claims.(*testNode)} }

func (c *conformance) testsAndDeploys() {
	defer func(was *harness) { c.h = was }(c.h)
	c.h = start(c.h.t, withSkips)
	c.check(200, "POST", "/v1/test/skip", `{"ms":0}`)
	c.check(200, "POST", "/v1/test/clock", `{"round":0,"waiting":[{"runId":"a","epoch":1}]}`)
	c.h.enqueue("a", "t", "")
	c.check(200, "POST", "/v1/claims?instance=i", `{"holder":"h"}`)
	c.check(400, "POST", "/v1/runs/a/give-back", `{"message":"m"}`, "Run-Epoch", "1")
	c.check(204, "POST", "/v1/runs/a/give-back", `{"instance":"i","message":"m"}`, "Run-Epoch", "1")
}

func TestOnlyATemporaryNodeSkips(t *testing.T) {
	t.Parallel()
	start(t).problem(404, "not_found", "POST", "/v1/test/skip", `{"ms":1}`)
}
