package state

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// State is the result of the log up to one entry. Apply changes it one entry at a time, and readers never see a part of an entry.
// They take references at one moment under Mu, and then read without it: see [State.ReadRun] and [State.HoldStore].
type State struct {
	// Apply holds Mu while it applies one entry. The flusher holds it when it freezes the overlay (a "cut"), and when it drops the
	// frozen overlay after writing it to Badger. Readers hold it shared while they take references.
	Mu      sync.RWMutex
	Changed sync.Cond // on Mu: the frozen overlay was dropped, or the machine stops
	Stopped error     // why the machine accepts no more entries

	// The data that is read on demand, under Mu. layers has the overlays, the caches and Badger. The three lookups search them, the
	// newest data first.
	layers
	runLookup
	threadLookup
	streamLookup

	// The data that is always in memory, under Mu.
	OpenRuns  stored.OpenRuns
	Locks     map[event.LockName]*stored.Lock
	Sources   map[stored.StreamID]uint64 // for each run or stream: how many other streams (forks) begin with its records
	Expiries  stored.Expiries            // the streams that expire
	Subs      stored.Subscriptions
	Schedules stored.Schedules
	Archive   *stored.Archive // its setting and counts. The first change after a cut makes a copy, and later ones change that copy

	appliedAt time.Time // when the last entry was applied, by this node's clock

	// These can be read without Mu. Roster and Agents are written under it.
	Roster     atomic.Pointer[command.Roster] // the cluster's members and its level
	Agents     atomic.Pointer[command.Agents] // the settings of each agent, such as a pause
	AccessKeys *AccessKeys                    // has its own lock
	// Deletions changes whenever deleted content may have reached this node's files: see fsm.Machine.Deletions. It is local to
	// the node, so Apply never reads it.
	Deletions atomic.Uint64

	// These never change.
	Packs      PackSource      // reads the archive
	Tasks      Tasks           // the queue of maintenance that readers request from the flusher
	TouchIndex func(event.SID) // tells the search index that a run has changed. It never waits

	fatalOnce sync.Once
	onFatal   func(error)
}

// New returns a state without a store: see [State.Adopt]. packs is nil on a node without an archive. onFatal gets the
// error of [State.Fatal].
func New(packs PackSource, touchIndex func(event.SID), onFatal func(error)) *State {
	if packs == nil {
		packs = noPacks{}
	}
	s := &State{
		Packs: packs, TouchIndex: touchIndex, Tasks: make(Tasks, maxTasks),
		AccessKeys: &AccessKeys{byID: map[event.KeyID]*command.Key{}}, onFatal: onFatal,
	}
	s.Changed.L = &s.Mu
	s.runLookup.layers, s.threadLookup.layers, s.streamLookup.layers = &s.layers, &s.layers, &s.layers
	return s
}

// Adopt replaces the state by that of a store. res contains the data that was read from it. recentBytes limits the flushed
// records that stay in memory for live tails. The caller must hold Mu exclusively.
func (s *State) Adopt(st *stored.Store, res *stored.Resident, recentBytes int) {
	// Latest is the readers' view of the old store. It ends when its last reader is done.
	s.Latest.Retire()
	s.layers = layers{Store: st, Latest: stored.NewStoreView(st), Active: stored.NewOverlay(), Flushed: res.Meta.Index}
	s.ResetCaches(recentBytes)
	s.Active.Meta = res.Meta
	s.names = res.Names
	s.StreamNames = res.StreamNames
	s.OpenRuns = res.OpenRuns
	s.Locks = res.Locks
	s.Sources = res.Sources
	s.Expiries = res.Expiries
	s.Subs = res.Subs
	s.Schedules = res.Schedules
	s.Archive = res.Archive
	s.AccessKeys.replace(res.AccessKeys, res.Meta.Index)
	s.SetRoster(res.Roster)
	s.Agents.Store(res.Agents)
	s.appliedAt = time.Now()
	// The files of a state that is not empty can have deleted content, so an erasure must look at them.
	if res.Meta.Index > 0 {
		s.Deletions.Add(1)
	}
}

// SetRoster replaces the roster. The caller must hold Mu exclusively.
func (s *State) SetRoster(r *command.Roster) {
	s.Roster.Store(r)
	s.OpenRuns.SetLevel(r.Level)
}

// Change calls apply, which applies one entry. During that call, a lookup that misses the cache reads Badger directly. At other
// times it returns a [cacheMiss]. The caller must hold Mu exclusively.
func (s *State) Change(apply func()) {
	s.applying = true
	apply()
	s.applying = false
	s.appliedAt = time.Now() // ClocksNow estimates the log's time from this
}

// Level returns the version of the rules that all members support.
func (s *State) Level() event.Level { return s.Roster.Load().Level }

// Meta returns the counts and clocks after the last entry. The caller must not hold Mu.
func (s *State) Meta() stored.Meta {
	s.Mu.RLock()
	defer s.Mu.RUnlock()
	return s.Active.Meta
}

// FlushedIndex returns the applied index of the state in Badger.
func (s *State) FlushedIndex() uint64 {
	s.Mu.RLock()
	defer s.Mu.RUnlock()
	return s.Flushed
}

// HoldStore returns the store for a long read. The caller must then call ReleaseLong.
func (s *State) HoldStore() (*stored.Store, error) {
	s.Mu.RLock()
	defer s.Mu.RUnlock()
	if s.Store == nil {
		return nil, ErrClosed
	}
	s.Store.HoldLong()
	return s.Store, nil
}

// ErrClosed is the error of reads and waits after the machine was closed.
var ErrClosed = fmt.Errorf("fsm: closed")
