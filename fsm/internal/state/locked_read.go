package state

import (
	"errors"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// How readers use the state. They look data up under the shared lock, but wait for the disk only without it.
//
// Recent changes are in memory, in overlays, until a flush writes them to Badger. A view is a read transaction of Badger, and
// s.Latest is the one that belongs below the present overlays.

// cacheMiss is the error of a lookup for data that is only in Badger, because a reader must not wait for the disk while it
// holds the state's lock. [State.Lookup] then reads the data without the lock and repeats the lookup.
type cacheMiss struct {
	view       *stored.View // from the time of the lookup
	load       func(*badger.Txn) error
	addToCache func() // puts the loaded data into the cache
}

func (*cacheMiss) Error() string { return "fsm: not in memory" }

// fetch loads data that is not in memory, and puts it into the cache. Apply waits for this. For readers see [cacheMiss].
func (l *layers) fetch(load func(*badger.Txn) error, addToCache func()) error {
	if !l.applying {
		return &cacheMiss{l.View(), load, addToCache}
	}
	err := load(l.Latest.Txn)
	if err == nil {
		addToCache()
	}
	return err
}

// Lookup calls f under the shared lock, until f finds everything in memory. So the result of f is from one moment.
// Everything that f does before its last lookup must be repeatable. f must look up only little data: if the cache
// cannot hold it at the same time, Lookup never ends.
func (s *State) Lookup(f func() error) error {
	for {
		err := s.Locked(f)
		miss, ok := errors.AsType[*cacheMiss](err)
		if !ok {
			return err
		}
		err = miss.load(miss.view.Txn)
		s.Mu.RLock()
		// If a flush has replaced the view meanwhile, the loaded data is dropped, and the loop tries again. The cache can have newer
		// data by now. An error does not count either: a load checks a "not found" against the [stored.NameIndex], and the flush
		// can have overwritten that index.
		current := s.Latest == miss.view
		if current && err == nil {
			miss.addToCache()
		}
		s.Mu.RUnlock()
		if miss.view.Close(); current && err != nil {
			return err
		}
	}
}

// Locked calls f once under the shared lock, or fails with [ErrClosed]. Lookups need [State.Lookup].
func (s *State) Locked(f func() error) error {
	s.Mu.RLock()
	defer s.Mu.RUnlock()
	if s.Store == nil {
		return ErrClosed
	}
	return f()
}

// RenewView opens a new view of the store after maintenance has changed it. While an old view is open, Badger keeps the data
// that was removed since. RenewView can wait for the disk.
//
// It must not run during a flush. [layers.names] is an index of the run ids and threads in the latest view, and the new view
// must have the same ones.
func (s *State) RenewView() {
	var st *stored.Store
	// Hold keeps the store open. If the machine is closed, there is nothing to renew.
	if s.Lookup(func() error { st = s.Store; st.Hold(); return nil }) != nil {
		return
	}
	defer st.Release()
	v := stored.NewStoreView(st)
	s.Mu.Lock()
	// Keep the newer of the two views, unless a restore has replaced the store. The other one is then in v, and is retired.
	if s.Store == st && v.Txn.ReadTs() > s.Latest.Txn.ReadTs() {
		s.Latest, v = v, s.Latest
	}
	s.Mu.Unlock()
	v.Retire()
}

// ReadRun opens a run for reading without the lock. The caller closes it.
func (s *State) ReadRun(id event.RunID) (read *RunRead, err error) {
	err = s.Lookup(func() error {
		r, err := s.FindRun(id)
		if err == nil {
			copied := *r // the active overlay's copy can change later
			read = s.OpenRun(&copied)
		}
		return err
	})
	return read, s.StopIfDamaged(err)
}

// OpenRun does the same as ReadRun for a run that was already found. r must not change any more. The caller must hold Mu.
func (s *State) OpenRun(r *stored.Run) *RunRead {
	return &RunRead{Run: r, LogRead: s.OpenLog(&r.LogHead, s.View())}
}

// OpenLog returns a read of a log's records as they are now. The caller must hold Mu. Closing the result closes v.
func (s *State) OpenLog(log *stored.LogHead, v *stored.View) LogRead {
	return LogRead{LogHead: *log, Chunks: s.ChunksOf(log.SID), View: v, ArchiveAccess: s.ArchiveAccess()}
}

// ArchiveAccess returns what a new read needs to use the archive. The caller must hold Mu.
func (s *State) ArchiveAccess() ArchiveAccess {
	if !s.Archive.Used {
		return ArchiveAccess{}
	}
	return ArchiveAccess{State: s}
}

// ViewStored calls f with a view of Badger, without the lock.
func (s *State) ViewStored(f func(*stored.View) error) error {
	var v *stored.View
	if err := s.Locked(func() error { v = s.View(); return nil }); err != nil {
		return err
	}
	defer v.Close()
	return s.StopIfDamaged(f(v))
}

// CurrentPair returns the value of a key that is written with [stored.Overlay.SetPair]: from the overlays, or else from Badger.
// The value is empty if there is none.
func (s *State) CurrentPair(key []byte) (value []byte, err error) {
	var v *stored.View
	err = s.Locked(func() error {
		var inMemory bool
		if value, inMemory = s.MemoryPair(key); !inMemory {
			v = s.View()
		}
		return nil
	})
	if v != nil {
		defer v.Close()
		value, _, err = badgerdb.LookUp(v.Txn, key)
	}
	return value, s.StopIfDamaged(err)
}
