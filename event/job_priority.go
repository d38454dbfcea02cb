package event

import (
	"cmp"
	"slices"
)

// Job is what a run passes on to its children, its retries and the runs that resume it, so that the queue treats them alike.
// Runs from before [command.LevelJobs] lack it. Its JSON is part of the API.
type Job struct {
	// KeepWaiting lets the run wait for a host without a time limit (it has no takeover window), so it never ends as lost.
	KeepWaiting bool     `json:"keepWaiting,omitempty"`
	Priority    Priority `json:"priority,omitempty"`
	// ScheduledAt is the time of day for which a schedule has created the run, or 0.
	ScheduledAt Time `json:"scheduledAt,omitempty"`
}

// Inheriting returns j with the values of from that j has not chosen itself.
func (j Job) Inheriting(from Job) Job {
	return Job{j.KeepWaiting || from.KeepWaiting, cmp.Or(j.Priority, from.Priority), cmp.Or(j.ScheduledAt, from.ScheduledAt)}
}

// Priority orders the ready runs of one tenant. A run with the empty value inherits one, or counts as [PriorityNormal].
type Priority string

// The priorities.
const (
	PriorityLow    Priority = "low"
	PriorityNormal Priority = "normal"
	PriorityHigh   Priority = "high"
)

// Valid reports whether p is one of the priorities, or empty.
func (p Priority) Valid() bool {
	return slices.Contains([]Priority{"", PriorityLow, PriorityNormal, PriorityHigh}, p)
}

// Rank returns -1, 0 or 1. A claim gets the run with the higher rank first.
func (p Priority) Rank() int {
	switch p {
	case PriorityLow:
		return -1
	case PriorityHigh:
		return 1
	}
	return 0
}
