package fsm

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// state is the result of the log up to one entry. Apply changes it between two entries. Readers take references at one
// moment under mu, and then read without it: see [state.read] and [state.stored].
type state struct {
	// mu protects the fields below. Apply holds it while it applies one entry. The flusher holds it for a cut and when
	// it drops a frozen overlay. Readers hold it shared while they take references.
	mu      sync.RWMutex
	changed sync.Cond // on mu: the frozen overlay was dropped, or the machine stops
	stopped error     // why the machine accepts no more entries

	layers
	runLookup
	threadLookup
	streamLookup

	openRuns  stored.OpenRuns
	locks     map[event.LockName]*stored.Lock
	sources   map[stored.StreamID]uint64 // how many forks read a log
	expiries  stored.Expiries
	subs      stored.Subscriptions
	schedules stored.Schedules
	archive   *stored.Archive // changed in place only while the active overlay has it
	packs     PackSource      // Config.Packs; never changed

	index      *indexDirectory // never changed; Apply only touches its slots
	accessKeys *accessKeys
	judge      retentionJudge
	roster     atomic.Pointer[event.Roster] // written under mu
	agents     atomic.Pointer[event.Agents] // written under mu

	deletions atomic.Uint64 // see [Machine.Deletions]; Apply never reads it

	hashes    *pastHashes
	appliedAt time.Time // when the last entry was applied, by this node's clock

	fatalOnce sync.Once
	onFatal   func(error) // Config.Fatal
}

func newState(onFatal func(error)) *state {
	s := &state{onFatal: onFatal, accessKeys: &accessKeys{byID: map[event.KeyID]*event.Key{}}}
	s.changed.L = &s.mu
	s.runLookup.layers, s.threadLookup.layers, s.streamLookup.layers = &s.layers, &s.layers, &s.layers
	s.judge = retentionJudge{s}
	return s
}

// adopt replaces the state by that of a store. res contains the data that was read from it. The caller must hold mu
// exclusively.
func (s *state) adopt(st *stored.Store, res *stored.Resident, recentBytes int) {
	s.latest.Retire()
	s.layers = layers{store: st, latest: stored.NewStoreView(st), active: stored.NewOverlay(), flushed: res.Meta.Index, cache: newCache(), recent: recentChunks{limit: recentBytes}}
	s.active.Meta = res.Meta
	s.names = res.Names
	s.streamNames = res.StreamNames
	s.openRuns = res.OpenRuns
	s.locks = res.Locks
	s.sources = res.Sources
	s.expiries = res.Expiries
	s.subs = res.Subs
	s.schedules = res.Schedules
	s.archive = res.Archive
	s.accessKeys.replace(res.AccessKeys, res.Meta.Index)
	s.roster.Store(res.Roster)
	s.agents.Store(res.Agents)
	s.hashes = new(pastHashes)
	s.hashes.add(res.Meta.Index, res.Meta.StateHash)
	s.appliedAt = time.Now()
	if res.Meta.Index > 0 {
		s.deletions.Add(1)
	}
}

func (s *state) meta() stored.Meta {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.active.Meta
}

// flushedIndex returns the applied index of the state in Badger.
func (s *state) flushedIndex() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.flushed
}

// clocksNow estimates the current values of the log's clocks: those of the last entry, plus the time since then. The
// result is never ahead of the leader's clock, because the leader set the entry's time before the entry came here. The
// caller must hold mu.
func (s *state) clocksNow() stored.Clocks {
	c := s.active.Meta.Clocks()
	since := time.Since(s.appliedAt).Milliseconds()
	return stored.Clocks{Now: c.Now + event.Time(since), Uptime: c.Uptime + since}
}

// stored returns the store for a long read. The caller must then call ReleaseLong.
func (s *state) stored() (*stored.Store, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.store == nil {
		return nil, errClosed
	}
	s.store.HoldLong()
	return s.store, nil
}

var errClosed = fmt.Errorf("fsm: closed")

// stopLocked makes the machine reject all further entries. The caller must hold mu exclusively.
func (s *state) stopLocked(err error) {
	if s.stopped == nil {
		s.stopped = err
	}
	s.changed.Broadcast()
}

// fatal stops the machine: it accepts no more entries, and its owner is notified once. It can be called with or without
// mu held. Therefore it uses its own goroutines, which end with the process.
func (s *state) fatal(err error) {
	s.fatalOnce.Do(func() {
		stopped := make(chan struct{})
		go func() {
			s.mu.Lock()
			s.stopLocked(err)
			s.mu.Unlock()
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

// stopTime is how long fatal waits for mu before it notifies the owner anyway. The holder of mu may be waiting for the
// hanging disk, because Badger starts no transaction while another one is being committed.
const stopTime = time.Second

// noteDamage stops the machine when err is damage, and returns err.
func (s *state) noteDamage(err error) error {
	if errors.Is(err, stored.ErrDamaged) {
		s.fatal(err)
	}
	return err
}

// level returns the level that all members support.
func (s *state) level() event.Level { return s.roster.Load().Level }
