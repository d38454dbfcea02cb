package raftlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/raftlog/logstore"
	"github.com/runlog/runlog/raftlog/telemetry"
	"github.com/runlog/runlog/raftlog/transport"
)

// Member is one node of a cluster with its addresses.
type Member struct {
	ID   string
	Raft string // host:port of the raft and internal RPC port
	HTTP string // host:port of the HTTP API
}

// Config configures a [Node]. Every field that is not "required" has a useful zero value.
type Config struct {
	// NodeID names this node in the cluster. It is required and never changes for Dir.
	NodeID string
	// Dir is the node's data directory. It is required. The files of the state machine are in it only if the caller
	// puts them there.
	Dir string
	// RaftAddr is the address, host:port, on which this node listens for other nodes. It is required unless Network is
	// set.
	RaftAddr string
	// RaftAdvertised is the address, host:port, at which the other nodes reach this one. The default is RaftAddr.
	RaftAdvertised string
	// Version names this build. The other nodes show it in their status.
	Version string
	// Security protects the connections to other nodes. By default they are plain.
	Security Security
	// HTTPAddr is the host:port that other nodes get for this node's HTTP API.
	HTTPAddr string
	// Bootstrap lists all members of a new cluster, with this node. It must be the same on each of them. It adds no
	// members to a cluster that exists. A single node takes no writes if nodes of this list belong to another cluster: see
	// [RivalError].
	Bootstrap []Member
	// LogStore is [logstore.WAL] (default) or [logstore.Bolt]. It never changes for Dir.
	LogStore string
	// LogFileBytes is the space that a [logstore.WAL] allocates for each file. The default is 64 MiB; tests use less.
	LogFileBytes int
	// State is the opened state machine. It is required. After a successful Open, the node owns and closes it.
	State State

	// HeartbeatTimeout is how long a follower waits for its leader, and ElectionTimeout how long a candidate waits for
	// votes. The default of HeartbeatTimeout is 500 ms, and that of ElectionTimeout is HeartbeatTimeout.
	HeartbeatTimeout, ElectionTimeout time.Duration
	// CommitTimeout is how often an idle leader repeats what is committed. Only a follower that has missed the leader's first
	// message about a commit waits for this. The default is 100 ms.
	CommitTimeout time.Duration
	// HoldFor is how long a proposal or a read index waits for a leader. The default is 10 s.
	HoldFor time.Duration
	// MinLease is the shortest possible lease. The shorter MinLease is, the more often the leader checks the leases. The default
	// is 1 s; tests use less.
	MinLease time.Duration
	// MaxPending and MaxPendingBytes limit the proposals without a result, in commands and encoded bytes. Beyond these
	// limits, Propose returns ErrOverloaded. The defaults are 16,384 and 64 MiB.
	MaxPending, MaxPendingBytes int
	// A snapshot is taken after each SnapshotBytes of log. TrailingBytes of log are kept behind it, so that a follower
	// that was away for a short time does not need the snapshot. The default is 64 MiB for each. A leader keeps more
	// while a follower catches up.
	SnapshotBytes, TrailingBytes int64
	// Level is the newest level, or version of the rules, that this node supports. The default is event.LevelCurrent. Tests
	// lower it to event.LevelFloor, to behave like the last release.
	Level event.Level
	// HoldLevel keeps the cluster at its level while this node is a member, so that all nodes can return to their earlier
	// build. A new cluster still gets its first level.
	HoldLevel bool
	// WallClock returns the time. The leader believes it if most members agree. The default is time.Now; tests set wrong
	// clocks.
	WallClock func() time.Time
	// Skips turns on the test clock: the node is alone, and a [Skipper] moves its time. The log's time then follows no wall clock.
	Skips bool
	// Disk returns the last reading of the disk with Dir. If it is nil, there is always enough space.
	Disk func() diskspace.Reading
	// ScrubInterval is how often everything on disk is read and checked. 0: never.
	ScrubInterval time.Duration
	// EraseAfter is how long after a deletion the node begins to remove the content from its files. Each node waits up to a sixth
	// longer, at random, so that the nodes rarely erase together. The default is 6 hours, with which the documented time limit
	// holds; tests use less.
	EraseAfter time.Duration

	// Logger receives the logs of this package and of Raft. If it is nil, there are no logs.
	Logger *slog.Logger
	// Registerer receives the metrics. If it is nil, they are not registered.
	Registerer prometheus.Registerer
	// Fatal is called once, when the node must stop: its process should exit. It is required. It can be called from
	// any goroutine and must not wait for Close.
	Fatal func(error)

	// OnTraced gets what other nodes send with [Node.ShareTraced]: which events a request with an OpenTelemetry trace has
	// written. It can be nil, and must return at once.
	OnTraced func(Traced)
	// HandleRequest handles the requests that nodes send with [Node.Ask] and [Node.AskLeader]. It can be nil. It is called only after
	// Open has made the node, and can be called from several goroutines.
	HandleRequest func(ctx context.Context, request []byte) ([]byte, error)
	// OnStopped is called by [Node.Close] after Raft has stopped. No entry is applied any more, and the state and
	// [Node.AppliedLog] can still be read. It can be nil.
	OnStopped func()

	// Network replaces the TCP listener on RaftAddr in tests.
	Network Network
	// WrapLogStore wraps the log store, so that tests can inject faults. The node's own checks (package guard) see these faults.
	WrapLogStore func(raft.LogStore) raft.LogStore
	// WrapVotes does the same for the store of term and vote.
	WrapVotes func(raft.StableStore) raft.StableStore
}

