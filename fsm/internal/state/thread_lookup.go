package state

import (
	"cmp"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// threadLookup finds the data of threads: their heads, the positions of their runs, and interrupts. Each
// lookup searches the overlays with the unflushed changes, then the cache, and then Badger. Apply and all readers use it, under
// the lock that [layers] requires.
type threadLookup struct {
	*layers
}

// FindThread returns a thread's head. If the thread never had a run or is forgotten, this is the zero head.
func (l *threadLookup) FindThread(id event.ThreadID) (stored.ThreadHead, error) {
	return l.FindHead(stored.FingerprintOf(id))
}

// FindHead is FindThread for the fingerprint of an id.
func (l *threadLookup) FindHead(fp stored.Fingerprint) (stored.ThreadHead, error) {
	if t, ok := l.memoryHead(fp); ok {
		return t, nil
	}
	names := l.names
	// The index of names can usually prove that a thread does not exist, without a read of Badger.
	if names.Lacks(stored.ThreadHeadKey(fp)) {
		return stored.ThreadHead{}, nil
	}
	var t stored.ThreadHead
	// fetch runs the first function to read Badger, and the second one to cache the result. For a reader, it only returns a
	// [cacheMiss] with both functions.
	err := l.fetch(func(txn *badger.Txn) (err error) {
		t, err = stored.FindThreadHead(txn, fp, names)
		return err
	}, func() { l.Cache.Threads.Add(fp, t) })
	return t, err
}

// MemoryThread is FindThread for data in memory only.
func (l *threadLookup) MemoryThread(id event.ThreadID) (t stored.ThreadHead, ok bool) {
	return l.memoryHead(stored.FingerprintOf(id))
}

func (l *threadLookup) memoryHead(fp stored.Fingerprint) (t stored.ThreadHead, ok bool) {
	for _, o := range l.Overlays() {
		if t := o.Heads[fp]; t != nil {
			return *t, true
		}
	}
	return l.Cache.Threads.Get(fp)
}

// FindPosition returns what is at a position of the thread. The position must have been used, and must not be forgotten.
func (l *threadLookup) FindPosition(at stored.Position) (p stored.Occupant, err error) {
	for _, o := range l.Overlays() {
		if p, ok := o.Positions[at]; ok {
			return p, nil
		}
	}
	if p, ok := l.Cache.positions.Get(at); ok {
		return p, nil
	}
	err = l.fetch(func(txn *badger.Txn) (err error) {
		p, err = stored.GetOccupant(txn, at)
		return err
	}, func() { l.Cache.positions.Add(at, p) })
	return p, err
}

// InterruptsOf returns all interrupts that a thread stores, by the hash of their ids. To detect damage, it compares them with
// the count and the checksum in the thread's head. Only the FSM goroutine can call it. The result is the cached map itself, so
// a caller that changes it must also change the overlay.
func (l *threadLookup) InterruptsOf(t *stored.ThreadHead, id event.ThreadID) (map[stored.Fingerprint]*stored.Interrupt, error) {
	if all, ok := l.Cache.interrupts.Get(id); ok {
		return all, nil
	}
	all, err := l.LoadInterrupts(t, id)
	if err == nil {
		l.Cache.interrupts.Add(id, all)
	}
	return all, err
}

// LoadInterrupts is InterruptsOf for any goroutine. The result belongs to the caller.
func (l *threadLookup) LoadInterrupts(t *stored.ThreadHead, id event.ThreadID) (map[stored.Fingerprint]*stored.Interrupt, error) {
	all := make(map[stored.Fingerprint]*stored.Interrupt)
	if t.Interrupts > 0 {
		thread := stored.FingerprintOf(id)
		err := stored.ScanInterrupts(l.Latest.Txn, thread, all)
		if err != nil {
			return nil, err
		}
		// Apply the changes of the overlays on top, the older one first.
		overlays := l.Overlays()
		for _, overlay := range slices.Backward(overlays) {
			overlay.InterruptsOf(thread, all)
		}
	}
	return all, stored.ProveInterrupts(t, all)
}

// LoadInterrupt returns one interrupt of a thread, or nil if there is none. If it exists, no other interrupt is read.
func (l *threadLookup) LoadInterrupt(t *stored.ThreadHead, thread event.ThreadID, id string) (*stored.Interrupt, error) {
	key := stored.InterruptKey{Thread: stored.FingerprintOf(thread), ID: stored.FingerprintOf(id)}
	for _, o := range l.Overlays() {
		if i, isChanged := o.Interrupts[key.Thread][key.ID]; isChanged {
			return i, nil
		}
	}
	i, err := stored.FindInterrupt(l.Latest.Txn, key)
	if i == nil && err == nil {
		_, err = l.LoadInterrupts(t, thread) // proves that it is not lost
	}
	return i, err
}

// ReadPosition opens the run at a position of a thread. The caller closes it. If the run was deleted, ReadPosition returns
// what is left of it. Both results are nil if no run has been created there yet.
func (s *State) ReadPosition(id event.ThreadID, n event.Ordinal) (read *RunRead, deleted *stored.Occupant, err error) {
	err = s.Lookup(func() error {
		t, err := s.FindThread(id)
		if err != nil || n >= t.Next {
			return err
		}
		if n < t.First { // the position is forgotten, so nobody knows how many events its run had
			deleted = &stored.Occupant{Purged: true, Tail: event.MaxOffset}
			return nil
		}
		p, err := s.FindPosition(stored.Position{Thread: stored.FingerprintOf(id), Ordinal: n})
		if err != nil {
			return err
		}
		if p.Gone() {
			deleted = &p
			return nil
		}
		r, err := s.RunOf(p.SID)
		if err == nil {
			copied := *r // the active overlay's copy can change later
			read = s.OpenRun(&copied)
		}
		return err
	})
	return read, deleted, err
}

// CompareInterrupts puts the newest run first, and keeps the order in which one run has raised its interrupts. RaisedBy is the
// [stored.StreamID] of the interrupted run, and these ids sort in the order of creation.
func CompareInterrupts(a, b *stored.Interrupt) int {
	return cmp.Or(slices.Compare(b.RaisedBy[:], a.RaisedBy[:]), cmp.Compare(a.Index, b.Index))
}

// StatusAt returns the status of an interrupt as readers see it. An expired interrupt is still stored as pending.
func StatusAt(i *stored.Interrupt, now event.Time) event.InterruptStatus {
	if i.Status == event.InterruptPending && i.Terms.Expired(now) {
		return event.InterruptExpired
	}
	return i.Status
}
