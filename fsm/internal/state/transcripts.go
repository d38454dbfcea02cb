package state

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// ThreadTranscripts keeps the transcripts of the threads that were read last. Chat pages read the same thread again and
// again, and between two reads only its newest run changes. So a read processes only the events since the last one.
type ThreadTranscripts struct {
	mu    sync.Mutex
	byID  *simplelru.LRU[TranscriptKey, *ThreadTranscript]
	bytes int // of all transcripts, as [projection.MemoryOf] estimates them
}

// Of returns a thread's transcript, which can be empty. It does not lock it.
func (c *ThreadTranscripts) Of(id TranscriptKey) *ThreadTranscript {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, ok := c.byID.Get(id)
	if !ok {
		t = new(ThreadTranscript)
		c.byID.Add(id, t)
	}
	return t
}

// Take returns a thread's transcript, which can be empty, and locks it. It returns nil if that can take long.
func (c *ThreadTranscripts) Take(id TranscriptKey) *ThreadTranscript {
	t := c.Of(id)
	if t.Waiting.Load() {
		return nil
	}
	t.mu.Lock()
	return t
}

// GiveBack unlocks a transcript. If all transcripts together are too large, it removes those that were not read for the
// longest time.
func (c *ThreadTranscripts) GiveBack(id TranscriptKey, t *ThreadTranscript) {
	size := 0
	if t.Fold != nil {
		size = projection.MemoryOf(t.Fold)
	}
	t.Waiting.Store(false)
	t.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if now, ok := c.byID.Peek(id); !ok || now != t {
		return // it was removed meanwhile
	}
	c.bytes += size - t.size
	if t.size = size; size > cachedTranscriptBytes {
		c.byID.Remove(id) // it would displace all others, and then itself
	}
	for c.bytes > cachedTranscriptBytes && c.byID.Len() > 0 {
		c.byID.RemoveOldest()
	}
}

// TranscriptKey names the transcript of a whole thread, or that of its newest branch.
type TranscriptKey struct {
	Thread event.ThreadID
	Branch bool
}

const (
	cachedTranscripts     = 1 << 10
	cachedTranscriptBytes = 64 << 20
)

// ThreadTranscript is the transcript of a thread up to a position.
type ThreadTranscript struct {
	mu      sync.Mutex         // held while somebody reads or continues the transcript
	Fold    projection.Fold    // nil: nobody has computed it yet
	At      event.ThreadCursor // all events before it are in the fold
	Begun   bool               // the run at this place has begun in the fold
	Deleted uint64             // how many runs of the thread had been deleted
	Branch  KeptBranch         // only for the transcript of a branch

	// Waiting says that the holder of its lock can be waiting for the archive. Other readers then compute their own transcript,
	// because their waiting times would add up.
	Waiting atomic.Bool

	size int // in ThreadTranscripts.bytes; protected by its mu
}

// KeptBranch describes the runs in the transcript of a thread's newest branch. The last of them is its head.
type KeptBranch struct {
	Head    stored.StreamID
	Runs    []projection.ThreadRun
	Missing event.RunID
}

func newThreadTranscripts() *ThreadTranscripts {
	c := new(ThreadTranscripts)
	c.byID = must(simplelru.NewLRU(cachedTranscripts, func(_ TranscriptKey, t *ThreadTranscript) { c.bytes -= t.size }))
	return c
}