// entriesPerSnapshot limits the number of entries between two snapshots, whatever their size.
const entriesPerSnapshot = 100_000

func orDefault[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

// withDefaults returns the config with its defaults, or an error if it is not valid.
func (c Config) withDefaults() (Config, error) {
	switch {
	case c.NodeID == "":
		return c, errors.New("config: NodeID is empty")
	case c.Dir == "":
		return c, errors.New("config: Dir is empty")
	case c.RaftAddr == "" && c.Network == nil:
		return c, errors.New("config: RaftAddr is empty")
	case c.State == nil:
		return c, errors.New("config: State is nil")
	case c.Fatal == nil:
		return c, errors.New("config: Fatal is nil")
	}
	orDefault(&c.LogStore, logstore.WAL)
	if c.LogStore != logstore.WAL && c.LogStore != logstore.Bolt {
		return c, fmt.Errorf("config: LogStore %q is neither %q nor %q", c.LogStore, logstore.WAL, logstore.Bolt)
	}
	orDefault(&c.HeartbeatTimeout, 500*time.Millisecond)
	orDefault(&c.ElectionTimeout, c.HeartbeatTimeout)
	orDefault(&c.CommitTimeout, 100*time.Millisecond)
	orDefault(&c.HoldFor, 10*time.Second)
	orDefault(&c.MinLease, time.Second)
	orDefault(&c.MaxPending, 16384)
	orDefault(&c.MaxPendingBytes, 64<<20)
	orDefault(&c.SnapshotBytes, 64<<20)
	orDefault(&c.TrailingBytes, 64<<20)
	orDefault(&c.EraseAfter, 6*time.Hour)
	orDefault(&c.Level, event.LevelCurrent)
	if c.Level < event.LevelFloor {
		return c, fmt.Errorf("config: level %d is below %d", c.Level, event.LevelFloor)
	}
	if c.WallClock == nil {
		c.WallClock = time.Now
	}
	orDefault(&c.Logger, slog.New(slog.DiscardHandler))
	c.Logger = c.Logger.With("node", c.NodeID)
	return c, checkBootstrap(c.Bootstrap, c.NodeID)
}

// checkBootstrap checks the members with which a new cluster begins. The list can be empty.
func checkBootstrap(members []Member, self string) error {
	seen := map[string]bool{}
	for _, m := range members {
		if m.ID == "" || m.Raft == "" {
			return errors.New("config: a bootstrap member has no id or no raft address")
		}
		if seen[m.ID] {
			return fmt.Errorf("config: bootstrap member %s is listed twice", m.ID)
		}
		seen[m.ID] = true
	}
	if len(members) > 0 && !seen[self] {
		return fmt.Errorf("config: node %s is not among the bootstrap members", self)
	}
	return nil
}

// disk returns the last reading of the node's disk.
func (c *Config) disk() diskspace.Reading {
	if c.Disk == nil {
		return diskspace.Reading{}
	}
	return c.Disk()
}

// raftConfig returns the configuration of hashicorp/raft. Open sets the rest of it.
func (c Config) raftConfig() *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(c.NodeID)
	rc.HeartbeatTimeout = c.HeartbeatTimeout
	rc.ElectionTimeout = c.ElectionTimeout
	rc.LeaderLeaseTimeout = c.HeartbeatTimeout
	rc.CommitTimeout = c.CommitTimeout
	// Raft reads this many entries at once, whatever their size. transport.Filling adds more if they are small.
	rc.MaxAppendEntries = 16
	// Snapshots depend on bytes (disk_compaction.go). Raft's own trigger only limits the number of entries between them.
	rc.SnapshotThreshold = entriesPerSnapshot
	rc.SnapshotInterval = 30 * time.Second
	rc.TrailingLogs = 10240 // a first value: disk_compaction.go replaces it with one that follows from TrailingBytes
	rc.NoLegacyTelemetry = true
	// A leader that is removed gives leadership to another node first. A removed node keeps running, so that it can
	// report this.
	rc.ShutdownOnRemove = false
	rc.Logger = telemetry.Logger(c.Logger.With("component", "raft"))
	return rc
}

// Security protects the connections between the nodes.
type Security = transport.Security

// Network connects the nodes of a cluster. [transport.TCP] is the real one.
type Network interface {
	// Raft is Raft's transport. The cluster's configuration contains its LocalAddr.
	Raft() raft.Transport
	// Peers accepts the connections of other nodes for the internal RPC.
	Peers() net.Listener
	// DialPeer opens such a connection to the node with the Raft address addr.
	DialPeer(ctx context.Context, addr raft.ServerAddress) (net.Conn, error)
	// Hangups gets a signal when a Raft connection of another node has ended.
	Hangups() <-chan struct{}
	// Close closes everything. It returns when no goroutine of Network is running any more.
	Close() error
}
