package fsm

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// layers contains the places where a lookup searches, the newest first: the changes since the last cut, the changes
// that the flusher is writing, recently used data, and Badger. A lookup must hold the state's lock, shared or
// exclusive, until it ends. Otherwise it could replace data that a flush has put into the cache by older data.
//
// Every lookup uses this order, also a lookup of many keys, because Badger can already have a part of what the flusher
// is writing.
type layers struct {
	active *stored.Overlay
	frozen *stored.Overlay // nil if everything except active is flushed
	cache  *cache
	recent recentChunks
	store  *stored.Store // nil after the machine is closed

	// latest is a view of what store has below frozen and active. All reads of Badger use it.
	latest   *stored.View
	flushed  uint64           // applied index of latest
	names    stored.NameIndex // of latest; only the flusher changes it
	applying bool             // Apply has the lock: see fetch
}

// overlays returns the overlays, the newest first.
func (l *layers) overlays() []*stored.Overlay {
	if l.frozen == nil {
		return []*stored.Overlay{l.active}
	}
	return []*stored.Overlay{l.active, l.frozen}
}

// flushedLog reports whether Badger can have data of the log. For new logs this saves a scan.
func (l *layers) flushedLog(s stored.StreamID) bool {
	for _, o := range l.overlays() {
		if o.Changed[s]&stored.ChangeCreated != 0 {
			return false
		}
	}
	return true
}

// cut freezes the active overlay. The caller must hold the lock exclusively. So a cut is always between two entries.
func (l *layers) cut() {
	l.frozen = l.active
	l.active = stored.NewOverlay()
	l.active.Meta = l.frozen.Meta
}

// drop removes the frozen overlay, which is now in Badger. Data that will probably be read soon goes into the cache.
// The caller must hold the lock exclusively.
func (l *layers) drop() {
	o := l.frozen
	l.latest.Retire()
	l.latest = o.Written
	for _, key := range o.NewNames {
		l.names.Add(key)
	}
	for id, n := range o.Names {
		l.cache.names.Add(id, n)
	}
	for s, r := range o.Runs {
		if r != nil {
			l.cache.runs.Add(s, r)
		} else {
			l.cache.runs.Remove(s) // a reader can have added it after the deletion
		}
	}
	for name, n := range o.StreamNames {
		l.cache.streamNames.Add(name, n)
	}
	for sid, s := range o.Streams {
		if s != nil {
			l.cache.streams.Add(sid, s)
		} else {
			l.cache.streams.Remove(sid)
		}
	}
	for id, t := range o.Threads {
		l.cache.threads.Add(id, t.ThreadHead)
	}
	for at, p := range o.Places {
		l.cache.places.Add(at, p)
	}
	for s, c := range o.Chunks {
		l.recent.add(s, c)
	}
	for s := range o.Doomed {
		l.recent.remove(s)
	}
	for s := range o.DoomedStreams {
		l.recent.remove(s)
	}
	l.frozen = nil
	l.flushed = o.Meta.Index
}

// chunksOf returns the chunks of a log that are in memory.
func (l *layers) chunksOf(s stored.StreamID) memoryChunks {
	m := memoryChunks{flushed: l.recent.byRun[s].chunks}
	if l.frozen != nil {
		m.frozen = l.frozen.Chunks[s]
	}
	if c := l.active.Chunks[s]; c != nil {
		m.active = *c
	}
	return m
}

// view returns a view of Badger's current content. The caller closes it.
func (l *layers) view() *stored.View { return l.latest.Hold() }

// memoryPair returns the value that the overlays have for a key of [stored.Overlay.SetPair].
func (l *layers) memoryPair(key []byte) (value []byte, ok bool) {
	for _, o := range l.overlays() {
		if value, ok := o.Pairs[string(key)]; ok {
			return value, true
		}
	}
	return nil, false
}

// producersOf returns all producers that the log remembers. Only the FSM goroutine can call it.
func (l *layers) producersOf(r *stored.LogHead) (map[event.ProducerID]*stored.Producer, error) {
	if all, ok := l.cache.producers.Get(r.SID); ok {
		return all, nil
	}
	all := make(map[event.ProducerID]*stored.Producer)
	if l.flushedLog(r.SID) {
		err := stored.ScanProducers(l.latest.Txn, r.SID, all)
		if err != nil {
			return nil, err
		}
	}
	overlays := l.overlays()
	for i := len(overlays) - 1; i >= 0; i-- {
		for id, p := range overlays[i].Producers[r.SID] {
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
	l.cache.producers.Add(r.SID, all)
	return all, nil
}
