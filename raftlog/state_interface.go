package raftlog

import (
	"context"
	"io"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// State is the replicated state machine, as this package needs it. fsm.Machine implements it.
//
// Raft calls Apply, ApplyBatch, Snapshot and Restore from one goroutine. For each log entry, ApplyBatch returns a
// []command.Result with one result per command, or nil for a configuration entry. It skips entries up to Applied. The
// Persist method of the FSMSnapshot must not return before everything that was applied when Snapshot was called is on
// disk, because Raft then compacts the log. Restore must not return before the restored state is on disk. All other
// methods can be called from any goroutine.
type State interface {
	raft.BatchingFSM

	// Applied returns the index of the last log entry that the state includes.
	Applied() uint64
	// LastEntry returns the index and the term of that entry.
	LastEntry() (index, term uint64)
	// WaitApplied returns nil when Applied is at least index, or ctx's error.
	WaitApplied(ctx context.Context, index uint64) error
	// LogTime returns the time of the last applied entry. It never decreases.
	LogTime() event.Time
	// Clock estimates the log's time at this moment, and its offset from the time of day. It is never ahead of the leader's.
	Clock() command.Clock
	// ClusterID returns the id that the first LeaderStart set. It is empty before. LeaderStart is the first command of each leader.
	ClusterID() string
	// LeaderTerm returns the term of the last applied LeaderStart.
	LeaderTerm() uint64
	// StateHashAt returns a hash of everything that was applied up to the entry at index. It is the same on every
	// healthy node. It is not known for later entries and for very old ones.
	StateHashAt(index uint64) (hash uint64, known bool)
	// Roster returns what the cluster stores about itself: its members, and its level, the version of the rules. The value must
	// not be changed.
	Roster() *command.Roster
	// KeysChanged returns the index of the last log entry that changed an access key, or of a later one that is applied.
	KeysChanged() uint64
	// Export writes a consistent copy of the state for Restore, and returns its index.
	Export(ctx context.Context, w io.Writer) (index uint64, err error)
	// ExportBytes estimates the size of the keys and values that Export would write, before it compresses them.
	ExportBytes(ctx context.Context) (uint64, error)
	// WholeRecords reads a run, with the content of step records. If the outcome of an append is unknown, [Node.Propose] uses it
	// to find out whether the events are in the run.
	WholeRecords(ctx context.Context, run event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
	// RunHead reads a run, but none of its events. It is needed to say why a lease cannot be renewed.
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
	// Leases returns everything that the lessor, the leader's loop for leases, must check. These are the locks, the runs that
	// claims can get, and the open runs with a lease, a requested cancel or a takeover window (the time for which a run may lack
	// a live lease). Runs that cannot be read are returned as errors and do not affect the others.
	Leases() (views []command.LeaseView, unreadable []error)
	// OnLease sets a function that gets every change of what Leases returns, and the term of the entry with the change. It is
	// called on Raft's goroutine before readers can see the change. OnLease is called once, before the first entry. f must
	// neither block nor read the state.
	OnLease(f func(term uint64, changed []command.LeaseView))
	// AfterLease is like OnLease, but f is called when readers can see the change, and it may block.
	AfterLease(f func(term uint64, changed []command.LeaseView))
	// ClosingBytes returns how many bytes are written if the run ends with that status.
	ClosingBytes(ctx context.Context, run event.RunID, status event.Status) (uint64, error)
	// Overdue returns commands that end expired plain streams, and commands that purge runs after their retention
	// time, at most limit of each. Runs that cannot be read are returned as errors and do not affect the others.
	Overdue(limit int) (due []command.Command, unreadable []error)
	// OverdueWakes returns a command for each woken consumer of a subscription whose lease has expired.
	OverdueWakes() []command.ExpireWake
	// DueSchedules returns the commands for at most limit schedules whose time has come. Schedules whose times cannot be
	// computed are returned as errors and do not affect the others.
	DueSchedules(limit int) (due []command.Command, unusable []error)
	// Scrub slowly reads and checks everything that is stored. If it finds damage, the node stops, as after any other read.
	Scrub(ctx context.Context) error
	// Deletions returns a number that changes whenever the node's files may have come to hold content that is deleted. So it
	// tells when Erase is needed. It changes before Applied includes the deleting entry. It is 0 only if the files never had
	// such content.
	Deletions() uint64
	// Erase returns nil when no file of the state has content that was deleted before the call.
	Erase(ctx context.Context) error
	// Close releases the state. No other method can be called afterwards.
	Close() error
}
