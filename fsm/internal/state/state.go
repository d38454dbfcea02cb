package state

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// State is the result of the log up to one entry. Apply changes it one entry at a time, and readers never see a part of an entry.
// They take references at one moment under Mu, and then read without it: see [State.ReadRun] and [State.HoldStore].
type State struct {
	// Mu protects the fields below, except those that are atomic, never change, or have their own lock. Apply holds it while it
	// applies one entry, whose changes go into an overlay in memory. The flusher holds it when it freezes that overlay (a "cut"),
	// and when it drops the overlay after writing it to Badger. Readers hold it shared while they take references.
	Mu      sync.RWMutex
	Changed sync.Cond // on Mu: the frozen overlay was dropped, or the machine stops
	Stopped error     // why the machine accepts no more entries

	// layers has the overlays, the caches and Badger. The three lookups search them, the newest data first.
	layers
	runLookup
	threadLookup
	streamLookup

	// The following are always in memory. Expiries has the plain streams that expire, and Subs the subscriptions. Packs reads
	// the archive. Tasks is the queue of maintenance that readers request from the flusher.
	OpenRuns  stored.OpenRuns
	Locks     map[event.LockName]*stored.Lock
	Sources   map[stored.StreamID]uint64 // for each run or plain stream that was forked: how many forks read its records
	Expiries  stored.Expiries
	Subs      stored.Subscriptions
	Schedules stored.Schedules
	Archive   *stored.Archive // the first change after a cut makes a copy, and later ones change that copy
	Packs     PackSource      // never changed
	Tasks     Tasks           // never changed

	// TouchIndex tells the search index that a run has changed. It never waits, and is never changed.
	TouchIndex func(event.SID)

	// AccessKeys has its own lock. Roster has the cluster's members and its level, which is the version of the rules that all of
	// them support. Agents has the settings of each agent, such as a pause.
	AccessKeys *AccessKeys
	Roster     atomic.Pointer[event.Roster] // written under Mu
	Agents     atomic.Pointer[event.Agents] // written under Mu

	// Deletions changes whenever deleted content may have reached this node's files: see fsm.Machine.Deletions. It is local to
	// the node, so Apply never reads it.
	Deletions atomic.Uint64

	appliedAt time.Time // when the last entry was applied, by this node's clock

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
		AccessKeys: &AccessKeys{byID: map[event.KeyID]*event.Key{}}, onFatal: onFatal,
	}
	s.Changed.L = &s.Mu
	s.runLookup.layers, s.threadLookup.layers, s.streamLookup.layers = &s.layers, &s.layers, &s.layers
	return s
}

// Adopt replaces the state by that of a store. res contains the data that was read from it. recentBytes limits the flushed
// records that stay in memory for live tails. The caller must hold Mu exclusively.
func (s *State) Adopt(st *stored.Store, res *stored.Resident, recentBytes int) {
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
func (s *State) SetRoster(r *event.Roster) {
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

// StopLocked makes the machine reject all further entries. The caller must hold Mu exclusively.
func (s *State) StopLocked(err error) {
	if s.Stopped == nil {
		s.Stopped = err
	}
	s.Changed.Broadcast()
}

// Fatal stops the machine: it accepts no more entries, and its owner is notified once. It can be called with or without
// Mu held. Therefore it uses its own goroutines, which end with the process.
func (s *State) Fatal(err error) {
	s.fatalOnce.Do(func() {
		stopped := make(chan struct{})
		go func() {
			s.Mu.Lock()
			s.StopLocked(err)
			s.Mu.Unlock()
			close(stopped)
		}()
		go func() {
			select {
			case <-stopped:
			case <-time.After(stopTime):
			}
			s.onFatal(err)
		}()
	})
}

// stopTime is how long Fatal waits for Mu before it notifies the owner anyway. The holder of Mu may be waiting for the
// hanging disk, because Badger starts no transaction while another one is being committed.
const stopTime = time.Second

// StopIfDamaged stops the machine when err is damage, and returns err.
func (s *State) StopIfDamaged(err error) error {
	if errors.Is(err, stored.ErrDamaged) {
		s.Fatal(err)
	}
	return err
}

// Level returns the level that all members support.
func (s *State) Level() event.Level { return s.Roster.Load().Level }
