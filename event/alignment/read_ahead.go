package alignment

import (
	"context"
	"fmt"

	"github.com/runlog/runlog/event"
)

// A replay can divide and interleave its deltas differently from the log. So the aligner reads ahead in the log, and buffers the
// stored events until the replay has reproduced them. For example, the log has "Hi" for message a, the END of a, and "Yo" for
// message b. If the replay sends "Yo" first, all three are read, and the buffer is:
//
//	texts:   a: "Hi", END    b: "Yo"
//	strict:  END
//
// END is strict: it has a fixed position among all such events. It is also a "bound" in the text of a, which no delta can pass.

// maxAheadBytes limits the events of one side that the other side has not reached yet. In an exact replay this is one event.
const maxAheadBytes = 8 << 20

// readAhead contains what was read from the log and not yet reproduced by the replay. An [item] is a parsed event.
type readAhead struct {
	log    Stored
	next   event.Offset         // of the next record to read
	chunks chunkTracker         // the texts that the log has open as *_CHUNK events
	strict []*item              // in order
	texts  map[string][]segment // by the key of a message or tool call; no list is empty
	live   []liveEvent          // CUSTOM and RAW events, which the replay may leave out
	deltas int                  // how many segments are no bounds
	seq    uint64               // how many strict items were read
	bytes  int                  // of the raw events in strict and texts
}

// segment is a stored delta, or a bound.
type segment struct {
	it   *item
	text []byte // the part that the replay has not reproduced yet; nil only for a bound
}

func (s segment) isBound() bool { return s.text == nil }

// readNext reads and buffers one record, in search of the counterpart of replayed. It returns nil at the log's end. It must not
// be called while there is a [readAhead.barrier].
func (a *Aligner) readNext(ctx context.Context, replayed *item) (*item, error) {
	if len(a.ready) > 0 { // events wait to be appended, so the end was reached before
		return nil, nil
	}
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

// buffer puts a stored item where the replay will look for it.
func (a *Aligner) buffer(it *item) {
	s := &a.ahead
	switch it.class {
	case classLive:
		a.bufferLive(it)
		return
	case classStrict:
		s.seq++
		it.seq = s.seq
		s.strict = append(s.strict, it)
		for _, key := range it.bounds {
			s.addBound(key, it)
		}
		s.bytes += len(it.event.Raw)
	case classDelta:
		// A delta can end other texts, which were open as *_CHUNK events. It becomes a bound in those.
		a.boundClosedStreams(it)
		if len(it.text) == 0 {
			a.matched++ // an empty delta leaves nothing to reproduce
		}
	}
	// The first *_CHUNK event of a message is strict, and has text, too.
	if len(it.text) > 0 {
		s.texts[it.key] = append(s.texts[it.key], segment{it, it.text})
		s.deltas++
		s.bytes += len(it.event.Raw)
	}
}

func (s *readAhead) addBound(key string, it *item) {
	s.texts[key] = append(s.texts[key], segment{it: it})
}

// shift removes the first segment of a text.
func (s *readAhead) shift(key string) {
	list := s.texts[key]
	if !list[0].isBound() {
		s.deltas--
		s.bytes -= len(list[0].it.event.Raw)
	}
	if len(list) == 1 {
		delete(s.texts, key)
		return
	}
	s.texts[key] = list[1:]
}

// shiftStrict removes the first strict item, and the segments up to and including its bounds. No text may be left before these.
func (s *readAhead) shiftStrict() {
	it := s.strict[0]
	for _, key := range it.bounds {
		for len(s.texts[key]) > 0 {
			removed := s.texts[key][0].it
			s.shift(key)
			if removed == it {
				break
			}
		}
	}
	s.strict = s.strict[1:]
	s.bytes -= len(it.event.Raw)
}

// caughtUp reports whether the replay has reproduced everything that was read, except CUSTOM and RAW events.
func (s *readAhead) caughtUp() bool { return len(s.strict) == 0 && s.deltas == 0 }

// isEmpty is like caughtUp, but also counts bounds, and CUSTOM and RAW events.
func (s *readAhead) isEmpty() bool { return s.caughtUp() && len(s.texts) == 0 && len(s.live) == 0 }

// barrier returns the buffered event that no delta of any text can pass, such as RUN_FINISHED, or nil. Nothing is read after it.
func (s *readAhead) barrier() *item {
	if n := len(s.strict); n > 0 && s.strict[n-1].barrier {
		return s.strict[n-1]
	}
	return nil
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
			if !seg.isBound() && (first == nil || seg.it.offset < first.offset) {
				first = seg.it
			}
		}
	}
	return first
}
