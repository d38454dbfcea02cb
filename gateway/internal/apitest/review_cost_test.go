package apitest

import (
	"context"
	"testing"
	"time"

	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/tail"
	"github.com/runlog/runlog/raftlog"
)

// writeOnlyLog accepts commands, but confirms no read.
type writeOnlyLog struct{ gateway.Log }

func (writeOnlyLog) ReadIndex(context.Context) error { return raftlog.ErrUnavailable }

func TestDenialsAndCancellationsNeedNoRead(t *testing.T) {
	t.Parallel()
	h := start(t, func(c *gateway.Config) { c.Log = writeOnlyLog{c.Log} })
	for thread, resume := range map[string]string{"denied": `"status":"resolved","payload":false`, "cancelled": `"status":"cancelled"`} {
		h.must(200, "POST", "/v1/runs/"+thread+"-1/events", refundInterrupt(thread, ""))
		h.must(200, "POST", "/v1/runs/"+thread+"-2/events", turnIn(thread, resume))
	}
}

func TestOnlyOvertakenApprovalsNeedAFold(t *testing.T) {
	inBubble(t, func(c *gateway.Config) { c.ReadWait = time.Second }, func(t *testing.T, h *harness) {
		h.must(200, "POST", "/v1/runs/a/events", refundInterrupt("newest", ""))
		h.must(200, "POST", "/v1/runs/b/events", refundInterrupt("overtaken", ""))
		h.must(200, "POST", "/v1/runs/c/events", turnIn("overtaken", "", turnEnds))
		withoutFoldSlots(t.Context(), resourceOf[*tail.API](h.gw).Folds, func() {
			h.must(201, "POST", "/v1/runs", resumeIn("newest", approved))
			h.problem(429, "overloaded", "POST", "/v1/runs", resumeIn("overtaken", approved))
		})
		h.must(201, "POST", "/v1/runs", resumeIn("overtaken", approved))
	})
}

// withoutFoldSlots takes slots until none is left, and then calls f.
func withoutFoldSlots(ctx context.Context, folds *flow.Folds, f func()) {
	free, err := folds.BuildResponse(ctx, func(context.Context) ([]byte, error) {
		withoutFoldSlots(ctx, folds, f)
		return nil, nil
	})
	if err != nil {
		f()
		return
	}
	free()
}
