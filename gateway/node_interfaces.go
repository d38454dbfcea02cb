package gateway

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/admin"
	"github.com/runlog/runlog/gateway/agents"
	"github.com/runlog/runlog/gateway/appends"
	"github.com/runlog/runlog/gateway/claims"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/internal/review"
	"github.com/runlog/runlog/gateway/leases"
	"github.com/runlog/runlog/gateway/replay"
	"github.com/runlog/runlog/gateway/runs"
	"github.com/runlog/runlog/gateway/schedules"
	"github.com/runlog/runlog/gateway/search"
	"github.com/runlog/runlog/gateway/skip"
	"github.com/runlog/runlog/gateway/streams"
	"github.com/runlog/runlog/gateway/tail"
	"github.com/runlog/runlog/gateway/threads"
	"github.com/runlog/runlog/gateway/waits"
)

// This file declares the interfaces through which the gateway uses its node. Package server implements them.

// Log is the part of the replicated log that the gateway needs. raftlog.Node implements it. All methods can be
// called from any goroutine.
type Log interface {
	// Propose sends cmd to the leader and returns the result of Apply. A refusal is part of the Result. The
	// errors raftlog.ErrUnavailable, ErrOverloaded and ErrNoSpace mean that nothing was written. After
	// raftlog.ErrOutcomeUnknown the command may be written or not. After a nil error nothing keeps a reference
	// to cmd. After any other error, its byte slices may still be read at any later time.
	Propose(ctx context.Context, cmd command.Command) (command.Result, error)
	// ReadIndex returns once this node's state includes everything committed when it was called.
	ReadIndex(ctx context.Context) error
	// WaitApplied returns once this node's state includes the log up to index.
	WaitApplied(ctx context.Context, index uint64) error
	// AwaitFloor returns once this node's state has [event.LevelFloor].
	AwaitFloor(ctx context.Context) error
}

// Reader is a node's own state. fsm.Machine implements it. It can be behind the committed log.
//
// Errors are event.ErrRunNotFound, event.ErrRunDeleted and *event.OffsetOutOfRange. The first and the last can
// also mean that this node is behind. Returned byte slices never change.
type Reader interface {
	runs.Reader
	tail.Reader
	replay.Reader
	waits.Reader
	agents.Reader
	review.Reader
	// Applied returns the index of the last log entry that the state includes.
	Applied() uint64
}

// Threads is a node's own state of threads and changes. fsm.Machine implements it. It can be behind the
// committed log.
type Threads interface {
	threads.Reader
	// Changes reads the stream of changes from an offset. First and Tail are always set. If from is outside of
	// them, the page has no changes.
	Changes(ctx context.Context, from event.Offset, max int) (reads.ChangePage, error)
	// WatchChanges subscribes to the stream of changes.
	WatchChanges() Watch
}

// Finder searches and counts in a node's own state. fsm.Machine implements it. It can be behind the committed log.
type Finder interface {
	search.Scanner
	runs.Summaries
	threads.Summaries
}

// Watch is a subscription to changes.
type Watch = flow.Watch

// The parts of a node that the API's subpackages need.
type (
	Appender       = appends.Appender
	Leases         = leases.Node
	Claims         = claims.Node
	Waits          = waits.Node
	Schedules      = schedules.Reader
	Skips          = skip.Node
	Streams        = streams.Plain
	RunStreams     = streams.RunStreams
	Subscriptions  = streams.Subscriptions
	WebhookTargets = streams.WebhookTargets
)

// The cluster, and the values that its methods take and return.
type (
	Cluster = admin.Cluster
	Archive = admin.Archive
	Members = admin.Members
	Member  = admin.Member
	NewNode = admin.NewNode
	Check   = admin.Check
)
