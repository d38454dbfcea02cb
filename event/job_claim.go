package event

import (
	"slices"
	"strings"
)

// A host gets work with a claim. The leader picks ready runs for the claim, and proposes a command that gives the host their
// leases. This file has the request, these commands, and their result.
//
// The lessor is the leader's loop that keeps all leases, and picks the runs. A run's takeover window is how long it can be
// without a live lease before the cluster ends it.

// MaxClaimedRuns is the number of runs that one claim can get.
const MaxClaimedRuns = 1000

// Claim is the request of a host for ready runs. The leader chooses a [Pick] for each run, and [ClaimRuns] acquires those.
type Claim struct {
	Holder HolderID
	Agent  AgentName
	// Instance is the host's process. It does not get the runs that it has given back: see [GiveBack].
	Instance Instance
	// Reach lists the runs that the host wants and may write.
	Reach []Reach
	// Max is the number of runs that the host can take. With 0, the claim only shows that the host is alive.
	Max     int
	LeaseMs int64
	// Key identifies the claim and its retries. It is never zero.
	Key IdempotencyKey
	// TakeoverMs is the takeover window of runs that have none.
	TakeoverMs int64
	// Checked is the index of a log entry at which the host's credential was valid. If no access key has changed since, the
	// leader may give a waiting claim the leases of runs in the entry that creates them: see [ClaimNewRuns]. 0 forbids that, so
	// the claim gets runs only through [ClaimRuns].
	Checked uint64
	// Leaves says that the host's process (Instance) takes no more runs. This ends its other claims. It then no longer counts
	// as a live host, which would keep the cluster from sending the webhook that wakes hosts.
	Leaves bool
}

// Covers reports whether a run is within the reach of the claim.
func (c *Claim) Covers(thread ThreadID, run RunID) bool {
	return slices.ContainsFunc(c.Reach, func(r Reach) bool { return r.Covers(thread, run) })
}

// Reach is a filter for runs: it selects them by prefixes of their ids and of their threads' ids. An empty prefix matches all.
type Reach struct {
	// Threads is the beginning of the ids of their threads, or the whole id if OneThread is set.
	Threads   string
	OneThread bool
	// Runs is the beginning of their own ids.
	Runs string
}

// Covers reports whether a run is in the set.
func (r Reach) Covers(thread ThreadID, run RunID) bool {
	return strings.HasPrefix(string(thread), r.Threads) && (!r.OneThread || len(thread) == len(r.Threads)) && strings.HasPrefix(string(run), r.Runs)
}

// Pick is a run that the leader has chosen for a claim.
type Pick struct {
	Run   RunID
	Epoch Epoch // before the claim
	// Company is the number of suspects for the death of the run's last host: the runs on that host that are as likely as this
	// one to have caused it, including this one. It is 0 if no host has died, or if the number is not known. See
	// [Suspicion.AfterDeath].
	Company int
}

// ClaimRuns gives runs to a holder, each with a new lease. Apply skips a run that has changed since it was picked, or
// whose limit is reached. Result.Claim lists the others. A retry with the same key gets the same leases.
type ClaimRuns struct {
	Holder  HolderID
	Agent   AgentName
	LeaseMs int64
	// TakeoverMs is the takeover window of runs that have none.
	TakeoverMs int64
	// MaxTakeovers is how many deaths can count against a run. At the next one the run fails, and is not in the result.
	MaxTakeovers int
	Key          IdempotencyKey
	Picks        []Pick
}

// ClaimNewRuns is [ClaimRuns] for runs that are created by earlier commands of the same entry. The leader adds it for a
// claim that waits, so that creation and claim need only one commit. Apply skips a run that its command has not
// created, or that is not ready.
type ClaimNewRuns struct {
	Holder     HolderID
	Agent      AgentName
	LeaseMs    int64
	TakeoverMs int64
	Key        IdempotencyKey
	Runs       []NewRun
}

// NewRun is a run, and the position of the command in the entry that creates it.
type NewRun struct {
	Run      RunID
	Position int
}

// Kind returns the command's number.
func (*ClaimNewRuns) Kind() Kind { return KindClaimNewRuns }

// ClaimResult is the result of [ClaimRuns] and [ClaimNewRuns].
type ClaimResult struct {
	Runs []Claimed
	Now  Time // the log's time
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
	RunID      RunID     `json:"runId"`
	ThreadID   ThreadID  `json:"threadId"`
	Agent      AgentName `json:"agent,omitempty"`
	Epoch      Epoch     `json:"epoch"`
	Tail       Offset    `json:"tail"`
	TakeoverMs int64     `json:"takeoverMs"`
	// Takeovers is the number of deaths that count against the run.
	Takeovers int `json:"takeovers"`
	// CallerRunID is set if another run waits for the result of this one.
	CallerRunID RunID `json:"callerRunId,omitempty"`
	// CallerStatus is set for a deferred child, which is a child that starts only when its caller has ended.
	CallerStatus Status `json:"callerStatus,omitempty"`
	Limit        Limit  `json:"limit,omitzero"`
	// RetryOf and FirstRunID are those of the [Run]. CreatedBy is that of the first run.
	RetryOf    RunID   `json:"retryOf,omitempty"`
	FirstRunID RunID   `json:"firstRunId,omitempty"`
	CreatedBy  Creator `json:"createdBy,omitzero"`
	Job                // what the run passes on to its children and retries, such as its priority
}

// StartRun is the lessor's verdict that the time has come for which a run waits. Apply refuses it (StaleVerdict) if the
// log's time is earlier.
type StartRun struct{ Run RunID }

// Kind returns the command's number.
func (*ClaimRuns) Kind() Kind { return KindClaimRuns }

// Kind returns the command's number.
func (StartRun) Kind() Kind { return KindStartRun }

// Offer is what the lessor must know about a run that claims can get.
type Offer struct {
	Thread ThreadID
	// Order is the run's position in the queue for claims. Usually that is the order of creation. But a run that has called
	// children comes directly after its newest child. No two runs have the same value. It is 0 if no claim can get the run.
	Order uint64
	// Since is the time of the run's last change.
	Since Time
	// Key is that of the request that got the present epoch.
	Key      IdempotencyKey
	Dispatch *Dispatch
}
