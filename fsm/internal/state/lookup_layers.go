package state

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// Apply writes its changes into the active overlay, which is in memory. A "cut" freezes that overlay, and begins a new one. The
// flusher then writes the frozen overlay to Badger, and drops it.
//
// A "log" here is the records of one run or plain stream, not the Raft log. A [stored.StreamID] (SID) is its internal id, and a
// chunk is the records that it got between two cuts.

// layers contains everything that a lookup searches, the newest first: the changes since the last cut, the changes
// that the flusher is writing, recently used data, and Badger. A lookup must hold the state's lock, shared or
// exclusive, until it ends. Otherwise it could replace data that a flush has put into the cache by older data.
//
// Every lookup uses this order, also a lookup of many keys, because Badger can already have a part of what the flusher
// is writing.
type layers struct {
	Active *stored.Overlay
	Frozen *stored.Overlay // nil if everything except Active is flushed
	Cache  *Cache
	recent recentChunks  // flushed records that stay in memory for live tails
	Store  *stored.Store // nil after the machine is closed

	// Latest is a view of what Store has below Frozen and Active. All reads of Badger use it.
	Latest   *stored.View
	Flushed  uint64           // applied index of Latest
	names    stored.NameIndex // confirms a "not found" for a run or thread in Latest; only the flusher changes it
	applying bool             // Apply has the lock, so a lookup may wait for the disk: see [layers.fetch]
}

// Overlays returns the overlays, the newest first.
func (l *layers) Overlays() []*stored.Overlay {
	if l.Frozen == nil {
		return []*stored.Overlay{l.Active}
	}
	return []*stored.Overlay{l.Active, l.Frozen}
}

// mayBeOnDisk reports whether Badger can have data of a run or stream. It has none if the log was created in an overlay, which
// saves a scan.
func (l *layers) mayBeOnDisk(s stored.StreamID) bool {
	for _, o := range l.Overlays() {
		if o.Changed[s]&stored.ChangeCreated != 0 {
			return false
		}
	}
	return true
}

// Cut freezes the active overlay. The caller must hold the lock exclusively. So a cut is always between two entries.
func (l *layers) Cut() {
	l.Frozen = l.Active
	l.Active = stored.NewOverlay()
	l.Active.Meta = l.Frozen.Meta
}

// Drop removes the frozen overlay, which is now in Badger. Data that will probably be read soon goes into the cache.
// names comes from [layers.WrittenNames]. The caller must hold the lock exclusively.
func (l *layers) Drop(names stored.NameIndex) {
	o := l.Frozen
	// o.Written is the view that the flusher has opened after it wrote the overlay. The old one ends with its last reader.
	l.Latest.Retire()
	l.Latest, l.names = o.Written, names
	// Runs and streams each have two maps: from the public name to the internal id, and from that id to the head. A nil head means
	// that the run or stream was deleted.
	for id, n := range o.Names {
		l.Cache.names.Add(id, n)
	}
	for s, r := range o.Runs {
		if r != nil {
			l.Cache.runs.Add(s, r)
		} else {
			l.Cache.runs.Remove(s) // a reader can have added it after the deletion
		}
	}
	for name, n := range o.StreamNames {
		l.Cache.streamNames.Add(name, n)
	}
	for sid, s := range o.Streams {
		if s != nil {
			l.Cache.streams.Add(sid, s)
		} else {
			l.Cache.streams.Remove(sid)
		}
	}
	// Heads has the heads of threads, and Positions says which run is at a position of a thread.
	for thread, head := range o.Heads {
		l.Cache.Threads.Add(thread, *head)
	}
	for at, p := range o.Positions {
		l.Cache.positions.Add(at, p)
	}
	l.Cache.updateThreadRuns(o)
	l.Cache.Pending.flushed(o) // updates the cached pending interrupts
	// Live tails will read the flushed records next, so these stay in memory, except those of deleted ("doomed") logs.
	for s, c := range o.Chunks {
		l.recent.add(s, c)
	}
	for s := range o.Doomed {
		l.recent.remove(s)
	}
	for s := range o.DoomedStreams {
		l.recent.remove(s)
	}
	l.Frozen = nil
	l.Flushed = o.Meta.Index
}

// ChunksOf returns the chunks of a log that are in memory.
func (l *layers) ChunksOf(s stored.StreamID) MemoryChunks {
	m := MemoryChunks{flushed: l.recent.byRun[s].chunks}
	if l.Frozen != nil {
		m.frozen = l.Frozen.Chunks[s]
	}
	if c := l.Active.Chunks[s]; c != nil {
		m.active = *c
	}
	return m
}

// View returns a view of Badger's current content. The caller closes it.
func (l *layers) View() *stored.View { return l.Latest.Hold() }

// MemoryPair looks up a raw Badger key in the overlays. It finds only keys that were written with [stored.Overlay.SetPair].
func (l *layers) MemoryPair(key []byte) (value []byte, ok bool) {
	for _, o := range l.Overlays() {
		if value, ok := o.Pairs[string(key)]; ok {
			return value, true
		}
	}
	return nil, false
}

// ProducersOf returns all producers that the log stores: the writers that number their appends, so that a repeated one is
// recognised. Only the FSM goroutine can call it.
func (l *layers) ProducersOf(r *stored.LogHead) (map[event.ProducerID]*stored.Producer, error) {
	if all, ok := l.Cache.producers.Get(r.SID); ok {
		return all, nil
	}
	all := make(map[event.ProducerID]*stored.Producer)
	if l.mayBeOnDisk(r.SID) {
		err := stored.ScanProducers(l.Latest.Txn, r.SID, all)
		if err != nil {
			return nil, err
		}
	}
	// Apply the changes of the overlays on top, the older one first. Then compare the number with the count in the log's head.
	overlays := l.Overlays()
	for _, overlay := range slices.Backward(overlays) {
		for id, p := range overlay.Producers[r.SID] {
			if p.Forgotten {
				delete(all, id)
			} else {
				all[id] = p
			}
		}
	}
	if err := stored.ProveProducers(r, all); err != nil {
		return nil, err
	}
	l.Cache.producers.Add(r.SID, all)
	return all, nil
}

// ResetCaches empties the caches, and limits the flushed records in memory to recentBytes. The caller must hold the lock
// exclusively.
func (l *layers) ResetCaches(recentBytes int) {
	l.Cache, l.recent = newCache(), recentChunks{limit: recentBytes}
}

// WrittenNames returns the index of names that includes the frozen overlay. Only the flusher can call it, once, after it has
// written that overlay. It can wait for the disk, and needs no lock.
func (l *layers) WrittenNames(frozen *stored.Overlay) (stored.NameIndex, error) {
	return l.names.After(frozen, frozen.Written.Txn)
}
