package state

import (
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/stored"
)

// runLookup finds runs by their ids, and the data that belongs to them. A run's id is its "name", which leads to its internal
// stream id, and that to its head. Each lookup searches the overlays with the unflushed changes, then the cache, and then Badger.
// Apply and all readers use it, under the lock that [layers] requires.
type runLookup struct {
	*layers
}

// FindRun returns the run with that id. The error is event.ErrRunNotFound if there is certainly none, event.ErrRunDeleted, or
// says that stored data is damaged.
func (l *runLookup) FindRun(id event.RunID) (*stored.Run, error) {
	n, err := l.FindName(id)
	if err != nil {
		return nil, err
	}
	if n.Deleted {
		return nil, n.Gone()
	}
	r, err := l.RunOf(n.SID)
	if err != nil {
		return nil, err
	}
	if r.ID != id {
		return nil, fmt.Errorf("%w: head %s belongs to another run", stored.ErrDamaged, n.SID)
	}
	return r, nil
}

// FindName returns the entry of a run's id, also for a deleted run.
func (l *runLookup) FindName(id event.RunID) (stored.NameEntry, error) {
	for _, o := range l.Overlays() {
		if n, ok := o.Names[id]; ok {
			return usedName(n)
		}
	}
	n, ok := l.Cache.names.Get(id)
	if !ok {
		// The index of names can usually prove that an id is unused, without a read of Badger.
		if l.names.Lacks(stored.NameKey(id)) {
			return stored.NameEntry{}, event.ErrRunNotFound
		}
		var err error
		if n, err = l.fetchName(id, l.names); err != nil {
			return n, err
		}
	}
	return usedName(n)
}

// usedName turns the zero entry, which stands for an unused or forgotten id, into ErrRunNotFound.
func usedName(n stored.NameEntry) (stored.NameEntry, error) {
	if n == (stored.NameEntry{}) {
		return n, event.ErrRunNotFound
	}
	return n, nil
}

// fetchName reads the entry of an id from Badger, and caches it. Only Apply reads at once. A reader gets a [cacheMiss] with the
// two functions for this, as from every [layers.fetch].
func (l *runLookup) fetchName(id event.RunID, names stored.NameIndex) (stored.NameEntry, error) {
	var n stored.NameEntry
	err := l.fetch(func(txn *badger.Txn) (err error) {
		n, err = stored.FindName(txn, id, names)
		return err
	}, func() { l.Cache.names.Add(id, n) })
	return n, err
}

// RunOf returns the run with a stream id. The run must exist.
func (l *runLookup) RunOf(s stored.StreamID) (*stored.Run, error) {
	if r, ok := l.MemoryRun(s); ok {
		if r == nil {
			return nil, event.ErrRunDeleted
		}
		return r, nil
	}
	var r *stored.Run
	err := l.fetch(func(txn *badger.Txn) (err error) {
		r, err = stored.GetRun(txn, s)
		return err
	}, func() { l.Cache.runs.Add(s, r) })
	return r, err
}

// MemoryRun is RunOf for data in memory only. The run is nil if it was deleted. The second result is false if memory
// does not know it.
func (l *runLookup) MemoryRun(s stored.StreamID) (*stored.Run, bool) {
	for _, o := range l.Overlays() {
		if r, ok := o.Runs[s]; ok {
			return r, true
		}
	}
	return l.Cache.runs.Get(s)
}

// UsedIDs returns the hashes of the ids, such as those of messages and tool calls, that the run's events have used. The grammar
// needs them. Only the goroutine that applies entries can call it.
func (l *runLookup) UsedIDs(r *stored.Run) (*stored.HashSet[grammar.IDHash], error) {
	if ids, ok := l.Cache.used.Get(r.SID); ok {
		return ids, nil
	}
	ids := new(stored.HashSet[grammar.IDHash])
	// Badger has nothing of a run that was created in an overlay.
	if l.mayBeOnDisk(r.SID) {
		err := stored.ScanUsed(l.Latest.Txn, r.SID, ids)
		if err != nil {
			return nil, err
		}
	}
	for _, o := range l.Overlays() {
		for _, h := range o.Used[r.SID] {
			ids.Add(h)
		}
	}
	// Compare the ids with the count and the checksum in the run's head, so that a lost one is noticed.
	if err := stored.ProveUsed(r, ids); err != nil {
		return nil, err
	}
	l.Cache.keepUsed(r.SID, ids)
	return ids, nil
}
