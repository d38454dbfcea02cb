package fsm

import (
	"errors"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/fsm/stored"
)

// unread is the error of a lookup for data that is only in Badger, because a reader must not wait for the disk while it
// holds the state's lock. [state.look] then reads the data without the lock and repeats the lookup.
type unread struct {
	view *stored.View // from the time of the lookup
	load func(*badger.Txn) error
	keep func() // puts the loaded data into the cache
}

func (*unread) Error() string { return "fsm: not in memory" }

// fetch loads data that is not in memory, and puts it into the cache. Apply waits for this. For readers see [unread].
func (l *layers) fetch(load func(*badger.Txn) error, keep func()) error {
	if !l.applying {
		return &unread{l.view(), load, keep}
	}
	err := load(l.latest.Txn)
	if err == nil {
		keep()
	}
	return err
}

// look calls f under the shared lock, until f finds everything in memory. So the result of f is from one moment.
// Everything that f does before its last lookup must be repeatable. f must look up only little data: if the cache
// cannot hold it at the same time, look never ends.
func (s *state) look(f func() error) error {
	for {
		err := s.locked(f)
		miss, ok := errors.AsType[*unread](err)
		if !ok {
			return err
		}
		if err := miss.load(miss.view.Txn); err != nil {
			miss.view.Close()
			return err
		}
		s.mu.RLock()
		if s.latest == miss.view { // otherwise it can be older than data that a flush has put into the cache
			miss.keep()
		}
		s.mu.RUnlock()
		miss.view.Close()
	}
}

func (s *state) locked(f func() error) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.store == nil {
		return errClosed
	}
	return f()
}

// renewView opens a new view of the store after upkeep has changed it. While an old view is open, Badger keeps the data
// that was removed since. renewView can wait for the disk. It must not run during a flush, because the new view must
// have the same names as [layers.names].
func (s *state) renewView() {
	var st *stored.Store
	if s.look(func() error { st = s.store; st.Hold(); return nil }) != nil {
		return
	}
	defer st.Release()
	v := stored.NewStoreView(st)
	s.mu.Lock()
	if s.store == st && v.Txn.ReadTs() > s.latest.Txn.ReadTs() {
		s.latest, v = v, s.latest
	}
	s.mu.Unlock()
	v.Retire()
}

// read opens a run for reading without the lock. The caller releases it.
func (s *state) read(id event.RunID) (read *runRead, err error) {
	err = s.look(func() error {
		r, err := s.find(id)
		if err == nil {
			own := *r // the active overlay's copy can change later
			read = s.openRun(&own)
		}
		return err
	})
	return read, s.noteDamage(err)
}

// openRun does the same as read for a run that was already found. r must not change any more. The caller must hold mu.
func (s *state) openRun(r *stored.Run) *runRead {
	return &runRead{run: r, logRead: s.logRead(&r.LogHead, s.view())}
}

// logRead returns the current places of a log's records. The caller must hold mu. Closing the result closes v.
func (s *state) logRead(log *stored.LogHead, v *stored.View) logRead {
	return logRead{LogHead: *log, chunks: s.chunksOf(log.SID), View: v, archiveAccess: s.archiveAccess()}
}

// archiveAccess returns what a new read needs to use the archive. The caller must hold mu.
func (s *state) archiveAccess() archiveAccess {
	if !s.archive.Used {
		return archiveAccess{}
	}
	return archiveAccess{state: s}
}

// viewStored calls f with a view of Badger, without the lock.
func (s *state) viewStored(f func(*stored.View) error) error {
	var v *stored.View
	if err := s.locked(func() error { v = s.view(); return nil }); err != nil {
		return err
	}
	defer v.Close()
	return s.noteDamage(f(v))
}

// currentPair returns the value of a key that overlays have as a pair. It is empty if there is none.
func (s *state) currentPair(key []byte) (value []byte, err error) {
	var v *stored.View
	err = s.locked(func() error {
		var inMemory bool
		if value, inMemory = s.memoryPair(key); !inMemory {
			v = s.view()
		}
		return nil
	})
	if v != nil {
		defer v.Close()
		value, _, err = badgerdb.LookUp(v.Txn, key)
	}
	return value, s.noteDamage(err)
}
