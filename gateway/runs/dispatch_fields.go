package runs

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/request"
)

// parseDispatch reads the fields that say which hosts get a new run, and when. started says whether the run gets its
// RUN_STARTED. now is the log's time.
func parseDispatch(o *request.Object, cmd *command.CreateRun, started bool, now event.Time) {
	// The default depends on the credential, too: see [isNextTurn].
	busy := o.OneOf("onBusy", "", "allow", "reject", "enqueue", "interrupt")
	cmd.RejectBusy, cmd.Enqueue, cmd.Interrupt = busy == "reject", busy == "enqueue", busy == "interrupt"
	cmd.Agent = event.AgentName(o.ID("agent"))
	cmd.StartAt, cmd.Limit, cmd.TimeoutMs = o.Time("startAt", now), LimitOf(o), TimeoutOf(o)
	cmd.Job = JobOf(o)
	// These fields make the run wait until a host claims it. So they conflict with a holder, which gets the run at once, and
	// with a run that no claim can get.
	for _, name := range []string{"agent", "startAt", "limit", "onBusy", "keepWaiting", "priority"} {
		switch _, sent := o.Get(name); {
		// The field is absent, or has a value that causes no wait.
		case !sent, name == "onBusy" && !cmd.Enqueue && !cmd.Interrupt, name == "keepWaiting" && !cmd.KeepWaiting:
		case cmd.Holder != "":
			o.Fail(name, "cannot be used with holder, because it lets the run wait for a claim")
		case !started:
			o.Fail(name, "cannot be used with started: false, because claims get only runs with RUN_STARTED")
		}
	}
}

// isNextTurn reports whether a new run continues its thread's conversation. Without onBusy, such a run is enqueued, because a second
// agent beside the first would repeat its work.
//
// The run must be meant for a host that claims it. Otherwise its creator appends the events, which a queued run would refuse. The
// packages always name one of the fields that show this. A run with a parent has chosen its place in the conversation, and one
// with a start time would hold up the queue until then.
func isNextTurn(o *request.Object, cmd *command.CreateRun) bool {
	if cmd.Holder != "" || cmd.Parent != "" || cmd.StartAt != 0 {
		return false
	}
	names := func(field string) bool {
		_, sent := o.Get(field)
		return sent
	}
	isForClaims := cmd.Agent != "" || names("agent") || names("takeoverMs") || names("keepWaiting")
	input, _ := o.Get("input")
	return isForClaims && input.Get("messages.0").Exists()
}

// JobOf reads the fields keepWaiting and priority of a new run.
func JobOf(o *request.Object) event.Job {
	return event.Job{KeepWaiting: o.Flag("keepWaiting", false), Priority: event.Priority(o.OneOf("priority", "", "high", "normal", "low"))}
}

// TimeoutOf reads the field timeoutMs of a new run, which must be between 1 and [event.MaxTimeoutMs]. It is 0 if there is none.
func TimeoutOf(o *request.Object) int64 { return o.NumberOr("timeoutMs", 0, 1, event.MaxTimeoutMs) }

// LimitOf reads the field limit of a new run.
func LimitOf(o *request.Object) (l event.Limit) {
	o.Nested("limit", func(limit *request.Object) {
		limit.Only([]string{"key", "max"})
		l = event.Limit{Key: limit.Required("key"), Max: int(limit.NumberOr("max", 0, 1, event.MaxLimit))}
		if l.Max == 0 {
			limit.Fail("max", "is missing")
		}
	})
	return l
}
