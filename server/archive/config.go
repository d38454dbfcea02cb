package archive

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/server/archive/backup"
	"github.com/runlog/runlog/server/archive/bucket"
)

// Config contains the settings of a node's archive. The zero value is a node without a bucket. The intervals are for
// tests: the documented time limits hold with their defaults.
//
// The bucket holds three kinds of objects that are named here. A pack has the events of many ended runs. A base is a copy of the
// state, and a log object has a range of Raft entries. Bases and log objects form the continuous backup.
type Config struct {
	// Store has the folders of all clusters that use it. If it is nil, the node has no bucket.
	Store bucket.Store
	// PackEvery is how long an ended run waits for more runs to fill its pack. The default is 5 minutes.
	PackEvery time.Duration
	// RoundEvery is the time between two rounds. Each round writes a base and removes deleted content. The default is 6
	// hours.
	RoundEvery time.Duration
	// ShipEvery is the minimum time between two log objects, and the first pause after an error. The default is 1 s.
	ShipEvery time.Duration
	// CacheBytes limits the memory for recently read parts of packs. The default is 64 MiB.
	CacheBytes int
	// MaxFoldBytes limits the memory for the transcript of a run, and for its tool history. A run that needs more gets no
	// rows in the tables of messages and tool calls. The default is 64 MiB.
	MaxFoldBytes int
}

func (c Config) withDefaults() Config {
	c.PackEvery = cmp.Or(c.PackEvery, 5*time.Minute)
	c.RoundEvery = cmp.Or(c.RoundEvery, 6*time.Hour)
	c.ShipEvery = cmp.Or(c.ShipEvery, time.Second)
	c.CacheBytes = cmp.Or(c.CacheBytes, 64<<20)
	c.MaxFoldBytes = cmp.Or(c.MaxFoldBytes, 64<<20)
	return c
}

// Log is the node's replicated log. raftlog.Node implements it, and describes the methods.
type Log interface {
	Lead(ctx context.Context, work func(ctx context.Context, term uint64))
	Propose(ctx context.Context, cmd command.Command) (command.Result, error)
	ReadIndex(ctx context.Context) error
	Peers() (map[string]string, error)
	Ask(ctx context.Context, addr string, request []byte) ([]byte, error)
	AskLeader(ctx context.Context, request []byte) ([]byte, error)
}

// Node is the open node to which an archive belongs. All fields except Disk and Secure are required.
type Node struct {
	ID string
	// Dir is the node's data directory. It also takes temporary files.
	Dir string
	// Disk returns the free space of Dir. nil: not known.
	Disk    func() diskspace.Reading
	Log     Log
	Entries backup.Log // reads the applied entries of Log, for the continuous backup
	State   *fsm.Machine
	// Secure says whether every request to the node needs a credential. nil: not known.
	Secure *bool
	// Now is the node's wall clock.
	Now func() time.Time
	// Fatal is called if the node must stop.
	Fatal func(error)
}

// node is what the parts of the archive share.
type node struct {
	Config
	Node
	reader *reader
	logger *slog.Logger
	// misplaced says why this node does not find the cluster's folder, or cannot read it. See [node.findFolder].
	misplaced atomic.Pointer[error]
}
