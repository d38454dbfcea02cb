package command

import (
	"bytes"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file has the commands that set, delete and fire a schedule, which creates a run at each time of a cron expression.

// EqualPlans reports whether two plans are the same, byte for byte.
func EqualPlans(p, q *event.SchedulePlan) bool {
	return bytes.Equal(appendOptionalMs(AppendSchedulePlan(nil, p), p.RetainMs), appendOptionalMs(AppendSchedulePlan(nil, q), q.RetainMs))
}

// ScheduledRun returns the command that creates the run of a schedule for a time. It fails if the input cannot be part of an event.
func ScheduledRun(p *event.SchedulePlan, id event.ScheduleID, at event.Time) (CreateRun, error) {
	run := id.RunAt(at)
	name, err := rawjson.Marshal(run)
	if err != nil {
		return CreateRun{}, err
	}
	raw := append(append(append([]byte(`{"type":"RUN_STARTED","threadId":`), name...), `,"runId":`...), name...)
	if len(p.Input) > 0 {
		raw = append(append(raw, `,"input":`...), p.Input...)
	}
	started, err := event.ParseEvent(append(raw, '}'))
	return CreateRun{
		Run: run, Thread: event.ThreadID(run), Grammar: event.GrammarStrict, Started: &started, Metadata: p.Metadata, RetainMs: p.RetainMs,
		Agent: p.Agent, Limit: p.Limit, TimeoutMs: p.TimeoutMs, KeepWaiting: true, Priority: p.Priority, ScheduledAt: at,
	}, err
}

// ScheduleOwner is the access key that has set a schedule. It is zero in a cluster without access control.
type ScheduleOwner struct {
	Key event.KeyID
	// Revocable says that Key is no root key. The schedule then ends with it.
	Revocable bool
}

// PutSchedule creates or replaces a schedule. The next time stays if the expression and the zone do. Apply refuses it if the
// owner was revoked (KeyNotFound), or if the tenant has no room (TooLarge).
type PutSchedule struct {
	ID    event.ScheduleID
	Plan  event.SchedulePlan
	Owner ScheduleOwner
	// Paused is nil if a pause stays as it is.
	Paused *bool
}

// DeleteSchedule removes a schedule, if it exists. Its runs stay.
type DeleteSchedule struct{ ID event.ScheduleID }

// FireSchedule is the leader's verdict that a time of a schedule has come. It has all that follows from the expression and the
// zone, so Apply reads neither. Apply refuses it (StaleVerdict) if the schedule has changed or must not fire.
type FireSchedule struct {
	ID event.ScheduleID
	// Version is the index of the last log entry that has changed the schedule.
	Version uint64
	Next    event.Time // when the schedule fires the next time
	// Run is nil if the command only sets Next.
	Run *CreateRun
}

// Kind returns the command's number.
func (c *PutSchedule) Kind() Kind {
	if c.Plan.RetainMs != nil {
		return KindPutRetainedSchedule
	}
	return KindPutSchedule
}

// Kind returns the command's number.
func (DeleteSchedule) Kind() Kind { return KindDeleteSchedule }

// Kind returns the command's number.
func (*FireSchedule) Kind() Kind { return KindFireSchedule }
