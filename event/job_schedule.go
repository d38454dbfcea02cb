package event

import (
	"encoding/json"
	"time"
)

// A schedule creates a run at each time of a cron expression. This file has its settings, and its view in the API.

// ScheduleID identifies a schedule. It has the form of a [RunID], with at most [MaxScheduleIDBytes].
type ScheduleID string

// Limits of schedules.
const (
	// MaxScheduleIDBytes leaves room for the time in the id of a run, and for the id of its child.
	MaxScheduleIDBytes = 200
	// MaxScheduleInputBytes is the size of the input of one schedule.
	MaxScheduleInputBytes = 256 << 10
	// MaxScheduleBytes is the sum of [SchedulePlan.Size] in one tenant. Each node has all schedules in memory.
	MaxScheduleBytes = 128 << 20
	// MaxSchedulePage is the number of schedules in one page of a list.
	MaxSchedulePage = 10_000
)

// RunAt returns the id of the run for a time. Its thread has the same id. The result must stay stable, because it keeps a time
// from getting two runs. It has no ":", which would give it a tenant.
func (id ScheduleID) RunAt(at Time) RunID {
	return RunID(string(id) + "/" + time.UnixMilli(int64(at)).UTC().Format("20060102T150405.999Z"))
}

// SchedulePlan says which runs a schedule creates, and when. Its JSON is part of the API.
type SchedulePlan struct {
	// Cron has five fields, or is @hourly, @daily, @weekly, @monthly, or @every and a duration.
	Cron string `json:"cron"`
	// Zone is a name such as Europe/Berlin. The default is UTC.
	Zone string `json:"zone,omitempty"`

	// The fields below are those of each run. Input and Metadata are JSON objects. Agent, Limit, Priority and TimeoutMs mean
	// the same as for a run that a client creates.
	Input     json.RawMessage `json:"input,omitempty"`
	Agent     AgentName       `json:"agent,omitempty"`
	Limit     Limit           `json:"limit,omitzero"`
	Priority  Priority        `json:"priority,omitempty"`
	TimeoutMs int64           `json:"timeoutMs,omitempty"`
	Metadata  json.RawMessage `json:"metadata,omitempty"`
	// RetainMs is how long each run is kept after its end, or [RetainForever]. If it is nil, the cluster's retention applies.
	RetainMs *int64 `json:"retainMs,omitempty"`
}

// Size returns how much the plan counts in [MaxScheduleBytes]: its three long fields, and a flat 1024 bytes for all others. Apply
// uses it, so it must stay stable.
func (p *SchedulePlan) Size() int { return 1024 + len(p.Cron) + len(p.Input) + len(p.Metadata) }

// SameTimes reports whether two plans have the same expression and zone.
func (p *SchedulePlan) SameTimes(q *SchedulePlan) bool { return p.Cron == q.Cron && p.Zone == q.Zone }

// Schedule is a schedule as the API shows it.
type Schedule struct {
	ID ScheduleID `json:"scheduleId"`
	SchedulePlan
	Paused bool `json:"paused"`
	// Next has the next three times, also during a pause.
	Next      []Time `json:"next"`
	LastRunID RunID  `json:"lastRunId,omitempty"`
	// ExpiresAt is when the access key that has set the schedule expires, or 0. From then on, the schedule creates no runs.
	ExpiresAt Time `json:"expiresAt,omitempty"`
	// Skipped counts the consecutive scheduled times that got no run, because the last run was still open or the key had expired.
	Skipped uint64 `json:"skipped,omitempty"`
	// Blocked says that the last run, or a retry of it, is open. Until it ends, the next times get no run.
	Blocked bool `json:"blocked,omitempty"`
}

// SchedulePage is a part of the list of schedules, in order of their ids. Its JSON is part of the API.
type SchedulePage struct {
	Schedules  []Schedule `json:"schedules"`
	NextCursor string     `json:"nextCursor,omitempty"`
}

// CodeScheduleNotFound is the code of [ScheduleNotFound].
const CodeScheduleNotFound = "schedule_not_found"

// ErrScheduleNotFound is a [ScheduleNotFound] for errors.Is.
var ErrScheduleNotFound error = &ScheduleNotFound{}

// ScheduleNotFound: no schedule has that id.
type ScheduleNotFound struct{}

// Code is schedule_not_found.
func (*ScheduleNotFound) Code() string { return CodeScheduleNotFound }

// Error returns the reason.
func (*ScheduleNotFound) Error() string { return "no such schedule" }

// Is matches any [ScheduleNotFound].
func (e *ScheduleNotFound) Is(t error) bool { return sameCode(e, t) }
