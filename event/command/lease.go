package command

import "github.com/runlog/runlog/event"

// This file has the commands about leases, cancels and locks. Hosts send some of them. The others are verdicts of the lessor,
// the loop on the leader that decides when a lease or a takeover window has expired. The takeover window is how long a run can be
// without a live lease before the cluster ends it.

// AcquireLease makes Holder the run's holder with the next epoch, unless another holder's lease is live. Result.Run is
// the run after that.
type AcquireLease struct {
	Run     event.RunID
	Holder  event.HolderID
	LeaseMs int64
	// IfEpoch rejects the command (Fenced) if the run is at another epoch.
	IfEpoch *event.Epoch
	// Steal also takes the run if another holder's lease is live. It needs IfEpoch.
	Steal bool
	// Key identifies a repeated request. It gets the same epoch as the first one. Zero means no key.
	Key event.IdempotencyKey
	// Agent must be the name of the run's agent. Otherwise the command is rejected (NotReady).
	Agent event.AgentName
	// KnowsRetries must be set to get a run that is a retry. An older host would run all its steps again.
	KnowsRetries bool
}

// ReviveLease makes an expired lease live again, because its holder renewed it before another host acquired the run. It
// also records a longer lease time, because a new leader knows only what is in the log.
type ReviveLease struct {
	Run     event.RunID
	Epoch   event.Epoch
	LeaseMs int64 // 0: unchanged
}

// ReleaseLease gives up a lease. TakeoverMs is how long the run then waits for a new host, before the cluster ends it. If it
// is nil, the run waits for its own takeover window, but at least for [DefaultReleaseWindowMs].
type ReleaseLease struct {
	Run        event.RunID
	Epoch      event.Epoch
	TakeoverMs *int64
}

// DefaultReleaseWindowMs is the minimum time that a released run waits for a new host.
const DefaultReleaseWindowMs = 60_000

// ExpireLease is the lessor's verdict that a lease has expired. The run can still be taken over. Apply refuses a
// verdict (StaleVerdict) if the run's epoch or tail has changed, so an append that came first wins.
type ExpireLease struct {
	Run   event.RunID
	Epoch event.Epoch
	Tail  event.Offset
}

// ExpireRun is the lessor's verdict that the takeover window is over. In one entry, the cluster closes the run's open messages,
// tool calls and the like, and ends the run with RUN_ERROR, code host_lost. Apply refuses it in the same cases as ExpireLease,
// and also if closing would write more than MaxBytes.
type ExpireRun struct {
	Run      event.RunID
	Epoch    event.Epoch
	Tail     event.Offset
	MaxBytes uint64
}

// CancelRun is a request to end a run. The holder sees it in the responses to its next requests. The lessor enforces it
// if the holder has not ended the run after WithinMs, or if no lease is live. From [LevelClaims] on, the command itself
// ends a run that waits.
type CancelRun struct {
	Run      event.RunID
	Reason   string
	WithinMs int64
}

// EnforceCancel is the lessor's verdict that the holder did not follow a cancel. The cluster closes what is open and
// ends the run with RUN_FINISHED, outcome cancelled. Apply refuses it in the same cases as [ExpireRun], except for a
// changed tail: a holder that continues to write has not followed the cancel.
type EnforceCancel struct {
	Run      event.RunID
	Epoch    event.Epoch
	Tail     event.Offset
	MaxBytes uint64
}

// AcquireLock takes a lock that no other holder has. Result.LockEpoch is its epoch. It is larger than all earlier
// epochs of locks in the cluster.
type AcquireLock struct {
	Name    event.LockName
	Holder  event.HolderID
	LeaseMs int64
	Key     event.IdempotencyKey
}

// ReleaseLock gives up a lock.
type ReleaseLock struct {
	Name  event.LockName
	Epoch event.Epoch
}

// ExpireLock is the lessor's verdict that a lock's lease has expired.
type ExpireLock struct {
	Name  event.LockName
	Epoch event.Epoch
}

// Kind returns the command's number. Agent and KnowsRetries each need a kind of their own, because the older kinds lack them.
func (c AcquireLease) Kind() Kind {
	switch {
	case c.KnowsRetries:
		return KindAcquireAnyLease
	case c.Agent != "":
		return KindAcquireNamedLease
	}
	return KindAcquireLease
}

// Kind returns the command's number.
func (ReviveLease) Kind() Kind { return KindReviveLease }

// Kind returns the command's number.
func (ReleaseLease) Kind() Kind { return KindReleaseLease }

// Kind returns the command's number.
func (ExpireLease) Kind() Kind { return KindExpireLease }

// Kind returns the command's number.
func (ExpireRun) Kind() Kind { return KindExpireRun }

// Kind returns the command's number.
func (CancelRun) Kind() Kind { return KindCancelRun }

// Kind returns the command's number.
func (EnforceCancel) Kind() Kind { return KindEnforceCancel }

// Kind returns the command's number.
func (AcquireLock) Kind() Kind { return KindAcquireLock }

// Kind returns the command's number.
func (ReleaseLock) Kind() Kind { return KindReleaseLock }

// Kind returns the command's number.
func (ExpireLock) Kind() Kind { return KindExpireLock }

// LeaseView is what the lessor must know about one run or lock.
type LeaseView struct {
	// Run is the run, or the lock's name if Lock is set.
	Run  event.RunID
	Lock bool
	// Ended says that the run has ended or the lock is free. Then the lessor has nothing to decide.
	Ended   bool
	Epoch   event.Epoch
	Tail    event.Offset
	Holder  event.HolderID
	LeaseMs int64
	// State is empty if the run was never leased.
	State event.LeaseState
	// TakeoverMs is the current takeover window. If it is nil, the run never ends by itself.
	TakeoverMs *int64
	// Renewed says that the change renewed the lease: it was an acquisition or an append.
	Renewed bool
	// CancelRequested and CancelWithinMs describe a pending cancel.
	CancelRequested bool
	CancelWithinMs  int64
	// EndedBy is set only in the change by which the cluster ended the run. It is the run's new status: [event.StatusLost],
	// [event.StatusCancelled] or [event.StatusFailed].
	EndedBy event.Status
	// Offer describes a run that a claim (a host's request for work) can get, now or later. For any other run, Offer.Order is 0.
	Offer Offer
	// Agents is set in a view that is about no run: it has the present settings of all agents. Ended is set, too.
	Agents *Agents
	// Level is the cluster's level, and is set together with Agents. The rules for an agent's concurrency limit depend on it.
	Level event.Level
}

// Judged reports whether the lessor must watch the run or lock, because it may have to decide something about it.
func (v *LeaseView) Judged() bool {
	return !v.Ended && (v.State != "" || v.TakeoverMs != nil || v.CancelRequested || v.Offer.Order != 0)
}
