package fsm

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/fsm/stored"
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
	// log has the change during this time. Changes of many runs wait up to six times as long.
	FlushInterval time.Duration
	// FlushTimeout is how long one flush can take. After that, the disk counts as hanging. 0 means 10 s. The limit is
	// long, because a flush has many writes, can wait for Badger's own writes, and nobody waits for it. A busy disk is
	// no reason to stop a node.
	FlushTimeout time.Duration
	// TailCacheBytes limits the recent records that are kept in memory for tails. 0 means 32 MiB.
	TailCacheBytes int
	// CheckpointBytes is the minimum size of the records between two checkpoints of a projection. 0 means 1 MiB.
	CheckpointBytes int
	// Packs reads archived runs. If it is nil, such reads fail with [event.ErrArchiveUnavailable]. Apply never uses it.
	Packs PackSource
	// Indexes reads the catalogs of the archive's packs. If it is nil, searches read the archived runs without a row.
	Indexes IndexSource
	// IndexEvery is the time between two updates of the index. If it is 0, runs get no rows.
	IndexEvery time.Duration
	// IndexBytes is the size of the index above which it drops the words of archived runs. 0 means 1 GiB.
	IndexBytes int64
	// SpareDisk returns how many bytes new files may have. The index does not grow without space. nil: there is enough.
	SpareDisk func() uint64
	// ScanTime is how long one request for a search or for statistics reads runs. 0 means 1 s.
	ScanTime time.Duration
	// Registerer registers the machine's metrics. If it is nil, they are not registered.
	Registerer prometheus.Registerer
	// InMemory keeps Badger in memory, for tests with virtual time. The state is lost after Close.
	InMemory bool

	beforeWrite func() // for tests: simulates the disk before a flush
}

