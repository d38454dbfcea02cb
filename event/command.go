package event

// Command is one change proposed to the state machine. One Raft [Entry] carries many, and each gets a [Result]. This file has
// the basic commands about runs. command_kinds.go lists all commands.
type Command interface {
	Kind() Kind
}

// LeaderStart is the first command of a new leader. Entry.Time is set to the new leader's clock only here. If the
// cluster has no id yet, LeaderStart also gives it one.
type LeaderStart struct {
	Term      uint64
	ClusterID string
}

// Append is the command for a [Batch]. *Append implements Command.
type Append struct{ Batch }

// CreateRun creates a run. If Holder is set, it can also acquire an existing run.
type CreateRun struct {
	Run     RunID // never empty: set before the command is proposed
	Thread  ThreadID
	Parent  RunID
	Grammar Grammar
	// Started is the RUN_STARTED event to write at offset 0. If it is nil, no event is written.
	Started *Event
	// Holder acquires the run's lease for LeaseMs. If it is empty, the run gets no lease.
	Holder  HolderID
	LeaseMs int64
	// TakeoverMs is the takeover window: how long the run can be without a live lease before the cluster ends it.
	// If it is nil and the run has no lease, the run never ends by itself.
	TakeoverMs *int64
	// RejectBusy rejects the command if the thread has an open run.
	RejectBusy bool
	// Metadata is a JSON object from the creator, or nil.
	Metadata []byte
	// Key identifies a repeated request: [HashKey] of its Idempotency-Key, or zero.
	Key IdempotencyKey
	// RetainMs is how long a new run is kept after its end, or [RetainForever]. If it is nil, the cluster's retention
	// applies.
	RetainMs *int64

	// The fields below are for a run that a claim will get. They need Started, and no Holder.

	// Agent is the name of the claims that can get the run.
	Agent AgentName
	// Enqueue lets the run wait until all older runs of its thread have ended. Interrupt does the same, and cancels those
	// runs.
	Enqueue, Interrupt bool
	// StartAt lets the run wait until that time.
	StartAt Time
	// SentAt is the caller's clock when it sent StartAt, or 0 if that is not known. With it, the run does not start too early if
	// the clocks of the caller and the cluster differ: see [Clock.LogTime].
	SentAt Time
	// Limit is a concurrency limit: the run waits while too many others have a host. If Limit has no key, it limits nothing.
	Limit Limit
	// Caller is the run whose host creates this one as its child, with CallerEpoch. The ids must be those of [CallID.Thread].
	Caller      RunID
	CallerEpoch Epoch
	// Retry makes the run continue Parent, which must have failed. The run then gets the settings and the metadata of Parent.
	// If Parent has a retry already, the result is that run.
	Retry bool

	// Sender is the credential of the request. It is nil in a cluster without access control.
	Sender *Sender
	// KnowsRetries says that Holder supports retries. Only then can it acquire an existing run that is a retry.
	KnowsRetries bool

	// TimeoutMs is the time that a new run may take, or 0. With a Caller, it is the time of the call.
	TimeoutMs int64
	// DeferOn lets a child wait until Caller has ended. It has the final statuses of Caller after which the child runs. After any
	// other status, the child is skipped. 0 means an ordinary child.
	DeferOn StatusSet
	// Force accepts a Retry although later work may have undone steps of Parent.
	Force bool
	// Deferred has a copy of each deferred child of Parent. The host of a Retry does not defer them again, because it finds
	// those steps finished.
	Deferred []DeferredChild

	// Job has the settings that a run passes on to its children, its retries and the runs that resume it, such as the priority. It
	// needs Started, and no Holder. If the new run is one of these, it inherits the settings that the command leaves unset.
	Job

	// Recorded has the times of a run that has happened earlier. Only the tagged encoding has it.
	Recorded RecordedTimes

	// Append has step records for Caller, which are written together with its deferred child: both or neither. The result is
	// that of the append. Only the tagged encoding has it.
	Append *Batch

	// Tagged selects the encoding with tagged fields. [AtLevel] sets it when the command is proposed.
	Tagged bool
}

// DeferredChild is a deferred child that is created together with a retry of its caller. Its thread has the same id.
type DeferredChild struct {
	Run       RunID
	Started   Event
	Agent     AgentName
	Limit     Limit
	TimeoutMs int64
	On        StatusSet
}

