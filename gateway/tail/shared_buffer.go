package tail

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
)

// sharedBuffers contains the newest events of the runs that several tails follow. One of the tails reads and encodes
// them for all. So a delivery costs little more than the write to the reader.
type sharedBuffers struct {
	mu   sync.Mutex
	all  map[bufferKey]*sharedBuffer
	runs atomic.Int64 // the length of all
}

type bufferKey struct {
	run  event.RunID
	form string
}

// join adds a tail of a run. Its [flow.Watch] must be open until it leaves.
func (e *sharedBuffers) join(run event.RunID, frame *framer) *sharedBuffer {
	e.mu.Lock()
	defer e.mu.Unlock()
	key := bufferKey{run, frame.form}
	n := e.all[key]
	if n == nil {
		n = &sharedBuffer{of: e, key: key, frame: *frame}
		n.fanOut.buffer = n
		if e.all == nil {
			e.all = make(map[bufferKey]*sharedBuffer)
		}
		e.all[key] = n
		e.runs.Add(1)
	}
	n.tails.Add(1)
	return n
}

func (e *sharedBuffers) leave(n *sharedBuffer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if n.tails.Add(-1) == 0 {
		delete(e.all, n.key)
		e.runs.Add(-1)
	}
}

// sharedBuffer contains the newest events of one run in one form.
type sharedBuffer struct {
	of    *sharedBuffers
	key   bufferKey
	frame framer
	tails atomic.Int64 // changed under sharedBuffers.mu

	reading sync.Mutex // held by the tail that reads for all
	last    atomic.Pointer[span]

	fanOut fanOut
}

// shared reports whether more than one tail uses it.
func (n *sharedBuffer) shared() bool { return n.tails.Load() > 1 }

// span is a part of a run as text. It never changes. The next span can use the same memory and add text after
// the end of this one.
type span struct {
	version uint64       // the run's change counter (flow.Watch.Version) before the events were read
	tail    event.Offset // of the run at that time
	ended   bool

	first event.Offset // of the first event in text
	ends  []int        // ends[i] is the position in text after the event with the offset first+i
	text  []byte
}

// spanBytes limits the text to which more events are added. While slow readers take older text, it stays in memory.
// So all of them together hold at most what the run has received within flow.Config.FlushTimeout.
const spanBytes = 64 << 10

// allBuffersBytes is the memory for the text of all runs together. If there are many runs, each has less than spanBytes.
const allBuffersBytes = 16 << 20

// share returns the limit for the text of one run.
func (e *sharedBuffers) share() int {
	return min(spanBytes, allBuffersBytes/int(max(1, e.runs.Load())))
}

func (s *span) end() event.Offset { return s.first + event.Offset(len(s.ends)) }

// after returns the text of the events from that offset on.
func (s *span) after(from event.Offset) []byte {
	if from == s.first {
		return s.text
	}
	return s.text[s.ends[from-s.first-1]:]
}

// serves reports whether a tail at the offset from can use the span. The span must be at least as new as the last change
// that the tail has seen. It must also have the tail's next event, or show that the run has no further one.
func (s *span) serves(version uint64, from event.Offset) bool {
	return s != nil && s.version >= version && from >= s.first && (from < s.end() || from == s.end() && s.end() == s.tail)
}

// upTo returns a span that a tail at that offset can send. It is as new as the version that the tail has seen. It
// returns nil if the tail must read by itself.
func (n *sharedBuffer) upTo(ctx context.Context, reader Reader, version uint64, from event.Offset) (*span, error) {
	if s := n.last.Load(); s.serves(version, from) {
		return s, nil
	}
	n.reading.Lock()
	defer n.reading.Unlock()
	s, most := n.last.Load(), n.of.share()
	switch {
	// Another tail has read the events while this one waited for the lock.
	case s.serves(version, from):
		return s, nil
	case s != nil && from < s.first:
		return nil, nil // this tail is behind the others
	// Begin a new span: there is none, this tail is ahead of it, or it is full. Otherwise the old span is extended.
	case s == nil || from > s.end() || len(s.text) >= most:
		s = &span{first: from}
	}
	page, err := reader.Records(ctx, n.key.run, s.end(), flow.ChunkRecords, most)
	if errors.Is(err, event.ErrOffsetOutOfRange) {
		return nil, nil // this node has replaced its state, as in a repair, and has not caught up yet
	}
	// A very large event is not copied into the buffer. Each tail sends it by itself, in parts.
	if err != nil || len(page.Records) > 0 && flow.IsLarge(1, page.Records[len(page.Records)-1].Raw) {
		return nil, err
	}
	next := &span{version: version, tail: page.Tail, ended: page.Ended, first: s.first, ends: s.ends, text: s.text}
	for i := range page.Records {
		next.text = n.frame.append(next.text, &page.Records[i])
		next.ends = append(next.ends, len(next.text))
	}
	n.last.Store(next)
	return next, nil
}
