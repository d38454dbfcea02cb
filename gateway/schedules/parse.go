package schedules

import (
	"errors"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/runs"
	"github.com/runlog/runlog/internal/timetable"
)

// This file reads and checks the body of PUT /v1/schedules/{scheduleId}.

// maxTextBytes limits an expression and a zone. Lists of all minutes, hours and days fit.
const maxTextBytes = 512

// parseSchedule reads the request object. It rejects all that would fail later, when nobody gets the error.
func parseSchedule(id event.ScheduleID, o *request.Object) (*command.PutSchedule, error) {
	// o keeps the first error of all these reads in o.Err. Term reads milliseconds, or -1 for "for ever".
	cmd := &command.PutSchedule{ID: id, Plan: event.SchedulePlan{
		Cron: o.Text("cron", maxTextBytes), Zone: "UTC",
		Input: o.Raw("input", gjson.Result.IsObject, "an object"), Metadata: o.Raw("metadata", gjson.Result.IsObject, "an object"),
		Agent: event.AgentName(o.ID("agent")), Limit: runs.LimitOf(o), TimeoutMs: runs.TimeoutOf(o),
		Priority: runs.JobOf(o).Priority, RetainMs: o.Term("retainMs"),
	}}
	if _, sent := o.Get("zone"); sent {
		cmd.Plan.Zone = o.Text("zone", maxTextBytes)
	}
	if _, sent := o.Get("paused"); sent {
		cmd.Paused = new(o.Flag("paused", false))
	}
	if cmd.Plan.Cron == "" {
		o.Fail("cron", "is missing")
	}
	switch _, err := timetable.Parse(cmd.Plan.Cron, cmd.Plan.Zone, time.Now()); {
	case errors.Is(err, timetable.ErrZone):
		o.Fail("zone", err.Error())
	case err != nil:
		o.Fail("cron", err.Error())
	}
	if o.Err != nil {
		return nil, o.Err
	}
	return cmd, checkRun(id, &cmd.Plan)
}

// checkRun returns an error if the cluster would reject the runs of a plan.
func checkRun(id event.ScheduleID, p *event.SchedulePlan) error {
	switch {
	case len(p.Input) > event.MaxScheduleInputBytes:
		return &event.TooLarge{What: "bytes in the input of a schedule", Limit: event.MaxScheduleInputBytes}
	case len(p.Metadata) > event.MaxMetadataBytes:
		return &event.TooLarge{What: "metadata bytes", Limit: event.MaxMetadataBytes}
	}
	// Build a sample run of the schedule, and check its RUN_STARTED with the grammar that Apply uses.
	run, err := command.ScheduledRun(p, id, 0)
	if err != nil {
		return response.Invalid("body", "input", "cannot be part of an event: "+err.Error())
	}
	walk := grammar.NewWalk(grammar.Progress{}, grammar.Rules{Strict: true, Run: run.Run, Thread: run.Thread})
	run.Started.FlagLostCalls(nil)
	if reason := walk.Take(&run.Started.Header); reason != "" {
		return response.Invalid("body", "input", "cannot begin a run: "+reason)
	}
	// Decisions are those about interrupts in the input's field resume.
	if d := run.Started.Header.Dialogue; d != nil && len(d.Decisions) > 0 {
		return response.Invalid("body", "input", "cannot have resume, because the run of a schedule begins a new thread")
	}
	return nil
}