func (c *Config) validate() error {
	if c.Dir == "" && !c.InMemory {
		return fmt.Errorf("fsm: Config.Dir is empty")
	}
	if c.Fatal == nil {
		return fmt.Errorf("fsm: Config.Fatal is nil")
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Packs == nil {
		c.Packs = noPacks{}
	}
	setDefault(&c.FlushInterval, 500*time.Millisecond)
	setDefault(&c.FlushTimeout, 10*time.Second)
	setDefault(&c.TailCacheBytes, 32<<20)
	setDefault(&c.CheckpointBytes, 1<<20)
	setDefault(&c.IndexBytes, 1<<30)
	setDefault(&c.ScanTime, time.Second)
	return nil
}

// placement returns where the state is stored.
func (c *Config) placement() stored.Placement {
	return stored.Placement{Dir: c.Dir, InMemory: c.InMemory, Log: c.Logger}
}

// indexDir returns the directory of the index. It is empty for a machine without files.
func (c *Config) indexDir() string {
	if c.Dir == "" {
		return ""
	}
	return filepath.Join(c.Dir, stored.IndexFolder)
}

func setDefault[T comparable](p *T, v T) {
	var zero T
	if *p == zero {
		*p = v
	}
}

// Machine is the state machine of one node. Raft calls it, it stores its state on disk, and it answers requests through
// its readers. The readers can be passed on separately. Only Raft's FSM goroutine can call Apply, ApplyBatch, Snapshot
// and Restore. Everything else can be called from any goroutine.
type Machine struct {
	*state

	RunReader
	ThreadReader
	ChangeReader
	StreamReader
	SubscriptionReader
	ScheduleReader
	LeaseReader
	WaitReader
	RetryReader
	AccessReader
	ProjectionReader
	Finder
	Deadlines
	ArchiveReader
	LocalCopies

	cfg                 Config
	metrics             *metrics
	watches             watches
	flusher             flusher
	indexer             *indexer
	onLease, afterLease func(term uint64, changed []event.LeaseView) // set before the first entry, or nil

	opened  uint64 // the applied index that Open found
	applied waitIndex
	flushes waitIndex
}

// Open opens the state in cfg.Dir, or creates an empty one. It fails with [ErrDamaged] if the stored state is damaged.
func Open(cfg Config) (*Machine, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	st, err := stored.OpenStore(cfg.placement())
	if err != nil {
		return nil, err
	}
	res, err := st.LoadResident()
	if err != nil {
		st.Close()
		return nil, err
	}
	m := newMachine(cfg)
	m.take(st, &res)
	m.opened = m.active.Meta.Index
	m.flusher.start()
	m.indexer.start()
	return m, nil
}

// newMachine returns a machine without a store.
func newMachine(cfg Config) *Machine {
	s, todo := newState(cfg.Fatal), make(tasks, maxTasks)
	s.packs, s.index = cfg.Packs, index.OpenDirectory[slotNotes](cfg.indexDir())
	search := &retentionSearch{state: s, tasks: todo}
	m := &Machine{state: s, cfg: cfg, metrics: newMetrics(cfg.Registerer, s)}
	m.applied.init()
	m.flushes.init()
	m.flusher = flusher{state: s, cfg: &m.cfg, metrics: m.metrics, flushes: &m.flushes, search: search, kick: make(chan struct{}, 1), tasks: todo}

	m.RunReader = RunReader{s, &m.watches}
	m.ThreadReader = ThreadReader{s, &m.watches}
	m.ChangeReader = ChangeReader{s, &m.watches}
	m.StreamReader = StreamReader{s, &m.watches}
	m.SubscriptionReader = SubscriptionReader{s, &m.watches}
	m.ScheduleReader = ScheduleReader{s}
	m.LeaseReader = LeaseReader{s, &m.watches}
	m.WaitReader = WaitReader{s, &m.watches}
	m.RetryReader = RetryReader{s, &m.ProjectionReader}
	m.AccessReader = AccessReader{s.accessKeys}
	m.ProjectionReader = ProjectionReader{s, &checkpoints{every: cfg.CheckpointBytes, tasks: todo, log: cfg.Logger, left: m.metrics.checkpoints}}
	m.Finder = newFinder(s, &m.cfg, &m.applied)
	m.indexer = newIndexer(&m.Finder, &m.cfg, todo, &m.applied)
	m.Deadlines = Deadlines{s, search}
	m.ArchiveReader = ArchiveReader{s, todo, m.Flush}
	m.LocalCopies = LocalCopies{archive: &m.ArchiveReader, flusher: &m.flusher, damaged: make(map[event.PackID]time.Time)}
	return m
}

// take makes st the machine's store. res contains the data that was read from it. Nothing else can run at this time:
// either the machine is being opened, or the caller holds mu and the flusher is stopped.
func (m *Machine) take(st *stored.Store, res *stored.Resident) {
	m.state.adopt(st, res, m.cfg.TailCacheBytes)
	m.search.ended.Whole.Store(false)
	m.state.index.TouchAll()
	m.applied.set(res.Meta.Index)
	m.flushes.set(res.Meta.Index)
}

// Close flushes everything that was applied and closes the store. It is safe to call twice. Raft must be shut down
// first.
func (m *Machine) Close() error {
	m.indexer.close()
	m.flusher.stop()
	defer m.watches.wakers.Wait() // without mu, because the woken followers read the state
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.store == nil {
		return nil
	}
	m.stopLocked(errClosed)
	m.applied.fail()
	m.flushes.fail()
	m.watches.wakeAll()
	st := m.store
	m.store = nil
	m.latest.Retire()
	if !st.Compacted(closePatience) {
		// The process then ends as if it were killed. All data is on disk, and the next start continues from there.
		m.cfg.Logger.Warn("the state was not closed, because disk space is still being given back")
		return nil
	}
	return st.Close()
}

// closePatience is how long Close waits for a compaction. A compaction can take minutes.
const closePatience = 5 * time.Second

// Applied returns the index of the last applied entry. Invariant: Flushed <= Applied.
func (m *Machine) Applied() uint64 { return m.applied.get() }

// Flushed returns the applied index of the state in Badger.
func (m *Machine) Flushed() uint64 { return m.flushes.get() }

// AppliedAtOpen returns the applied index that [Open] found. The log is replayed from there.
func (m *Machine) AppliedAtOpen() uint64 { return m.opened }

// WaitApplied returns once the entry at index has been applied.
func (m *Machine) WaitApplied(ctx context.Context, index uint64) error {
	return m.applied.wait(ctx, index)
}

// Flush returns when everything that was applied before the call is in Badger.
func (m *Machine) Flush(ctx context.Context) error {
	index := m.Applied()
	for done := m.Flushed(); done < index; done = m.Flushed() {
		m.flusher.hurry() // again, if an already frozen overlay was written first
		if err := m.flushes.wait(ctx, done+1); err != nil {
			return err
		}
	}
	return nil
}

// LogTime returns the log time of the last applied entry.
func (m *Machine) LogTime() event.Time { return m.meta().Now }

// ClusterID returns the cluster's id. It is empty before the first LeaderStart.
func (m *Machine) ClusterID() string { return m.meta().ClusterID }

// LeaderTerm returns the term of the last LeaderStart applied.
func (m *Machine) LeaderTerm() uint64 { return m.meta().LeaderTerm }

// Roster returns the cluster's replicated data about its members.
func (m *Machine) Roster() *event.Roster { return m.roster.Load() }

// Agents returns the settings of all agents. The result is never nil.
func (m *Machine) Agents() *event.Agents { return m.agents.Load() }

// Retention returns the cluster's retention.
func (m *Machine) Retention() event.Retention { return m.meta().Retention.Retention }

// OnLease sets a function that gets the changes that the lessor needs: each change of a lease or a lock, and of the
// tail or end of a run that the lessor watches. term is the term of the leader that made the entry. The function is
// called on Raft's FSM goroutine, before readers can see the entry. It must neither block nor read the state. It must be
// set before the first entry.
func (m *Machine) OnLease(f func(term uint64, changed []event.LeaseView)) { m.onLease = f }

// AfterLease sets a function that gets the same changes as that of [Machine.OnLease], when readers can see them. If it
// blocks, only Apply waits.
func (m *Machine) AfterLease(f func(term uint64, changed []event.LeaseView)) { m.afterLease = f }
