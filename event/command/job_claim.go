package command

import "github.com/runlog/runlog/event"

// The commands with which the leader serves a [Claim], and their result.

// ClaimRuns gives runs to a holder, each with a new lease. Apply skips a run that has changed since it was picked, or
// whose limit is reached. Result.Claim lists the others. A retry with the same key gets the same leases.
type ClaimRuns struct {
	Holder  event.HolderID
	Agent   event.AgentName
	LeaseMs int64
	// TakeoverMs is [Claim.TakeoverMs].
	TakeoverMs int64
	// MaxTakeovers is how many of its hosts a run may crash. After one more, the run fails, and is not in the result.
	MaxTakeovers int
	Key          event.IdempotencyKey
	Picks        []Pick
}

// Kind returns the command's number.
func (*ClaimRuns) Kind() Kind { return KindClaimRuns }

// Pick is a run that the leader has chosen for a claim.
type Pick struct {
	Run   event.RunID
	Epoch event.Epoch // before the claim
	// Company is set if the run's last host has died. It counts the runs on that host that are as likely as this one to have
	// crashed it, including this one. So 1 puts the blame on this run alone. 0 also means "not known". See [Suspicion.AfterDeath].
	Company int
}

// ClaimNewRuns is [ClaimRuns] for runs that are created by earlier commands of the same entry. The leader adds it for a
// claim that waits, so that creation and claim need only one commit. Apply skips a run that its command has not
// created, or that is not ready.
type ClaimNewRuns struct {
	Holder     event.HolderID
	Agent      event.AgentName
	LeaseMs    int64
	TakeoverMs int64
	Key        event.IdempotencyKey
	Runs       []NewRun
}

// Kind returns the command's number.
func (*ClaimNewRuns) Kind() Kind { return KindClaimNewRuns }

// NewRun is a run, and the position of the command in the entry that creates it.
type NewRun struct {
	Run      event.RunID
	Position int
}

// ClaimResult is the result of [ClaimRuns] and [ClaimNewRuns].
type ClaimResult struct {
	Runs []Claimed
	Now  event.Time // the log's time
}

// Claimed returns the runs that a claim has got.
func (r Result) Claimed() []Claimed {
	if r.Claim == nil {
		return nil
	}
	return r.Claim.Runs
}

// Claimed is a run that a claim has got. Its JSON is part of the API.
type Claimed struct {
	RunID      event.RunID     `json:"runId"`
	ThreadID   event.ThreadID  `json:"threadId"`
	Agent      event.AgentName `json:"agent,omitempty"`
	Epoch      event.Epoch     `json:"epoch"`
	Tail       event.Offset    `json:"tail"`
	TakeoverMs int64           `json:"takeoverMs"`
	// Takeovers is the number of deaths of hosts for which the run is blamed.
	Takeovers int `json:"takeovers"`
	// CallerRunID is set if another run waits for the result of this one.
	CallerRunID event.RunID `json:"callerRunId,omitempty"`
	// CallerStatus is set for a deferred child, which is a child that starts only when its caller has ended.
	CallerStatus event.Status `json:"callerStatus,omitempty"`
	Limit        event.Limit  `json:"limit,omitzero"`
	// RetryOf and FirstRunID are those of the [event.Run]. CreatedBy is that of the first run.
	RetryOf    event.RunID   `json:"retryOf,omitempty"`
	FirstRunID event.RunID   `json:"firstRunId,omitempty"`
	CreatedBy  event.Creator `json:"createdBy,omitzero"`
	event.Job                // what the run passes on to its children and retries, such as its priority
}
