package alignment

import (
	"context"
	"fmt"

	"github.com/runlog/runlog/event"
)

// A replay can divide and interleave its deltas differently from the log. So the aligner reads ahead in the log, and buffers
// the stored events until the replay has reproduced them. This file has that buffer.
//
// It keeps three classes of events apart. "Strict" events, such as START and END, must come in the same order on both
// sides. Deltas are buffered as the "text" of their message or tool call, which a key names. "Live" events are CUSTOM and
// RAW, which either side may lack. A "barrier" is a strict event that no delta can pass, such as RUN_FINISHED.
//
// An [item] is an event that is parsed for the comparison. A stored item is from the log, a replayed one from the replay.

// Stored is a run's log as an alignment reads it: each record once, from the first one.
type Stored interface {
	// Record returns the record at an offset, or false if the log ends before it. A later call can return records that
	// were appended in the meantime.
	Record(ctx context.Context, at event.Offset) (event.Record, bool, error)
}

// Limits of what an alignment keeps in memory.
const (
	// maxAheadBytes limits the events of one side that the other side has not reached yet. In an exact replay this is
	// one event. It is more when the two sides divide or interleave texts differently.
	maxAheadBytes = 8 << 20
	// maxLive limits the stored CUSTOM and RAW events that are kept, because the replay may still send them.
	// Above the limit, the oldest is forgotten first.
	maxLive = 4096
	// The search for a CUSTOM or RAW event reads at most this many records and bytes ahead.
	searchRecords = 1024
	searchBytes   = 256 << 10
)

// segment is stored text that the replay has not reproduced yet, or a bound. A bound marks where an event such as
// TEXT_MESSAGE_END stands in the text. The replay's deltas cannot be matched across it.
type segment struct {
	it   *item
	text []byte // nil for a bound
}

// readAhead contains what was read from the log and not yet reproduced by the replay.
type readAhead struct {
	log    Stored
	next   event.Offset // of the next record to read
	chunks chunkTracker
	strict []*item              // in order; a barrier can only be the last one
	texts  map[string][]segment // by key; no list is empty
	pieces int                  // segments with text
	live   []liveEvent
	seq    uint64 // of the last strict item read
	bytes  int    // of the raw events in strict and texts
}

// liveEvent is a CUSTOM or RAW event after the strict item with number seq.
type liveEvent struct {
	hash event.IDHash
	seq  uint64
}

// caughtUp reports whether the replay has reproduced everything that was read, except CUSTOM and RAW events.
func (s *readAhead) caughtUp() bool { return len(s.strict) == 0 && s.pieces == 0 }

// blocked reports whether a barrier prevents further reading.
func (s *readAhead) blocked() bool {
	return len(s.strict) > 0 && s.strict[len(s.strict)-1].barrier
}

// readNext reads one record to find the counterpart of replayed, and buffers it. It returns nil at the log's end. It must not
// be called when the alignment is blocked.
func (a *Aligner) readNext(ctx context.Context, replayed *item) (*item, error) {
	s := &a.ahead
	rec, ok, err := s.log.Record(ctx, s.next)
	if err != nil || !ok {
		return nil, err
	}
	e, err := event.ParseEvent(rec.Raw)
	if err != nil {
		return nil, fmt.Errorf("stored event %d: %w", rec.Offset, err)
	}
	it := newItem(e, &s.chunks)
	it.offset = rec.Offset
	s.next++
	a.buffer(it)
	if s.bytes > maxAheadBytes {
		return nil, a.tooFarApart(replayed)
	}
	return it, nil
}

// buffer puts a stored item where the replay will look for it. It also updates two counts of stored events: a.matched has those
// that the replay has reproduced, and a.skipped those that it has left out.
func (a *Aligner) buffer(it *item) {
	s := &a.ahead
	switch {
	case it.class == classLive:
		if len(s.live) == maxLive {
			s.live = s.live[1:]
			a.skipped++
		}
		s.live = append(s.live, liveEvent{it.liveHash(), s.seq})
		return
	case it.class == classStrict:
		s.seq++
		it.seq = s.seq
		s.strict = append(s.strict, it)
		// Mark the event's position in each text that it begins or ends, so that no delta can be matched across it.
		for _, key := range it.bounds {
			s.texts[key] = append(s.texts[key], segment{it: it})
		}
		s.bytes += len(it.event.Raw)
	default:
		// The event is a delta. It can also have ended a chunk stream, which is a text that was sent as *_CHUNK events. Then
		// that text gets a bound, too.
		for _, key := range it.closes {
			// But not if the stream has ended in the replay, too, and all of its text is matched: nothing would remove the
			// bound. a.chunks has the streams that are still open in the replay.
			if a.chunks.has(key) || len(s.texts[key]) > 0 {
				s.texts[key] = append(s.texts[key], segment{it: it})
			}
		}
		if len(it.text) == 0 {
			a.matched++ // an empty delta leaves nothing to reproduce, so it counts as matched at once
		}
	}
	if len(it.text) > 0 {
		s.texts[it.key] = append(s.texts[it.key], segment{it, it.text})
		s.pieces++
		s.bytes += len(it.event.Raw)
	}
}

// shift removes the first segment of a text.
func (s *readAhead) shift(key string) {
	list := s.texts[key]
	if list[0].text != nil {
		s.pieces--
		s.bytes -= len(list[0].it.event.Raw)
	}
	if len(list) == 1 {
		delete(s.texts, key)
		return
	}
	s.texts[key] = list[1:]
}

// first returns the first stored item that the replay has not reproduced, or nil.
func (s *readAhead) first() *item {
	first := s.firstText()
	if len(s.strict) > 0 && (first == nil || s.strict[0].offset < first.offset) {
		first = s.strict[0]
	}
	return first
}

// firstText returns the first stored item whose text the replay has not reproduced, or nil.
func (s *readAhead) firstText() *item {
	var first *item
	for _, list := range s.texts {
		for _, seg := range list {
			if seg.text != nil && (first == nil || seg.it.offset < first.offset) {
				first = seg.it
			}
		}
	}
	return first
}

// passLive forgets the buffered CUSTOM and RAW events that come before the strict item with the number before, and counts
// them as skipped: the replay has left them out. With math.MaxUint64, it forgets all of them.
func (a *Aligner) passLive(before uint64) {
	s := &a.ahead
	n := 0
	for n < len(s.live) && s.live[n].seq < before {
		n++
	}
	a.skipped += n
	if s.live = s.live[n:]; len(s.live) == 0 {
		s.live = nil
	}
}

// takeLive finds a CUSTOM or RAW event between the last matched strict event and the next one, and removes it from the buffer.
func (s *readAhead) takeLive(hash event.IDHash) bool {
	for i, l := range s.live {
		if len(s.strict) > 0 && l.seq >= s.strict[0].seq {
			return false
		}
		if l.hash == hash {
			s.live = append(s.live[:i:i], s.live[i+1:]...)
			return true
		}
	}
	return false
}
