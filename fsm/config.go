package fsm

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/search"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/prices"
)

// Config contains the settings of a machine. Dir and Fatal are required.
type Config struct {
	// Dir is the directory of the state. It is created if it does not exist.
	Dir string
	// Fatal is called at most once, from any goroutine, when the machine cannot continue: a flush failed or hangs, or
	// stored state is damaged. It must not wait for the machine. The owner must transfer leadership and exit.
	Fatal func(error)
	// Logger gets the machine's log messages. If it is nil, they are dropped.
	Logger *slog.Logger
	// FlushInterval is how long a change can be only in memory before it is written to Badger. 0 means 500 ms. The Raft
	// log has the change during this time. If many runs have changed, the flush waits up to six intervals, because each flush
	// writes keys for each of these runs.
	FlushInterval time.Duration
	// FlushTimeout is how long one flush can take. After that, the disk counts as hanging. 0 means 10 s. The limit is
	// long, because a flush has many writes, can wait for Badger's own writes, and nobody waits for it. A busy disk is
	// no reason to stop a node.
	FlushTimeout time.Duration
	// TailCacheBytes limits the recent records that are kept in memory for tails. 0 means 32 MiB.
	TailCacheBytes int
	// CheckpointBytes is the minimum size of the records between two checkpoints of a projection. 0 means 1 MiB.
	CheckpointBytes int
	// Packs reads archived runs from their packs, which are objects in the bucket. If it is nil, such reads fail with
	// [event.ErrArchiveUnavailable]. Apply never uses it.
	Packs PackSource
	// Indexes reads the catalogs of the archive's packs. If it is nil, searches read the events of those archived runs that
	// this node's index lacks.
	Indexes IndexSource
	// IndexEvery is the time between two updates of the search index. If it is 0, runs are not added to the index.
	IndexEvery time.Duration
	// IndexBytes is the size of the index above which it drops the words of archived runs. 0 means 1 GiB.
	IndexBytes int64
	// SpareDisk returns how many bytes new files may have. The index does not grow without space. nil: there is enough.
	SpareDisk func() uint64
	// ScanTime is how long one request for a search or for statistics reads runs. 0 means 1 s.
	ScanTime time.Duration
	// Prices are those of models' tokens. If it is nil, statistics have no costs.
	Prices *prices.Table
	// Registerer registers the machine's metrics. If it is nil, they are not registered.
	Registerer prometheus.Registerer
	// InMemory keeps Badger in memory, for tests with virtual time. The state is lost after Close.
	InMemory bool

	beforeWrite func() // for tests: simulates the disk before a flush
}

// validateAndSetDefaults checks the required settings. It also sets the defaults of the others.
func (c *Config) validateAndSetDefaults() error {
	if c.Dir == "" && !c.InMemory {
		return fmt.Errorf("fsm: Config.Dir is empty")
	}
	if c.Fatal == nil {
		return fmt.Errorf("fsm: Config.Fatal is nil")
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	setDefault(&c.FlushInterval, 500*time.Millisecond)
	setDefault(&c.FlushTimeout, 10*time.Second)
	setDefault(&c.TailCacheBytes, 32<<20)
	setDefault(&c.CheckpointBytes, 1<<20)
	setDefault(&c.IndexBytes, 1<<30)
	setDefault(&c.ScanTime, time.Second)
	return nil
}

// location returns where the state is stored.
func (c *Config) location() stored.Location {
	return stored.Location{Dir: c.Dir, InMemory: c.InMemory, Log: c.Logger}
}

// indexDir returns the directory of the index. It is empty for a machine without files.
func (c *Config) indexDir() string {
	if c.Dir == "" {
		return ""
	}
	return filepath.Join(c.Dir, stored.IndexFolder)
}

// searchSettings returns the settings for searches and their index.
func (c *Config) searchSettings() search.Settings {
	return search.Settings{
		Indexes: c.Indexes, ScanTime: c.ScanTime, IndexEvery: c.IndexEvery, IndexBytes: c.IndexBytes, SpareDisk: c.SpareDisk, Logger: c.Logger,
		Prices: c.Prices.WithShortNames(event.ShortName),
	}
}

func setDefault[T comparable](p *T, v T) {
	var zero T
	if *p == zero {
		*p = v
	}
}
