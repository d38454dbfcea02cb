package stored

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
)

// Overlay holds the changes that Apply has made since the previous cut. A cut freezes the active overlay, so that a flush can
// write it to Badger, and begins a new one. Apply changes the active overlay under the machine's lock. A frozen one is never
// changed again.
//
// A [StreamID] is the internal id of a run or of a plain stream, and a "log" is the records of either. The methods that record
// changes are in overlay_run.go, overlay_stream.go, overlay_log.go and overlay_thread.go.
type Overlay struct {
	// Meta describes the whole state up to and including this overlay, such as the last applied entry of the Raft log.
	Meta Meta

	// Runs.
	Names      map[event.RunID]NameEntry     // which run an id stands for; zero: the id is free again
	Runs       map[StreamID]*Run             // the new state of each changed run; nil: deleted
	spans      map[spanID]*grammar.Span      // messages, tool calls and the like that have begun; nil: closed
	Used       map[StreamID][]grammar.IDHash // the ids that a run's new events have used
	relabelled map[StreamID]labelSource      // for runs with changed metadata: what the index of labels in Badger has
	threadOverlay
	nameChanges map[string]int // by key of a run id or a thread: +1 if the [NameIndex] gets it after the flush, -1 if it loses it

	// Plain streams.
	StreamNames map[event.StreamName]NameEntry
	Streams     map[StreamID]*Stream // nil: gone

	// Logs of both kinds.
	Changed   map[StreamID]change // what has happened to each, and so which of its keys the flush must write
	Chunks    map[StreamID]*Chunk // the new records
	frames    map[*Chunk][][]byte // events that arrived compressed. Unlike the chunks, they are dropped after the flush
	Producers map[StreamID]map[event.ProducerID]*Producer
	sources   map[StreamID]uint64 // how many forks, which are streams that begin with its records, read a log

	// Deletions. The flush marks these logs, and a background sweep removes their keys later.
	Doomed        map[StreamID]deletedRun       // deleted runs
	DoomedStreams map[StreamID]event.StreamName // deleted streams
	Swept         map[StreamID]struct{}         // runs that were deleted earlier, and whose last fork is gone now
	ForgottenRuns []StreamID                    // deleted runs whose ids are free again

	// The cluster.
	locks   map[event.LockName]*Lock
	roster  *command.Roster // nil: unchanged
	agents  *command.Agents // nil: unchanged
	Archive *Archive        // nil: unchanged
	waiting map[string]bool // keys of the index of ended runs that wait for the archive; false: removed

	// Raw keys.
	Pairs   map[string][]byte   // keys and values that are written as they are
	removed map[string]struct{} // keys that the flush deletes after all its other writes

	// The size, which decides when the next flush is due: see overlay_flush_thresholds.go.
	Bytes     int // estimated size of the transaction that writes it
	Keys      int // estimated number of keys in that transaction
	continued int // the logs that have records in this overlay and before it. Each costs several keys, however few records it has

	Written *View // a read transaction that sees Badger right after the flush of this overlay
}

// change says which of a run's own keys an overlay has to write.
type change uint8

const (
	ChangeCreated change = 1 << iota
	ChangeMetadata
	ChangeEnded
	changeDeleted
	ChangeRetained    // how long it is kept
	ChangeInterrupted // whether an ended child has pending interrupts
)

// NewOverlay returns an overlay without changes.
func NewOverlay() *Overlay {
	return &Overlay{
		Names:      make(map[event.RunID]NameEntry),
		Runs:       make(map[StreamID]*Run),
		Changed:    make(map[StreamID]change),
		Chunks:     make(map[StreamID]*Chunk),
		frames:     make(map[*Chunk][][]byte),
		spans:      make(map[spanID]*grammar.Span),
		Used:       make(map[StreamID][]grammar.IDHash),
		Producers:  make(map[StreamID]map[event.ProducerID]*Producer),
		Doomed:     make(map[StreamID]deletedRun),
		relabelled: make(map[StreamID]labelSource),
		locks:      make(map[event.LockName]*Lock),

		removed:       make(map[string]struct{}),
		nameChanges:   make(map[string]int),
		threadOverlay: newThreadOverlay(),

		StreamNames:   make(map[event.StreamName]NameEntry),
		Streams:       make(map[StreamID]*Stream),
		sources:       make(map[StreamID]uint64),
		Pairs:         make(map[string][]byte),
		DoomedStreams: make(map[StreamID]event.StreamName),
		Swept:         make(map[StreamID]struct{}),
	}
}

// keyOverhead is what Badger accounts per entry beside key and value, rounded up.
const keyOverhead = 48

// Grow accounts for one more key of about size bytes. The plain numbers in its calls are rough estimates.
func (o *Overlay) Grow(size int) {
	o.Keys++
	o.Bytes += size + keyOverhead
}

// Dirty reports whether the overlay has Raft entries after the index flushed. Even without changes, that index must be written.
func (o *Overlay) Dirty(flushed uint64) bool { return o.Meta.Index > flushed }

// Mark records what changed of a run or stream, and about how many bytes that is.
func (o *Overlay) Mark(s StreamID, c change, size int) {
	if o.Changed[s]&c == 0 {
		o.Grow(size)
	} else {
		o.Bytes += size // metadata written again: an overestimate is fine
	}
	o.Changed[s] |= c
}

// SetPair records a key that is written as it is. value must not be changed afterwards.
func (o *Overlay) SetPair(key, value []byte) {
	if _, ok := o.Pairs[string(key)]; !ok {
		o.Grow(len(key))
	}
	o.Bytes += len(value)
	o.Pairs[string(key)] = value
	// An earlier command can have removed the key. That removal would come last in the flush, and undo this write.
	delete(o.removed, string(key))
}

// SetLock records a lock.
func (o *Overlay) SetLock(name event.LockName, l *Lock) {
	if _, ok := o.locks[name]; !ok {
		o.Grow(2*len(name) + 350)
	}
	o.locks[name] = l
}
