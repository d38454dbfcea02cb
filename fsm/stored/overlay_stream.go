package stored

import (
	"github.com/runlog/runlog/event"
)

// The methods with which Apply records the changes of a plain stream in the [Overlay]. Each also adds a rough number of bytes to
// the overlay's size, with Grow or Mark.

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

// SetSource records how many forks read a log. A fork is a stream that begins with the records of a run or of another stream.
func (o *Overlay) SetSource(sid StreamID, forks uint64) {
	if _, ok := o.sources[sid]; !ok {
		o.Grow(32)
	}
	o.sources[sid] = forks
}
