package runs

import (
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
)

// Seconds since 1970 are in this range for centuries. As milliseconds, they would let the run start at once.
const (
	leastSeconds = 1e9
	mostSeconds  = 1e11
)

// parseWaiting reads the members that say which hosts get a new run, and when. started says whether the run gets its
// RUN_STARTED.
func parseWaiting(o *request.Object, cmd *event.CreateRun, started bool) {
	busy := o.OneOf("onBusy", "allow", "allow", "reject", "enqueue", "interrupt")
	cmd.RejectBusy, cmd.Enqueue, cmd.Interrupt = busy == "reject", busy == "enqueue", busy == "interrupt"
	cmd.Agent = event.AgentName(o.ID("agent"))
	cmd.StartAt = event.Time(o.NumberOr("startAt", 0, 0, int64(request.MaxNumber)))
	switch {
	case int64(cmd.StartAt) > time.Now().UnixMilli()+event.MaxStartMs:
		o.Fail("startAt", "must be at most 400 days ahead, in milliseconds since 1970")
	case cmd.StartAt >= leastSeconds && cmd.StartAt < mostSeconds:
		o.Fail("startAt", "looks like seconds; it must be in milliseconds since 1970")
	}
	o.Nested("limit", func(limit *request.Object) {
		limit.Only([]string{"key", "max"})
		cmd.Limit = event.Limit{Key: limit.Required("key"), Max: int(limit.NumberOr("max", 0, 1, event.MaxLimit))}
		if cmd.Limit.Max == 0 {
			limit.Fail("max", "is missing")
		}
	})
	for _, name := range []string{"agent", "startAt", "limit", "onBusy"} {
		switch _, sent := o.Get(name); {
		case !sent, name == "onBusy" && !cmd.Enqueue && !cmd.Interrupt:
		case cmd.Holder != "":
			o.Fail(name, "cannot be used with holder, because it lets the run wait for a claim")
		case !started:
			o.Fail(name, "cannot be used with started: false, because claims get only runs with RUN_STARTED")
		}
	}
}
