package fsm

import (
	"context"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/project"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/search"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// Machine is the state machine of one node. Raft calls it, it stores its state on disk, and it serves requests through
// its readers. The readers can be passed on separately. Only Raft's FSM goroutine can call Apply, ApplyBatch, Snapshot
// and Restore. Everything else can be called from any goroutine.
type Machine struct {
	read.RunReader
	read.ThreadReader
	read.ChangeReader
	read.StreamReader
	read.SubscriptionReader
	read.ScheduleReader
	read.LeaseReader
	read.WaitReader
	project.RetryReader
	project.PrivateListReader
	read.AccessReader
	project.ProjectionReader
	search.Finder
	read.Deadlines
	ArchiveReader
	LocalCopies

	state               *state.State
	cfg                 Config
	searchSettings      search.Settings
	metrics             *metrics
	watches             state.Watches
	entries             entryDecoder
	flusher             flusher
	projections         project.Cache // computed transcripts; under the state's lock
	hashes              *hashHistory  // recent state hashes, which nodes compare; under the state's lock
	index               *search.Index
	indexer             *search.Indexer
	onLease, afterLease func(term uint64, changed []command.LeaseView) // set before the first entry, or nil

	applied waitIndex // the index of the last entry that was applied
	flushes waitIndex // the index of the last entry that is in Badger
}

// Open opens the state in cfg.Dir, or creates an empty one. It fails with [stored.ErrDamaged] if the stored state is damaged.
func Open(cfg Config) (*Machine, error) {
	if err := cfg.validateAndSetDefaults(); err != nil {
		return nil, err
	}
	st, err := stored.OpenStore(cfg.location())
	if err != nil {
		return nil, err
	}
	res, err := st.LoadResident()
	if err != nil {
		st.Close()
		return nil, err
	}
	m := newMachine(cfg)
	m.useStore(st, &res)
	m.flusher.start()
	m.indexer.Start()
	return m, nil
}

// newMachine returns a machine without a store.
func newMachine(cfg Config) *Machine {
	searchIndex := search.OpenIndex(cfg.indexDir())
	s := state.New(cfg.Packs, searchIndex.Touch, cfg.Fatal)
	m := &Machine{state: s, cfg: cfg, entries: newEntryDecoder(), index: searchIndex, searchSettings: cfg.searchSettings(), metrics: newMetrics(cfg.Registerer, s, searchIndex)}
	m.flusher = flusher{state: s, cfg: &m.cfg, metrics: m.metrics, flushes: &m.flushes, flushRequests: make(chan struct{}, 1)}

	m.RunReader = read.NewRunReader(s, &m.watches)
	m.ThreadReader = read.NewThreadReader(s, &m.watches)
	m.ChangeReader = read.NewChangeReader(s, &m.watches)
	m.StreamReader = read.NewStreamReader(s, &m.watches)
	m.SubscriptionReader = read.NewSubscriptionReader(s, &m.watches)
	m.ScheduleReader = read.NewScheduleReader(s)
	m.LeaseReader = read.NewLeaseReader(s, &m.watches)
	m.WaitReader = read.NewWaitReader(s, &m.watches)
	m.AccessReader = read.NewAccessReader(s)
	m.ProjectionReader = project.NewProjectionReader(s, &m.projections, cfg.CheckpointBytes, m.metrics.checkpoints, cfg.Logger)
	m.RetryReader = project.NewRetryReader(&m.ProjectionReader)
	m.PrivateListReader = project.NewPrivateListReader(&m.ProjectionReader)
	m.Finder = search.NewFinder(s, searchIndex, &m.searchSettings, m.Applied)
	m.indexer = search.NewIndexer(&m.Finder)
	m.Deadlines = read.NewDeadlines(s, &m.flusher.ended)
	m.ArchiveReader = read.NewArchiveReader(s, m.Flush)
	m.LocalCopies = LocalCopies{machine: m, damaged: make(map[command.PackID]time.Time)}
	return m
}

// useStore makes st the machine's store, and resets all that was derived from the previous one. res contains the part of st
// that is always kept in memory. Nothing else can run at this time: either the machine is being opened, or the caller holds
// the lock and the flusher is stopped.
func (m *Machine) useStore(st *stored.Store, res *stored.Resident) {
	m.state.Adopt(st, res, m.cfg.TailCacheBytes)
	m.flusher.ended.Whole.Store(false) // it is not yet known whether st's index of ended runs is complete
	// Any run can differ in st, so the search index must be compared with the state again.
	m.index.TouchAll()
	m.projections.Reset()
	m.hashes = new(hashHistory)
	m.hashes.add(res.Meta.Index, res.Meta.StateHash)
	m.applied.set(res.Meta.Index)
	m.flushes.set(res.Meta.Index)
}

// Close flushes everything that was applied and closes the store. It is safe to call twice. Raft must be shut down
// first.
func (m *Machine) Close() error {
	m.indexer.Close()
	m.flusher.stop()
	defer m.watches.Wait()
	st := m.detachStore()
	if st == nil {
		return nil
	}
	// The store waits for the reads that have a view. They can still need the lock, so it must be free by now.
	if !st.Compacted(closeTimeout) {
		// The process then ends as if it were killed. All data is on disk, and the next start continues from there.
		m.cfg.Logger.Warn("the state was not closed, because disk space is still being given back")
		return nil
	}
	return st.Close()
}

// detachStore makes all later reads fail, and returns the store. It returns nil if the machine is closed already.
func (m *Machine) detachStore() *stored.Store {
	m.state.Mu.Lock()
	defer m.state.Mu.Unlock()
	st := m.state.Store
	if st == nil {
		return nil
	}
	m.state.StopLocked(state.ErrClosed)
	// End the waits of WaitApplied and Flush, and wake all readers.
	m.applied.fail()
	m.flushes.fail()
	m.watches.WakeAll()
	m.state.Store = nil
	// Latest is the view of Badger that all reads share. It ends when its last reader is done.
	m.state.Latest.Retire()
	return st
}

// closeTimeout is how long Close waits for a compaction. A compaction can take minutes.
const closeTimeout = 5 * time.Second

// Applied returns the index of the last applied entry. Invariant: Flushed <= Applied.
func (m *Machine) Applied() uint64 { return m.applied.get() }

// Flushed returns the applied index of the state in Badger.
func (m *Machine) Flushed() uint64 { return m.flushes.get() }

// WaitApplied returns once the entry at index has been applied.
func (m *Machine) WaitApplied(ctx context.Context, index uint64) error {
	return m.applied.wait(ctx, index)
}

// Flush returns when everything that was applied before the call is in Badger.
func (m *Machine) Flush(ctx context.Context) error {
	index := m.Applied()
	for done := m.Flushed(); done < index; done = m.Flushed() {
		m.flusher.requestFlush() // in each round, because a flush that had already begun can lack the newest entries
		if err := m.flushes.wait(ctx, done+1); err != nil {
			return err
		}
	}
	return nil
}

// viewFlushed calls f with a view that has all entries that were applied before the call.
func (m *Machine) viewFlushed(ctx context.Context, f func(*stored.View) error) error {
	if err := m.Flush(ctx); err != nil {
		return err
	}
	return m.state.ViewStored(f)
}

// LastEntry returns the index and the term of the last applied entry.
func (m *Machine) LastEntry() (index, term uint64) {
	mt := m.state.Meta()
	return mt.Index, mt.Term
}

// LogTime returns the log time of the last applied entry.
func (m *Machine) LogTime() event.Time { return m.state.Meta().Now }

// ClusterID returns the cluster's id. It is empty before the first LeaderStart, the command with which a leader begins.
func (m *Machine) ClusterID() string { return m.state.Meta().ClusterID }

// LeaderTerm returns the term of the last LeaderStart applied.
func (m *Machine) LeaderTerm() uint64 { return m.state.Meta().LeaderTerm }

// Roster returns the cluster's replicated data about its members.
func (m *Machine) Roster() *command.Roster { return m.state.Roster.Load() }

// Agents returns the settings of all agents. The result is never nil.
func (m *Machine) Agents() *command.Agents { return m.state.Agents.Load() }

// Retention returns the cluster's retention.
func (m *Machine) Retention() event.Retention { return m.state.Meta().Retention.Retention }

// OnLease sets a function that gets the changes that the lessor (the leader's loop that expires leases) needs: each change
// of a lease or a lock, and of the tail or end of a run that the lessor watches. term is the term of the leader that made
// the entry. The function is called on Raft's FSM goroutine, before readers can see the entry. It must neither block nor
// read the state. It must be set before the first entry.
func (m *Machine) OnLease(f func(term uint64, changed []command.LeaseView)) { m.onLease = f }

// AfterLease sets a function that gets the same changes as that of [Machine.OnLease], when readers can see them. If it
// blocks, only Apply waits.
func (m *Machine) AfterLease(f func(term uint64, changed []command.LeaseView)) { m.afterLease = f }

// Clock estimates the log's clock at this moment. It is never ahead of the leader's. It reads no wall clock, so a wrong one
// on this node changes nothing.
func (m *Machine) Clock() command.Clock { return m.state.Clock() }

// UpdateIndex adds ended runs to the search index. It is only for a machine whose Config.IndexEvery is 0, which does not do so
// by itself. Only one call can run at a time.
func (m *Machine) UpdateIndex(ctx context.Context) error {
	return m.state.StopIfDamaged(m.indexer.Round(ctx))
}
