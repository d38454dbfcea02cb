package command

import (
	"slices"

	"github.com/runlog/runlog/event"
)

// A host gets work with a claim, such as "give me up to 10 runs of the agent support, in threads that begin with acme:". The leader
// compares the [Claim] with the [Offer] of each ready run, and proposes [ClaimRuns] for the runs that it picks. If no run is
// ready, the claim waits in the leader's memory.

// MaxClaimedRuns is the number of runs that one claim can get.
const MaxClaimedRuns = 1000

// Claim is the request of a host for ready runs.
type Claim struct {
	Holder event.HolderID
	Agent  event.AgentName
	// Instance is the host's process. It does not get the runs that it has given back: see [GiveBack].
	Instance Instance
	// Reach selects the runs that the host wants and may write. One of the filters must match.
	Reach []event.Reach
	// Max is the number of runs that the host can take. With 0, the claim only shows that the host is alive.
	Max     int
	LeaseMs int64
	// Key identifies the claim and its retries. It is never zero.
	Key event.IdempotencyKey
	// TakeoverMs is how long a run may be without a live lease before the cluster ends it. A run's own value comes first.
	TakeoverMs int64
	// Checked is the index of a log entry at which the host's credential was valid, or 0. The leader uses the shortcut
	// [ClaimNewRuns] only if it is set, and no access key has changed since that entry.
	Checked uint64
	// Leaves says that Instance takes no more runs, for example because it shuts down. Its other claims end, and it no longer
	// counts as a live host. That matters because the cluster wakes hosts with a webhook only if none is live.
	Leaves bool
}

// Covers reports whether a run is within the reach of the claim.
func (c *Claim) Covers(thread event.ThreadID, run event.RunID) bool {
	return slices.ContainsFunc(c.Reach, func(r event.Reach) bool { return r.Covers(thread, run) })
}

// Offer is what the leader must know about a run to pick it for a claim.
type Offer struct {
	Thread event.ThreadID
	// Order is the run's position in the queue for claims, or 0 if no claim can get the run. No two runs have the same position.
	// Runs are in order of creation, except that a run that has called children comes directly after its newest child.
	Order uint64
	// Since is the time of the run's last change.
	Since event.Time
	// Key is that of the request that got the present epoch.
	Key      event.IdempotencyKey
	Dispatch *Dispatch
}
