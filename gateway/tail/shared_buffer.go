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
	form string // the format in which the tails send events, such as server-sent events
}

// join adds a tail of a run. Its [flow.Watch] must be open until it leaves.
func (bs *sharedBuffers) join(run event.RunID, frame *framer) *sharedBuffer {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	key := bufferKey{run, frame.form}
	buffer := bs.all[key]
	if buffer == nil {
		buffer = &sharedBuffer{of: bs, key: key, frame: *frame}
		buffer.fanOut.buffer = buffer
		if bs.all == nil {
			bs.all = make(map[bufferKey]*sharedBuffer)
		}
		bs.all[key] = buffer
		bs.runs.Add(1)
	}
	buffer.tails.Add(1)
	return buffer
}

func (bs *sharedBuffers) leave(buffer *sharedBuffer) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if buffer.tails.Add(-1) == 0 {
		delete(bs.all, buffer.key)
		bs.runs.Add(-1)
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

	fanOut fanOut // writes new events to all tails that wait for them
}

// shared reports whether more than one tail uses it.
func (buffer *sharedBuffer) shared() bool { return buffer.tails.Load() > 1 }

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

// spanBytes is the size from which a span's text is not extended, and a new span begins. An old span stays in memory while a slow
// reader is still receiving it. Such a write can take at most flow.Config.FlushTimeout. So all old spans together hold at most
// what the run has received in that time.
const spanBytes = 64 << 10

// allBuffersBytes is the memory for the text of all runs together. If there are many runs, each has less than spanBytes.
const allBuffersBytes = 16 << 20

// share returns the limit for the text of one run.
func (bs *sharedBuffers) share() int {
	return min(spanBytes, allBuffersBytes/int(max(1, bs.runs.Load())))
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
func (buffer *sharedBuffer) upTo(ctx context.Context, reader Reader, version uint64, from event.Offset) (*span, error) {
	if s := buffer.last.Load(); s.serves(version, from) {
		return s, nil
	}
	buffer.reading.Lock()
	defer buffer.reading.Unlock()
	s, most := buffer.last.Load(), buffer.of.share()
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
	page, err := reader.Records(ctx, buffer.key.run, s.end(), flow.ChunkRecords, most)
	if errors.Is(err, event.ErrOffsetOutOfRange) {
		return nil, nil // this node has replaced its state, as in a repair, and has not caught up yet
	}
	// A very large event is not copied into the buffer. Each tail sends it by itself, in parts.
	if err != nil || len(page.Records) > 0 && flow.IsLarge(1, page.Records[len(page.Records)-1].Raw) {
		return nil, err
	}
	next := &span{version: version, tail: page.Tail, ended: page.Ended, first: s.first, ends: s.ends, text: s.text}
	for i := range page.Records {
		next.text = buffer.frame.append(next.text, &page.Records[i])
		next.ends = append(next.ends, len(next.text))
	}
	buffer.last.Store(next)
	return next, nil
}
