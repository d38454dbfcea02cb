package event

// This file has what decides when a run gets a host: its agent, its concurrency limit, and what it waits for. With these, runs
// serve as the jobs of a job queue.

// AgentName says which hosts may get a run. It has the same form as a [RunID].
type AgentName string

// Limit is a concurrency limit: it bounds how many runs have a host at the same time. Its JSON is part of the API.
type Limit struct {
	// Key names the runs that count. It has the same form as a [RunID], and belongs to the tenant of the run's thread.
	Key string `json:"key"`
	// Max is the number of such runs with a host at which this run waits.
	Max int `json:"max"`
}

// LimitKey is the key of a [Limit] in its tenant.
type LimitKey struct{ Tenant, Key string }

// In returns the key of the limit for a run of that thread.
func (l Limit) In(thread ThreadID) LimitKey { return LimitKey{Tenant(thread), l.Key} }

// Limits for runs that wait.
const (
	MaxQueuedRuns = 100                       // of one thread
	MaxStartMs    = 400 * 24 * 60 * 60 * 1000 // how far ahead a run can start
	MaxLimit      = 1_000_000                 // the highest [Limit.Max]
)

// WaitReason is what a run without a host waits for.
type WaitReason string

// The reasons.
const (
	WaitThread  WaitReason = "thread"  // older runs of its thread are open
	WaitTime    WaitReason = "time"    // its start time has not come, or it sleeps
	WaitMessage WaitReason = "message" // it waits for a queued run of its thread
	WaitCalls   WaitReason = "calls"   // it waits for runs that it has called
	WaitCaller  WaitReason = "caller"  // it is a deferred child, which starts only after the run that created it has ended
	WaitLimit   WaitReason = "limit"   // its limit is reached
	WaitPause   WaitReason = "pause"   // its agent is paused
	WaitHost    WaitReason = "host"    // it is ready, and a claim can get it
)

// Wait says why a run has no host. Its JSON is part of the API.
type Wait struct {
	For   WaitReason `json:"for"`
	Until Time       `json:"until,omitempty"` // when the wait ends at the latest
}
