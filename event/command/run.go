package command

import "github.com/runlog/runlog/event"

// This file has the basic commands about runs.

// Append is the command for an [event.Batch]. *Append implements Command.
type Append struct{ event.Batch }

// CreateRun creates a run. If Holder is set, it can also acquire an existing run.
type CreateRun struct {
	Run     event.RunID // never empty: set before the command is proposed
	Thread  event.ThreadID
	Parent  event.RunID
	Grammar event.Grammar
	// Started is the RUN_STARTED event to write at offset 0. If it is nil, no event is written.
	Started *event.Event
	// Holder acquires the run's lease for LeaseMs. If it is empty, the run gets no lease.
	Holder  event.HolderID
	LeaseMs int64
	// TakeoverMs is the takeover window: how long the run can be without a live lease before the cluster ends it.
	// If it is nil and the run has no lease, the run never ends by itself.
	TakeoverMs *int64
	// RejectBusy rejects the command if the thread has an open run.
	RejectBusy bool
	// Metadata is a JSON object from the creator, or nil.
	Metadata []byte
	// Key identifies a repeated request: [HashKey] of its Idempotency-Key, or zero.
	Key event.IdempotencyKey
	// RetainMs is how long a new run is kept after its end, or [event.RetainForever]. If it is nil, the cluster's retention
	// applies.
	RetainMs *int64

	// The fields below are for a run that a claim will get. They need Started, and no Holder.

	// Agent is the name of the claims that can get the run.
	Agent event.AgentName
	// Enqueue lets the run wait until all older runs of its thread have ended. Interrupt does the same, and cancels those
	// runs.
	Enqueue, Interrupt bool
	// StartAt lets the run wait until that time.
	StartAt event.Time
	// SentAt is the caller's clock when it sent StartAt, or 0 if that is not known. With it, the run does not start too early if
	// the clocks of the caller and the cluster differ: see [Clock.LogTime].
	SentAt event.Time
	// Limit is a concurrency limit: the run waits while too many others have a host. If Limit has no key, it limits nothing.
	Limit event.Limit
	// Caller is the run whose host creates this one as its child, with CallerEpoch. The ids must be those of [childrun.CallID.Thread].
	Caller      event.RunID
	CallerEpoch event.Epoch
	// Retry makes the run continue Parent, which must have failed. The run then gets the settings and the metadata of Parent.
	// If Parent has a retry already, the result is that run.
	Retry bool

	// Sender is the credential of the request. It is nil in a cluster without access control.
	Sender *event.Sender
	// KnowsRetries says that Holder supports retries. Only then can it acquire an existing run that is a retry.
	KnowsRetries bool

	// TimeoutMs is the time that a new run may take, or 0. With a Caller, it is the time of the call.
	TimeoutMs int64
	// DeferOn lets a child wait until Caller has ended. It has the final statuses of Caller after which the child runs. After any
	// other status, the child is skipped. 0 means an ordinary child.
	DeferOn event.StatusSet
	// Force accepts a Retry although later work may have undone steps of Parent.
	Force bool
	// Deferred has a copy of each deferred child of Parent. The host of a Retry does not defer them again, because it finds
	// those steps finished.
	Deferred []DeferredChild

	// Job has the settings that a run passes on to its children, its retries and the runs that resume it, such as the priority. It
	// needs Started, and no Holder. If the new run is one of these, it inherits the settings that the command leaves unset.
	event.Job

	// Recorded has the times of a run that has happened earlier.
	Recorded event.RecordedTimes

	// Append has step records for Caller, which are written together with its deferred child: both or neither. The result is
	// that of the append.
	Append *event.Batch
}

// DeferredChild is a deferred child that is created together with a retry of its caller. Its thread has the same id.
type DeferredChild struct {
	Run       event.RunID
	Started   event.Event
	Agent     event.AgentName
	Limit     event.Limit
	TimeoutMs int64
	On        event.StatusSet
}

// Waits reports whether the command says which hosts get the run, or when.
func (c CreateRun) Waits() bool {
	return c.Agent != "" || c.Enqueue || c.Interrupt || c.StartAt != 0 || c.Limit != (event.Limit{}) || c.Caller != "" || c.Retry ||
		c.Job != event.Job{}
}

// PatchRun merges a JSON merge patch (RFC 7396) into a run's metadata, changes its retention, or both.
type PatchRun struct {
	Run    event.RunID
	Epoch  *event.Epoch // checked if the request named one
	Patch  []byte       // can be empty if Retain is set: then the metadata stays
	Retain *RetainPatch // nil: the retention time stays
}

// DeleteRun deletes an ended run and leaves a tombstone, so its id stays in use.
type DeleteRun struct {
	Run event.RunID
}

// Kind returns the command's number.
func (a *Append) Kind() Kind {
	if a.Sender != nil {
		return KindSignedAppend
	}
	return KindAppend
}

// Kind returns the command's number. Stored entries can have older kinds: see run_create_untagged_codec.go.
func (CreateRun) Kind() Kind { return KindCreateTaggedRun }

// Kind returns the command's number.
func (c PatchRun) Kind() Kind {
	if c.Retain != nil {
		return KindPatchRetainedRun
	}
	return KindPatchRun
}

// Kind returns the command's number.
func (DeleteRun) Kind() Kind { return KindDeleteRun }

// UnscopedID is a marker in stored entries, for a run that was created while its cluster was upgraded to [LevelEndings].
//
// A run's id can be derived from the request's Idempotency-Key. Below that level, the id depended on this header alone: it was
// "unscoped". From that level on, it also depends on the header's scope. If a command with an unscoped id had been applied after
// the upgrade, a retry of the request could have created a second run under the scoped id. So Apply then rejects a command that
// has the marker, with [event.ErrStaleVerdict].
//
// The marker is a value of [CreateRun].LeaseMs, which a command without a holder does not use.
const UnscopedID = -1
