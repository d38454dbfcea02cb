package event

import "encoding/json"

// Status is the status of a run.
type Status string

// The statuses of a run. All except StatusRunning mean that the run has ended.
const (
	StatusRunning   Status = "running"
	StatusCompleted Status = "completed" // RUN_FINISHED
	StatusWaiting   Status = "waiting"   // RUN_FINISHED with an interrupt outcome
	StatusCancelled Status = "cancelled" // RUN_FINISHED with outcome cancelled
	StatusFailed    Status = "failed"    // RUN_ERROR
	StatusLost      Status = "lost"      // ended by the cluster: RUN_ERROR with code host_lost
)

// Grammar says which sequences of events a run accepts.
type Grammar string

// GrammarStrict accepts what the published AG-UI verifier accepts, and never lets an open id start again.
// GrammarLenient accepts everything except events after a terminal event.
const (
	GrammarStrict  Grammar = "strict"
	GrammarLenient Grammar = "lenient"
)

// LeaseState is the state of a run's lease.
type LeaseState string

// The states of a lease. "lapsed" means that it has expired, and "released" that its holder has given it up.
const (
	LeaseStateHeld     LeaseState = "held"
	LeaseStateLapsed   LeaseState = "lapsed"
	LeaseStateReleased LeaseState = "released"
)

// HasSlot reports whether a run with this lease uses a concurrency slot of its [Limit]. A run with an expired lease does,
// because its host may still work.
func (s LeaseState) HasSlot() bool { return s == LeaseStateHeld || s == LeaseStateLapsed }

// Lease is the right to write to a run, as readers see it.
type Lease struct {
	Holder  HolderID   `json:"holder"`
	LeaseMs int64      `json:"leaseMs"`
	State   LeaseState `json:"state"`
	// ExpiresInMs is known only to the leader, so it is often absent.
	ExpiresInMs *int64 `json:"expiresInMs,omitempty"`
}

// EpochHolder is a holder of a run, and the epoch that it got.
type EpochHolder struct {
	Epoch  Epoch    `json:"epoch"`
	Holder HolderID `json:"holder"`
}

// Open lists the messages and tool calls that a run has started and not finished, in order of starting.
type Open struct {
	Messages  []string `json:"messages"`
	ToolCalls []string `json:"toolCalls"`
}

// HasError reports whether a run with this status has failed or is lost, and so has ended with a RUN_ERROR.
func (s Status) HasError() bool { return s == StatusFailed || s == StatusLost }

// RunError is the content of a RUN_ERROR.
type RunError struct {
	Message string `json:"message"`
	Code    string `json:"code,omitempty"`
}

