package command

import "github.com/runlog/runlog/event"

// Command is one change proposed to the state machine. One Raft [Entry] carries many, and each gets a [Result].
// kinds.go lists all commands.
type Command interface {
	Kind() Kind
}

// Entry is what one Raft log entry holds: a group of commands that share a log time.
type Entry struct {
	// Time is the leader's clock when it formed the group. Apply makes sure that log time never goes back.
	Time     event.Time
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
	Refusal event.Refusal
	// Appended is the result of an Append. Its Duplicate is also set for a CreateRun that repeats the key of the run's creation.
	Appended Appended
	// Created reports that a CreateRun created the run. It is also set if that request is repeated.
	Created bool
	// Run is the run directly after a CreateRun or PatchRun. Its Error, Outcome, Usage and Result are not set, because
	// they are read from the terminal event.
	Run *event.Run
	// Claim is the result of a ClaimRuns.
	Claim *ClaimResult
	// Metadata is the result of a PatchThread.
	Metadata string
	// LockEpoch is the result of an AcquireLock.
	LockEpoch event.Epoch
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
	FirstOffset event.Offset
	// Tail is the tail after the append. For a duplicate, it is the tail after the first write.
	Tail      event.Offset
	Duplicate bool
	// Forgotten reports that a duplicate is so old that its offsets are no longer known. FirstOffset is then 0, and
	// Tail is the current tail.
	Forgotten       bool
	CancelRequested bool
}