// Waits reports whether the command says which hosts get the run, or when.
func (c CreateRun) Waits() bool {
	return c.Agent != "" || c.Enqueue || c.Interrupt || c.StartAt != 0 || c.Limit != (Limit{}) || c.Caller != "" || c.Retry ||
		c.Job != Job{}
}

// IdempotencyKey is a hash of an Idempotency-Key and of the operation that it was used for. Zero means no key.
type IdempotencyKey [16]byte

// PatchRun merges a JSON merge patch (RFC 7396) into a run's metadata, changes its retention, or both.
type PatchRun struct {
	Run    RunID
	Epoch  *Epoch       // checked if the request named one
	Patch  []byte       // can be empty if Retain is set: then the metadata stays
	Retain *RetainPatch // nil: the retention time stays
}

// DeleteRun deletes an ended run and leaves a tombstone, so its id stays in use.
type DeleteRun struct {
	Run RunID
}

// Kind returns the command's number.
func (LeaderStart) Kind() Kind { return KindLeaderStart }

// Kind returns the command's number.
func (a *Append) Kind() Kind {
	if a.Sender != nil {
		return KindSignedAppend
	}
	return KindAppend
}

// Kind returns the command's number. Below [LevelSafeDefaults], that is the oldest kind that has all fields in use. In the names
// of these kinds, "Signed" refers to Sender, and "Ending" to timeouts and deferred children.
func (c CreateRun) Kind() Kind {
	switch {
	case c.Tagged || c.Append != nil:
		return KindCreateTaggedRun
	case c.Job != Job{}:
		return KindCreateJobRun
	case c.TimeoutMs != 0 || c.DeferOn != 0 || c.Force || len(c.Deferred) > 0 || c.SentAt != 0:
		return KindCreateEndingRun
	case c.Sender != nil || c.Retry || c.KnowsRetries:
		return KindCreateSignedRun
	case c.Waits():
		return KindCreateWaitingRun
	case c.RetainMs != nil:
		return KindCreateRetainedRun
	}
	return KindCreateRun
}

// Kind returns the command's number.
func (c PatchRun) Kind() Kind {
	if c.Retain != nil {
		return KindPatchRetainedRun
	}
	return KindPatchRun
}

// Kind returns the command's number.
func (DeleteRun) Kind() Kind { return KindDeleteRun }

// Entry is what one Raft log entry holds: a group of commands that share a log time.
type Entry struct {
	// Time is the leader's clock when it formed the group. Apply makes sure that log time never goes back.
	Time     Time
	Commands []Command
}

// Limits of one entry.
const (
	MaxEntryCommands = 4096
	MaxEntryBytes    = 1 << 20 // the [Size] of its commands; a command that would exceed this goes into the next entry
)

// Result is what Apply returns for one command.
type Result struct {
	// Refusal is set if nothing was written.
	Refusal Refusal
	// Appended is the result of an Append. Its Duplicate is also set for a CreateRun that repeats the key of the run's creation.
	Appended Appended
	// Created reports that a CreateRun created the run. It is also set if that request is repeated.
	Created bool
	// Run is the run directly after a CreateRun or PatchRun. Its Error, Outcome, Usage and Result are not set, because
	// they are read from the terminal event.
	Run *Run
	// Claim is the result of a ClaimRuns.
	Claim *ClaimResult
	// Metadata is the result of a PatchThread.
	Metadata string
	// LockEpoch is the result of an AcquireLock.
	LockEpoch Epoch
	// Stream is the result of a command about a plain stream.
	Stream *StreamResult
	// Subscription is the subscription after a command that changes one. NextWake says that an AckWake ended one wake
	// and started another.
	Subscription *Subscription
	NextWake     bool
	// Index is the index of the log entry that made the result visible.
	Index uint64
}

// Appended is the result of an append that was accepted, now or earlier.
type Appended struct {
	FirstOffset Offset
	// Tail is the tail after the append. For a duplicate, it is the tail after the first write.
	Tail      Offset
	Duplicate bool
	// Forgotten reports that a duplicate is so old that its offsets are no longer known. FirstOffset is then 0, and
	// Tail is the current tail.
	Forgotten       bool
	CancelRequested bool
}

// MaxMetadataBytes is the maximum size of the metadata of a run or a thread.
const MaxMetadataBytes = 64 << 10
