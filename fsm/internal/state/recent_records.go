package state

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// A chunk has the records that one run or stream got between two flushes. This file keeps recent chunks in memory, and finds
// a record in them.

// recentChunks keeps records that are already in Badger, because live tails will read them next. Their total size is
// limited. The oldest are removed first, so the remaining records of a run are always its last ones.
type recentChunks struct {
	limit int
	bytes int
	byRun map[stored.StreamID]runChunks
	queue []recentChunk // oldest first
	head  int           // of queue
}

type recentChunk struct {
	sid   stored.StreamID
	chunk *stored.Chunk
}

// runChunks contains the recent chunks of one run. Readers keep the slice without the lock. So its elements are never
// changed, and new ones are only added after its end.
type runChunks struct {
	chunks  []*stored.Chunk
	dropped int // elements before the slice, which keep their memory until the slice is copied
}

// chunkOverhead is the approximate size of a chunk's struct and of the references to it.
const chunkOverhead = 128

// memoryOf returns the bytes that a recent chunk needs.
func memoryOf(c *stored.Chunk) int { return chunkOverhead + c.Memory() }

func (r *recentChunks) add(s stored.StreamID, c *stored.Chunk) {
	if r.byRun == nil {
		r.byRun = make(map[stored.StreamID]runChunks)
	}
	run := r.byRun[s]
	run.chunks = append(run.chunks, c)
	r.byRun[s] = run
	r.queue = append(r.queue, recentChunk{s, c})
	r.bytes += memoryOf(c)
	for r.bytes > r.limit && r.head < len(r.queue) {
		r.dropOldest()
	}
}

func (r *recentChunks) dropOldest() {
	old := r.queue[r.head]
	r.queue[r.head] = recentChunk{}
	// The entries before head are used up. When they are more than half of the queue, copy the rest to free them.
	if r.head++; r.head > len(r.queue)/2 {
		r.queue, r.head = append([]recentChunk(nil), r.queue[r.head:]...), 0
	}
	r.bytes -= memoryOf(old.chunk)
	run := r.byRun[old.sid]
	if len(run.chunks) == 0 || run.chunks[0] != old.chunk {
		return // its run was already removed
	}
	run.chunks = run.chunks[1:]
	if len(run.chunks) == 0 {
		delete(r.byRun, old.sid)
		return
	}
	// The dropped elements cannot be set to nil, because readers share the array. So copy the slice from time to time.
	if run.dropped++; run.dropped > len(run.chunks)/8 {
		run = runChunks{chunks: slices.Clone(run.chunks)}
	}
	r.byRun[old.sid] = run
}

// remove removes a run. Its bytes are subtracted later, when its chunks are the oldest in the queue.
func (r *recentChunks) remove(s stored.StreamID) { delete(r.byRun, s) }

// MemoryChunks contains the records of a log that are in memory, as of one moment. The chunks are in order and without
// gaps, and the last one ends at the log's tail. To take them costs the same for every number of chunks, and they stay
// valid without the lock.
type MemoryChunks struct {
	flushed []*stored.Chunk
	frozen  *stored.Chunk // the records that the flusher is writing; nil if there are none
	active  stored.Chunk  // a copy, because Apply adds records to the original; empty if there is none
}

// from returns the first offset in memory, or tail if there are no chunks.
func (m *MemoryChunks) from(tail event.Offset) event.Offset {
	switch {
	case len(m.flushed) > 0:
		return m.flushed[0].First
	case m.frozen != nil:
		return m.frozen.First
	case len(m.active.Starts) > 0:
		return m.active.First
	}
	return tail
}

// at returns the chunk with the record at that offset, or nil. Tails read from the newest chunk, so the search begins
// there.
func (m *MemoryChunks) at(offset event.Offset) *stored.Chunk {
	c := &m.active
	// Starts has one entry for each record of a chunk.
	if len(c.Starts) == 0 || offset < c.First {
		c = m.frozen
	}
	if c == nil || offset < c.First {
		i, found := slices.BinarySearchFunc(m.flushed, offset, func(c *stored.Chunk, o event.Offset) int { return cmp.Compare(c.First, o) })
		if !found {
			i-- // the last chunk that begins before the offset
		}
		if i < 0 || i >= len(m.flushed) {
			return nil
		}
		c = m.flushed[i]
	}
	if offset >= c.End() {
		return nil
	}
	return c
}

// ForgetRecent removes the recent records of these runs from memory. The caller must not hold Mu.
func (s *State) ForgetRecent(runs []stored.StreamID) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for _, sid := range runs {
		s.recent.remove(sid)
	}
}
