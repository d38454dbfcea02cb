package stored

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
)

// Stream is what Apply keeps of a plain stream, which is a Durable Stream that is no run. A stream can be a fork, which begins with the
// records of another stream or a run, its source. A value that was flushed is never changed in place.
type Stream struct {
	LogHead
	Name        event.StreamName
	ContentType string
	Closed      bool
	Gone        bool   // deleted, while forks read its messages
	LastSeq     string // the largest value of the header Stream-Seq that was accepted

	TtlSeconds *int64
	ExpiresAt  *event.Time
	Touched    int64 // when it was last read or written, in Meta.Uptime: the milliseconds with a leader

	CreateKey event.IdempotencyKey // of the request that created it

	Fork *Branch // nil: no fork
}

// Branch is where a fork left its source: the records below At are the source's.
type Branch struct {
	Source event.StreamName
	OfRun  bool
	SID    StreamID // the source's log
	At     event.Offset
	// These are the request's Stream-Fork-Offset and Stream-Fork-Sub-Offset, with which a repeated request is compared.
	Requested *event.Offset
	Sub       uint64
}

// first is the offset of the stream's own first record; a fork has those before it from its source.
func (s *Stream) first() event.Offset {
	if s.Fork != nil {
		return s.Fork.At
	}
	return 0
}

const streamVersion = 1

// Encode returns the stored form.
//
// The chain is the rolling hash over the stream's own records, so that of a fork begins with 0. Layout:
//
//   - version: u8: 1
//   - name: str
//   - sid: 16 bytes
//   - content type: str
//   - closed, gone: flag each. Gone: deleted, but forks still read it
//   - last Stream-Seq: str
//   - tail, chain, bytes, producers: uvarint, u64, uvarint, uvarint
//   - TTL in seconds: flag, varint
//   - expires at: flag, varint
//   - touched: varint: the last read or write, in meta's uptime
//   - idempotency key of its creation: 16 bytes
//   - fork: flag; then source str; of a run flag; the source's sid, 16 bytes; at uvarint; requested flag, varint; sub
//     uvarint
func (s *Stream) Encode() []byte {
	e := Encoder{encoding.Writer{B: make([]byte, 0, 160+len(s.Name))}}
	e.Byte(streamVersion)
	e.Text(string(s.Name))
	e.Raw(s.SID[:])
	e.Text(s.ContentType)
	e.Flag(s.Closed)
	e.Flag(s.Gone)
	e.Text(s.LastSeq)
	e.Uvarint(uint64(s.Tail))
	e.Uint64(s.Chain)
	e.Uvarint(s.Bytes)
	e.Uvarint(s.Producers)
	e.optionalVarint(s.TtlSeconds)
	e.optionalVarint((*int64)(s.ExpiresAt))
	e.Varint(s.Touched)
	e.Raw(s.CreateKey[:])
	e.Flag(s.Fork != nil)
	if b := s.Fork; b != nil {
		e.Text(string(b.Source))
		e.Flag(b.OfRun)
		e.Raw(b.SID[:])
		e.Uvarint(uint64(b.At))
		e.optionalVarint(optOffset(b.Requested))
		e.Uvarint(b.Sub)
	}
	return e.B
}

// optOffset converts an offset for the codec of optional signed numbers. That is safe, because offsets stay below 2^53.
func optOffset(o *event.Offset) *int64 {
	if o == nil {
		return nil
	}
	v := int64(*o)
	return &v
}

// DecodeStream reads what [Stream.Encode] returned.
func DecodeStream(b []byte) (*Stream, error) {
	d := Decoder{encoding.Read(b)}
	if v := d.Byte(); v != streamVersion {
		return nil, unknownVersion("a stream", v, streamVersion)
	}
	s := &Stream{Name: event.StreamName(d.Text())}
	copy(s.SID[:], d.Take(16))
	s.ContentType = d.Text()
	s.Closed = d.Flag()
	s.Gone = d.Flag()
	s.LastSeq = d.Text()
	s.Tail = event.Offset(d.Uvarint())
	s.Chain = d.Uint64()
	s.Bytes = d.Uvarint()
	s.Producers = d.Uvarint()
	s.TtlSeconds = d.optionalVarint()
	s.ExpiresAt = (*event.Time)(d.optionalVarint())
	s.Touched = d.Varint()
	copy(s.CreateKey[:], d.Take(16))
	if d.Flag() {
		f := &Branch{Source: event.StreamName(d.Text()), OfRun: d.Flag()}
		copy(f.SID[:], d.Take(16))
		f.At = event.Offset(d.Uvarint())
		if v := d.optionalVarint(); v != nil {
			o := event.Offset(*v)
			f.Requested = &o
		}
		f.Sub = d.Uvarint()
		s.Fork = f
	}
	return s, d.done("stream")
}

// Generation tells the stream from earlier ones with the same name.
func (s *Stream) Generation() command.Generation { return command.Generation(s.SID.String()) }

// Clocks are the two clocks by which a stream can expire: Now for its end time, and Uptime for its TTL. See [Meta].
type Clocks struct {
	Now    event.Time
	Uptime int64
}

// Clocks returns the log's clocks at the last entry.
func (m *Meta) Clocks() Clocks { return Clocks{m.Now, m.Uptime} }

// Expires reports whether the stream ends by itself.
func (s *Stream) Expires() bool { return s.TtlSeconds != nil || s.ExpiresAt != nil }

// Overdue reports whether the stream has outlived its TTL or its time. A deleted stream that forks still read is never overdue: it
// stays as long as they do.
func (s *Stream) Overdue(c Clocks) bool { return !s.Gone && s.Expires() && s.Due(c) <= 0 }

// ttlMs is the TTL in milliseconds, cut off at 30,000 years.
func (s *Stream) ttlMs() int64 { return min(*s.TtlSeconds, 1<<40) * 1000 }

// Due returns in how many milliseconds the stream expires. Without a TTL or an end, the result is very large.
func (s *Stream) Due(c Clocks) int64 {
	left := int64(1) << 62
	if s.TtlSeconds != nil {
		left = s.Touched + s.ttlMs() - c.Uptime
	}
	if s.ExpiresAt != nil {
		left = min(left, int64(*s.ExpiresAt-c.Now))
	}
	return left
}

// View returns the stream as readers see it.
func (s *Stream) View(c Clocks) command.Stream {
	v := command.Stream{
		Name: s.Name, Generation: s.Generation(), ContentType: s.ContentType, Tail: s.Tail, Closed: s.Closed,
		TTLSeconds: s.TtlSeconds, ExpiresAt: s.ExpiresAt, Gone: s.Gone, LastSeq: s.LastSeq,
	}
	if s.TtlSeconds != nil {
		v.IdleMs = max(0, c.Uptime-s.Touched)
	}
	if b := s.Fork; b != nil {
		at := b.At
		v.Fork = &command.Fork{
			Source: b.Source, OfRun: b.OfRun, Generation: command.Generation(b.SID.String()), At: &at, Requested: b.Requested, Sub: b.Sub,
		}
	}
	return v
}
