package stored

import (
	"github.com/runlog/runlog/event"
)

// keyOverhead is what Badger accounts per entry beside key and value, rounded up.
const keyOverhead = 48

// Overlay holds the changes that Apply has made since the previous cut. A cut freezes the active overlay, so that a flush can
// write it to Badger, and begins a new one. Apply changes the active overlay under the machine's lock. A frozen one is never
// changed again.
//
// A [StreamID] is the internal id of a run or of a plain stream, and a "log" is the records of either. A fork is a stream that
// reads its first records from another log, even after that was deleted. Labels are the fields of metadata by which an index
// finds runs.
//
// The methods that record a change also estimate its size with [Overlay.Grow], which decides when the next flush is due. The plain
// numbers in these calls are rough sizes in bytes.
type Overlay struct {
	// Meta describes the whole state up to and including this overlay, such as the last applied entry of the log.
	Meta Meta

	// Names says which run an id stands for. Runs has the new state of each changed run. Changed says what has happened to a run
	// or a stream, and so which of its keys the flush must write.
	Names      map[event.RunID]NameEntry // zero: the id is forgotten
	Runs       map[StreamID]*Run         // nil: deleted
	Changed    map[StreamID]change
	Chunks     map[StreamID]*Chunk         // the new records of each run or stream
	frames     map[*Chunk][][]byte         // events that arrived compressed. Unlike the chunks, they are dropped after the flush
	spans      map[spanID]*event.Span      // messages, tool calls and the like that have begun; nil: closed
	Used       map[StreamID][]event.IDHash // the ids that a run's new events have used
	Producers  map[StreamID]map[event.ProducerID]*Producer
	Doomed     map[StreamID]deletedRun  // deleted runs, whose keys a background sweep removes later
	relabelled map[StreamID]labelSource // for runs with changed labels: what Badger has indexed
	locks      map[event.LockName]*Lock
	roster     *event.Roster // nil: unchanged
	agents     *event.Agents // nil: unchanged
	threadOverlay

	StreamNames map[event.StreamName]NameEntry
	Streams     map[StreamID]*Stream // nil: gone
	sources     map[StreamID]uint64  // how many forks read a log
	// DoomedStreams are deleted streams and their names. Swept are runs that were deleted earlier, and whose last fork is gone now.
	// Despite the name, their keys are still there: the flush marks them for the background sweep.
	DoomedStreams map[StreamID]event.StreamName
	Swept         map[StreamID]struct{}

	// The [NameIndex] is an index of the run ids and threads that Badger has.
	nameChanges map[string]int // by key: +1 if the [NameIndex] gets it after the flush, and -1 if it loses it

	removed       map[string]struct{} // keys that the flush deletes after all its other writes
	ForgottenRuns []StreamID          // deleted runs whose ids are free again

	Pairs map[string][]byte // keys and values that are written as they are

	Archive *Archive        // nil: unchanged
	waiting map[string]bool // keys of the index of ended runs that wait for the archive; false: removed

	Bytes int // estimated size of the transaction that writes it
	Keys  int // estimated number of keys in that transaction
	// continued is the number of logs that have records in this overlay and before it. A flush writes several keys for each,
	// however few records it has. So with many such logs, the overlay may grow larger before its cut: see overlay_flush_thresholds.go.
	continued int

	Written *View // a read transaction that sees Badger right after the flush of this overlay
}

// change says which of a run's own keys an overlay has to write.
type change uint8

const (
	ChangeCreated change = 1 << iota
	ChangeMetadata
	ChangeEnded
	changeDeleted
	ChangeRetained // how long it is kept
	ChangeAsks     // whether an ended child has pending interrupts
)

// deletedRun has the ids that are needed to find the keys of a deleted run.
type deletedRun struct {
	thread event.ThreadID
	parent event.RunID
	status event.Status
	kept   bool   // forks still read its records
	ended  []byte // where the index of ended runs has it; nil: nowhere
}

type spanID struct {
	sid StreamID
	seq uint64
}

