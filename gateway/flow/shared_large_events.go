package flow

import (
	"bytes"
	"sync"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
)

// An event can have many megabytes, and a run can have many readers. This file lets them share one copy of a large event.

// SendLarge sends an event that is too large to copy for each reader: first head, then the event raw, then end. It copies
// and sends the event in parts. flatten may change each copied part in place, for example to remove line breaks.
func (w *Writer) SendLarge(head, raw, end []byte, flatten func([]byte)) error {
	if w.Filter != nil {
		raw = w.Filter(raw)
	}
	buf := NewChunk()
	defer FreeChunk(buf)
	*buf = append(*buf, head...)
	for len(raw) > 0 {
		at, n := len(*buf), min(len(raw), ChunkBytes)
		*buf = append(*buf, raw[:n]...)
		flatten((*buf)[at:])
		if err := w.send(*buf); err != nil {
			return err
		}
		*buf, raw = (*buf)[:0], raw[n:]
	}
	return w.send(end)
}

// AppendEvent appends the event of a record to buf, which is the next part of a response. If the event is too large to copy for each
// reader, it writes buf and the shared copy instead, and removes the event from the record. log names the run or stream.
func (l *Live) AppendEvent(c *gin.Context, buf *[]byte, log string, r *event.Record) error {
	if len(r.Raw) <= ChunkBytes {
		*buf = append(*buf, r.Raw...)
		return nil
	}
	// The name of the shared copy is the offset, the kind of response and the run or stream, as in "17 page r1".
	raw, free := l.Share(r.Offset.String()+" page "+log, r.Raw)
	defer free()
	r.Raw = nil
	if err := l.Write(c, *buf); err != nil {
		return err
	}
	*buf = (*buf)[:0]
	return l.Write(c, raw)
}

// largeEvents holds the large events that are being sent. Readers of the same run share one copy, no matter
// which of them read it from disk.
type largeEvents struct {
	mu     sync.Mutex
	events map[string]*largeEvent
}

type largeEvent struct {
	raw     []byte
	readers int
}

// Share returns the shared copy of an event. name identifies the event, and raw is the copy that this reader has read. The
// first reader's copy becomes the shared one. Call free when the reader no longer needs it.
func (l *Live) Share(name string, raw []byte) (shared []byte, free func()) {
	l.large.mu.Lock()
	defer l.large.mu.Unlock()
	e := l.large.events[name]
	if e != nil && !bytes.Equal(e.raw, raw) {
		return raw, func() {} // not shared: this reader gets a rewritten version of the event
	}
	if e == nil {
		e = &largeEvent{raw: raw}
		l.large.events[name] = e
	}
	e.readers++
	return e.raw, func() {
		l.large.mu.Lock()
		defer l.large.mu.Unlock()
		if e.readers--; e.readers == 0 {
			delete(l.large.events, name)
		}
	}
}

// IsLarge reports whether a page holds a single event that is too large to copy for each reader. records is the number of
// its events, and first is the first of them. IsLarge(1, raw) tests one event.
func IsLarge(records int, first []byte) bool { return records == 1 && len(first) > ChunkBytes }
