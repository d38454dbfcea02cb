package stored

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// A flush writes an [Overlay], which has the changes since the last flush, to Badger. This file turns these changes into keys and
// values, and commits them. keys.go explains each kind of key. The keys of a deleted ("doomed") run or stream are not removed here.
// The flush only leaves a mark, and a sweep removes them in the background.
//
// A log is the records of a run or of a plain stream, which is a stream that is no run. A fork is a stream that begins with the
// records of another log. The meta is the value with the applied index and the state hash.

// Write commits an overlay in one transaction. It never uses a WriteBatch, which may commit only a part. An overlay that is too
// large for one transaction takes longer: see large_flush.go. Then alive is called after each part, to report progress.
func (s *Store) Write(o *Overlay, alive func()) error {
	// l only collects the pairs. It is written to a file only if they do not fit into one transaction.
	l := &LargeFlush{Index: o.Meta.Index, Pairs: make([]Pair, 0, o.Keys+1)}
	w := Writer{To: l, Packer: s.Packer}
	// A root thread is one whose newest run is no child (root_thread_index.go). Their index is written first, because w.Overlay ends
	// with the meta, which must be the last pair.
	if len(o.Threads) > 0 && s.keepsRootThreads() {
		if err := s.View(func(txn *badger.Txn) error { return w.writeRootThreads(txn, o) }); err != nil {
			return err
		}
	}
	if w.Overlay(o); w.Err != nil {
		return w.Err
	}
	err := s.commit(l.Pairs)
	if errors.Is(err, badger.ErrTxnTooBig) {
		err = s.writeLarge(l, alive)
	}
	if err == nil {
		// Written is a view of the store with this overlay in it. It is opened now, because that can wait for the disk, and here the
		// wait delays no reader.
		o.Written = NewStoreView(s)
	}
	return err
}

// commit writes pairs and the number of the flush in one transaction.
func (s *Store) commit(pairs []Pair) error {
	err := s.Update(func(txn *badger.Txn) error {
		for _, p := range pairs {
			if err := p.writeTo(txn); err != nil {
				return err
			}
		}
		return s.writeFlushNumber(&Writer{To: txn})
	})
	if err == nil {
		s.Flushes++
	}
	return err
}

// target is where a writer writes: a transaction, in most cases.
type target interface {
	Set(key, value []byte) error
	Delete(key []byte) error
}

// Writer writes keys and their values with checksums. It keeps the first error. Packer compresses the records of logs.
type Writer struct {
	To     target
	Packer *packer
	Err    error
}

// writeFlushNumber writes the number of the next flush. With it, it writes how far the index of thread ids and the index of root
// threads were built. It returns w's first error, also one from before this call.
func (s *Store) writeFlushNumber(w *Writer) error {
	n := s.Flushes + 1
	w.Put(FlushKey(n), binary.BigEndian.AppendUint64(nil, n))
	w.Put(threadIDsMark, s.threadIDs.encode(n))
	w.Put(rootThreadsMark, s.roots.encode(n))
	return w.Err
}

// Put writes a key and its value with a checksum.
func (w *Writer) Put(key, value []byte) {
	if w.Err == nil {
		w.Err = w.To.Set(key, badgerdb.Seal(key, value))
	}
}

func (w *Writer) del(key []byte) {
	if w.Err == nil {
		w.Err = w.To.Delete(key)
	}
}

// Overlay writes all changes of an overlay.
func (w *Writer) Overlay(o *Overlay) {
	w.runs(o)
	for name, l := range o.locks {
		w.Put(lockKey(name), l.Encode())
	}
	if o.roster != nil {
		w.Put(rosterKey, EncodeRoster(o.roster))
	}
	if o.agents != nil {
		w.Put(agentsKey, EncodeAgents(o.agents))
	}
	w.streams(o)
	w.threads(o)
	w.archive(o)
	w.deletedRuns(o) // last: a run may have been made and deleted within the overlay
	w.writeForgotten(o)
	w.Put(MetaKey, o.Meta.Encode())
}

// runs writes what changed of runs, and of their logs and those of plain streams.
func (w *Writer) runs(o *Overlay) {
	for id, n := range o.Names {
		// The zero entry means that the id is forgotten: see [ForgetName].
		if n == (NameEntry{}) {
			w.del(NameKey(id))
		} else {
			w.Put(NameKey(id), encodeName(n))
		}
	}
	for s, r := range o.Runs {
		if r != nil {
			w.run(s, r, o.Changed[s])
		}
		// Update the index of labels (the fields of metadata by which lists filter) if the run is new, or its metadata or agent has
		// changed. A deleted run is nil, and loses its entries.
		if was, changed := o.relabelled[s]; changed || o.Changed[s]&ChangeCreated != 0 {
			w.relabelRun(s, was, r.labelSource())
		}
	}
	for s, c := range o.Chunks {
		w.chunk(s, c, o.frames[c])
	}
	for id, span := range o.spans {
		if key := spanKey(id.sid, id.seq); span == nil {
			w.del(key)
		} else {
			w.Put(key, encodeSpan(span))
		}
	}
	// Used has the hashes of the ids of messages, calls and the like that the new events of each run have used.
	for s, hashes := range o.Used {
		for _, h := range hashes {
			w.Put(hashKey(KeyUsed, s, h), nil)
		}
	}
	for s, producers := range o.Producers {
		for id, p := range producers {
			w.Put(hashKey(KeyProducer, s, producerHash(id)), p.encode())
		}
	}
}