// NewOverlay returns an overlay without changes.
func NewOverlay() *Overlay {
	return &Overlay{
		Names:      make(map[event.RunID]NameEntry),
		Runs:       make(map[StreamID]*Run),
		Changed:    make(map[StreamID]change),
		Chunks:     make(map[StreamID]*Chunk),
		frames:     make(map[*Chunk][][]byte),
		spans:      make(map[spanID]*event.Span),
		Used:       make(map[StreamID][]event.IDHash),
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

// Grow accounts for one more key of about size bytes.
func (o *Overlay) Grow(size int) {
	o.Keys++
	o.Bytes += size + keyOverhead
}

// Dirty reports whether there is anything to write; the applied index alone counts too.
func (o *Overlay) Dirty(flushed uint64) bool { return o.Meta.Index > flushed }

// SetName records what a run's id stands for. For a deleted run it also sets DeletedAt, which stays 0 unless the cluster's
// retention frees the ids of deleted runs after some time (ForgetAfterMs).
func (o *Overlay) SetName(id event.RunID, n NameEntry) {
	if _, ok := o.Names[id]; !ok {
		o.Grow(len(id) + 24)
	}
	if n.Deleted {
		n.DeletedAt = o.Meta.tombstoneTime()
	}
	o.Names[id] = n
}

// SetRun makes r the overlay's own copy of a run, which may be changed.
func (o *Overlay) SetRun(r *Run) {
	if _, ok := o.Runs[r.SID]; !ok {
		o.Grow(512)
	}
	o.Runs[r.SID] = r
}

// DropRun removes a deleted run. It stores nil, so that readers do not look in older overlays or in Badger. kept says that
// forks still read its records.
func (o *Overlay) DropRun(r *Run, kept bool) {
	o.Relabel(r) // so that the flush removes the run from the index of labels
	o.Mark(r.SID, changeDeleted, 256)
	o.Runs[r.SID] = nil
	o.Doomed[r.SID] = deletedRun{r.Thread, r.Parent, r.Status, kept, EndedKey(r)}
}

// Mark records what changed of a run or stream, and about how many bytes that is.
func (o *Overlay) Mark(s StreamID, c change, size int) {
	if o.Changed[s]&c == 0 {
		o.Grow(size)
	} else {
		o.Bytes += size // metadata written again: an overestimate is fine
	}
	o.Changed[s] |= c
}

// SetSpan records an open span; nil: it is closed.
func (o *Overlay) SetSpan(s StreamID, seq uint64, span *event.Span) {
	id := spanID{s, seq}
	if _, ok := o.spans[id]; !ok {
		size := 64
		if span != nil {
			size += len(span.ID) + len(span.Lane) // Lane is the id of the span's subagent
		}
		o.Grow(size)
	}
	o.spans[id] = span
}

// AddUsed records an id that a run has used.
func (o *Overlay) AddUsed(s StreamID, h event.IDHash) {
	o.Grow(40)
	o.Used[s] = append(o.Used[s], h)
}

// SetProducer records a producer of a log.
func (o *Overlay) SetProducer(s StreamID, p *Producer) {
	m := o.Producers[s]
	if m == nil {
		m = make(map[event.ProducerID]*Producer)
		o.Producers[s] = m
	}
	if _, ok := m[p.ID]; !ok {
		o.Grow(len(p.ID) + maxProducerBytes)
	}
	m[p.ID] = p
}

// SetStreamName records what a plain stream's name stands for.
func (o *Overlay) SetStreamName(name event.StreamName, n NameEntry) {
	if _, ok := o.StreamNames[name]; !ok {
		o.Grow(len(name) + 24)
	}
	o.StreamNames[name] = n
}

// SetStream makes s the overlay's own copy of a stream, which may be changed.
func (o *Overlay) SetStream(s *Stream) {
	if _, ok := o.Streams[s.SID]; !ok {
		o.Grow(2*len(s.Name) + 256)
	}
	o.Streams[s.SID] = s
}

// DropStream removes a deleted stream. It stores nil, so that readers do not look in older overlays or in Badger.
func (o *Overlay) DropStream(s *Stream) {
	if o.Streams[s.SID] == nil {
		o.Grow(64)
	}
	o.Streams[s.SID] = nil
	o.Mark(s.SID, changeDeleted, 64)
	o.DoomedStreams[s.SID] = s.Name
}

// SetSource records how many forks read a log.
func (o *Overlay) SetSource(sid StreamID, forks uint64) {
	if _, ok := o.sources[sid]; !ok {
		o.Grow(32)
	}
	o.sources[sid] = forks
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

// Sweep schedules the removal of a deleted run's keys, which were kept for forks until now.
func (o *Overlay) Sweep(sid StreamID) {
	o.Grow(32)
	o.Swept[sid] = struct{}{}
}

// SetLock records a lock.
func (o *Overlay) SetLock(name event.LockName, l *Lock) {
	if _, ok := o.locks[name]; !ok {
		o.Grow(2*len(name) + 350)
	}
	o.locks[name] = l
}

// DropProducer marks a producer as forgotten.
func (o *Overlay) DropProducer(s StreamID, id event.ProducerID) {
	o.SetProducer(s, &Producer{ID: id, Forgotten: true})
}

// chunkOf returns the chunk that takes the log's next record.
func chunkOf(o *Overlay, r *LogHead) *Chunk {
	c := o.Chunks[r.SID]
	if c == nil {
		c = &Chunk{First: r.Tail, chainBefore: r.Chain}
		o.Chunks[r.SID] = c
		o.Grow(64)
		if r.Tail > 0 {
			o.continued++
		}
	}
	return c
}

// AddRecord appends one record to its log, and extends the log's chain, which is the rolling hash over its records.
func (o *Overlay) AddRecord(r *LogHead, epoch event.Epoch, t event.Time, raw []byte) {
	c := chunkOf(o, r)
	before := len(c.Buf)
	countRecord(o, r, c.append(epoch, t, raw))
	// The flush stores the records in segments of about maxSegmentBytes, each under its own key.
	if before/maxSegmentBytes != len(c.Buf)/maxSegmentBytes {
		o.Grow(segmentKeyBytes) // one more segment
	}
}

// segmentKeyBytes is about what a segment takes beside its records.
const segmentKeyBytes = 64

// countRecord updates a log's head for a new record: its chain, size and tail. It also adds the record to the overlay's size.
func countRecord(o *Overlay, r *LogHead, record []byte) {
	r.Chain = chainNext(r.Chain, record)
	r.Bytes += uint64(len(record))
	r.Tail++
	o.Bytes += len(record)
}