// Run is a run as readers see it. Its JSON is part of the API.
type Run struct {
	RunID       RunID    `json:"runId"`
	ThreadID    ThreadID `json:"threadId"`
	ParentRunID RunID    `json:"parentRunId,omitempty"`
	Status      Status   `json:"status"`
	Ended       bool     `json:"ended"`
	Epoch       Epoch    `json:"epoch"`
	Tail        Offset   `json:"tail"`
	Lease       *Lease   `json:"lease"`
	// TakeoverMs is how long the run can be without a live lease. If it is nil, the run never ends by itself.
	// KeepWaiting overrides it.
	TakeoverMs      *int64          `json:"takeoverMs"`
	StartedAt       Time            `json:"startedAt"`
	UpdatedAt       Time            `json:"updatedAt"`
	EndedAt         *Time           `json:"endedAt,omitempty"`
	TerminalOffset  *Offset         `json:"terminalOffset,omitempty"`
	Error           *RunError       `json:"error,omitempty"` // a list has only the beginning of a long one
	Outcome         json.RawMessage `json:"outcome,omitempty"`
	Usage           json.RawMessage `json:"usage,omitempty"`
	Result          json.RawMessage `json:"result,omitempty"`
	ResultTypes     json.RawMessage `json:"resultTypes,omitempty"` // see [childrun.TypesKey]
	CancelRequested bool            `json:"cancelRequested,omitempty"`
	Grammar         Grammar         `json:"grammar"`
	Open            *Open           `json:"open,omitempty"` // absent in lists
	Metadata        json.RawMessage `json:"metadata,omitempty"`
	// Recorded is set if the run has happened before it was written to the log.
	Recorded RecordedTimes `json:"recorded,omitzero"`
	// RetainMs is how long the run is kept after its end, or [RetainForever]. If it is nil, the cluster's retention
	// applies.
	RetainMs *int64 `json:"retainMs,omitempty"`
	// EarlierHolders are the holders before the present one, oldest first. Only the last eight are known.
	EarlierHolders []EpochHolder `json:"earlierHolders,omitempty"`
	// Agent, StartAt and Limit say which hosts may get the run, and when: see [command.CreateRun].
	Agent   AgentName `json:"agent,omitempty"`
	StartAt Time      `json:"startAt,omitempty"`
	Limit   *Limit    `json:"limit,omitempty"`
	// Job has the settings that the run passes on to its children and retries, such as its priority.
	Job
	// Wait is set if the run was created for a host to execute, and has no host now.
	Wait *Wait `json:"wait,omitempty"`
	// Skipped says that the run has ended while it was queued, and is no part of a history. There are three causes: it was
	// cancelled, another run (TakenBy) has taken its messages, or it is a deferred child that was not needed.
	Skipped bool  `json:"skipped,omitempty"`
	TakenBy RunID `json:"takenBy,omitempty"`
	// CallerRunID is the run that has called this one.
	CallerRunID RunID `json:"callerRunId,omitempty"`
	// DeferOn is set for a deferred child, which waits for the end of its caller. It runs only if the caller ends with one of
	// these statuses. CallerStatus is set when the caller has ended.
	DeferOn      StatusSet `json:"deferOn,omitempty"`
	CallerStatus Status    `json:"callerStatus,omitempty"`
	// TimeoutMs is the time that the run or its call may take. TimeoutAt is set when that time has begun.
	TimeoutMs int64 `json:"timeoutMs,omitempty"`
	TimeoutAt Time  `json:"timeoutAt,omitempty"`
	// StoppedBy is set if the cluster has stopped the run, or has ended its call while it waited for a decision.
	StoppedBy Stop `json:"stoppedBy,omitempty"`
	// CancelWaits is set while a cancel is requested, if the end of the run lets other work begin: it has a deferred child, a
	// limit or a schedule, or its agent has a concurrency. Its host should end it only when its own work has stopped.
	CancelWaits bool `json:"cancelWaits,omitempty"`
	// EndWaits has the statuses with which the end of this open run starts a deferred child. Before such an end, its host should
	// wait up to [DefaultCancelWithinMs] for work that is still running.
	EndWaits StatusSet `json:"endWaits,omitempty"`
	// Forced says that the run is a retry with force: it was accepted although later work may have undone the failed run's steps.
	Forced bool `json:"forced,omitempty"`
	// RetryOf is the failed run that this one continues. FirstRunID is the run with which the chain of retries began. A host
	// takes the input, the history and the keys of steps from that run.
	RetryOf    RunID `json:"retryOf,omitempty"`
	FirstRunID RunID `json:"firstRunId,omitempty"`
	// CreatedBy is set only in a secure cluster.
	CreatedBy *Creator `json:"createdBy,omitempty"`
	// PendingInterrupts is set if the status is waiting. It is the number of the run's interrupts that are still pending.
	PendingInterrupts *int `json:"pendingInterrupts,omitempty"`
	// Summary is set only in a list that was requested with summaries.
	Summary *Summary `json:"summary,omitempty"`
}

// MaxMetadataBytes is the maximum size of the metadata of a run or a thread.
const MaxMetadataBytes = 64 << 10

// DefaultCancelWithinMs is how long a holder has to follow a cancel, if the request does not say it.
const DefaultCancelWithinMs = 10_000