// deletedRuns takes deleted runs out of all lists, and marks them for the sweep.
func (w *Writer) deletedRuns(o *Overlay) {
	for s, d := range o.Doomed {
		// The head is overwritten, not deleted, because Badger can bring a deleted key back.
		w.Put(LogKey(KeyHead, s), []byte{headDeleted})
		hash := FingerprintOf(d.thread)
		w.del(threadKey(hash, s))
		w.del(statusKey(d.status, s))
		if d.parent != "" {
			w.del(parentKey(d.parent, s))
		}
		w.del(LogKey(KeyOpenRun, s)) // it may have ended and gone within this overlay
		// d.ended is the run's key in the index of ended runs.
		if d.ended != nil {
			w.del(d.ended)
		}
		// Forks still read the run's records, so the sweep removes only the checkpoints (stored projections) of its thread.
		if d.kept {
			w.Put(LogKey(KeyDoomedFolds, s), hash[:])
		} else {
			w.Put(LogKey(KeyDoomed, s), hash[:])
		}
	}
}

// streams writes what changed of plain streams.
func (w *Writer) streams(o *Overlay) {
	for name, n := range o.StreamNames {
		w.Put(StreamNameKey(name), encodeName(n))
	}
	for sid, s := range o.Streams {
		if s == nil {
			continue
		}
		w.Put(LogKey(KeyStream, sid), s.Encode())
		if o.Changed[sid]&ChangeCreated != 0 && s.Expires() {
			w.Put(LogKey(KeyExpiring, sid), nil)
		}
	}
	// sources has the number of forks that read each log.
	for sid, forks := range o.sources {
		w.Put(LogKey(KeySource, sid), binary.AppendUvarint(nil, forks))
	}
	for sid, name := range o.DoomedStreams {
		w.Put(LogKey(KeyStream, sid), []byte{headDeleted})
		w.del(LogKey(KeyExpiring, sid))
		w.Put(LogKey(KeyDoomedStream, sid), []byte(name))
	}
	// Swept has the deleted runs whose last fork is gone, so that their records can be removed now.
	for sid := range o.Swept {
		w.Put(LogKey(KeyDoomed, sid), nil)
	}
	// Pairs has the keys and values that the rules have already encoded, with [Overlay.SetPair].
	for key, value := range o.Pairs {
		w.Put([]byte(key), slices.Clip(value)) // Put appends the checksum, which must not change the overlay's array
	}
}

// run writes the head of a run, and the other keys that the changes c concern.
func (w *Writer) run(s StreamID, r *Run, c change) {
	w.Put(LogKey(KeyHead, s), r.EncodeHead())
	if c&ChangeCreated != 0 {
		w.Put(threadKey(FingerprintOf(r.Thread), s), nil)
		if r.Parent != "" {
			w.Put(parentKey(r.Parent, s), nil)
		}
	}
	// KeyOpenRun lists the open runs, and the ended children with pending interrupts (r.Interrupted). A run that was created and has ended
	// within this overlay never had that key, so nothing needs deleting.
	switch live := !r.Ended() || r.Interrupted(); {
	case live && c&(ChangeCreated|ChangeInterrupted) != 0:
		w.Put(LogKey(KeyOpenRun, s), nil)
	case !live && c&ChangeCreated == 0 && c&(ChangeEnded|ChangeInterrupted) != 0:
		w.del(LogKey(KeyOpenRun, s))
	}
	if c&ChangeEnded != 0 {
		// A run that spans several flushes has small segments, so it is marked for a merge (segment_merge.go).
		if c&ChangeCreated == 0 { // otherwise its segments are as large as they can be
			w.Put(LogKey(KeyUnmerged, s), nil)
		}
		w.Put(statusKey(r.Status, s), nil)
	}
	// Retention finds the run in the index of ended runs. Its key there depends on its end and on its own retention time.
	if c&(ChangeEnded|ChangeRetained) != 0 {
		w.Ended(r)
	}
	if c&ChangeMetadata != 0 {
		w.Put(LogKey(KeyMetadata, s), r.Metadata)
	}
}

// chunk writes the new records of a log as segments, which are values with consecutive records. frames has those of its events
// that have arrived compressed.
func (w *Writer) chunk(s StreamID, c *Chunk, frames [][]byte) {
	err := c.segments(w.Packer, frames, func(first event.Offset, value []byte) error {
		w.Put(offsetKey(KeySegment, s, first), value)
		return w.Err
	})
	if w.Err == nil {
		w.Err = err
	}
}
