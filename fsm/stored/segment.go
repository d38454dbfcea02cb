package stored

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// A run's new records are collected in memory in a [Chunk], which a flush stores as segments. This file has both. A "framed" record
// is a large one that arrived compressed, as a frame of zstd: see compressed_records.go.
//
// A segment has consecutive records of one run, under the key of the first one's offset.
//
//	field        type     meaning
//	version      uint8    1: records as they are · 2: records compressed with zstd · 3: in several frames of zstd
//	count        uvarint  records
//	chainBefore  uint64   the run's chain before the first record
//	chainAfter   uint64   and after the last
//	size         uvarint  only in version 3: bytes of the records
//	records               per record: epoch uvarint, time uvarint, length uvarint, raw JSON
//	crc          uint32   CRC-32C of key and value (see [badgerdb.Seal])
//
// The chain is a rolling hash: xxHash64 over the previous chain and the record. The change feed is stored in the same way, under
// the stream id zero.
const (
	segmentPlain      = 1
	segmentCompressed = 2
	segmentFramed     = 3 // only from command.LevelConversations on
)

// maxSegmentBytes bounds a segment unless it holds a single record.
const maxSegmentBytes = 64 << 10

// appendRecord appends one record's encoding.
func appendRecord(dst []byte, epoch event.Epoch, t event.Time, raw []byte) []byte {
	return append(appendRecordHeader(dst, epoch, t, len(raw)), raw...)
}

// appendRecordHeader appends what comes before an event of that size.
func appendRecordHeader(dst []byte, epoch event.Epoch, t event.Time, size int) []byte {
	dst = binary.AppendUvarint(dst, uint64(epoch))
	dst = binary.AppendUvarint(dst, uint64(t))
	return binary.AppendUvarint(dst, uint64(size))
}

// ReadRecord reads the record at the front of b, and returns its size in bytes. n is 0 if b has no complete record.
func ReadRecord(b []byte) (r event.Record, n int) {
	epoch, n1 := binary.Uvarint(b)
	if n1 <= 0 {
		return r, 0
	}
	t, n2 := binary.Uvarint(b[n1:])
	if n2 <= 0 {
		return r, 0
	}
	size, n3 := binary.Uvarint(b[n1+n2:])
	start := n1 + n2 + n3
	if n3 <= 0 || size > uint64(len(b)-start) {
		return r, 0
	}
	end := start + int(size)
	return event.Record{Epoch: event.Epoch(epoch), Time: event.Time(t), Raw: b[start:end:end]}, end
}

// chainNext extends a run's chain by one encoded record. This is the linking of Haber and Stornetta, but with a fast hash:
// it detects damage, not forgery.
func chainNext(chain uint64, record []byte) uint64 {
	var d xxhash.Digest
	d.Reset()
	var prev [8]byte
	binary.BigEndian.PutUint64(prev[:], chain)
	d.Write(prev[:])
	d.Write(record)
	return d.Sum64()
}

// Chunk is consecutive encoded records of one run in memory. Records are only ever appended, so a
// copy of the struct, taken under the lock, stays valid without it.
type Chunk struct {
	First       event.Offset
	chainBefore uint64
	Buf         []byte
	Starts      []uint32 // where each record begins in Buf. A framed record has no bytes there
	framed      []framedRecord
}

// Memory returns how many bytes the records take.
func (c *Chunk) Memory() int {
	bytes := cap(c.Buf) + 4*cap(c.Starts)
	for _, f := range c.framed {
		bytes += cap(f.record)
	}
	return bytes
}

// End returns the offset after the last record.
func (c *Chunk) End() event.Offset { return c.First + event.Offset(len(c.Starts)) }

func (c *Chunk) append(epoch event.Epoch, t event.Time, raw []byte) (record []byte) {
	start := len(c.Buf)
	c.Starts = append(c.Starts, uint32(start))
	c.Buf = appendRecord(c.Buf, epoch, t, raw)
	return c.Buf[start:]
}

// Record returns the encoded record number i.
func (c *Chunk) Record(i int) []byte {
	// A framed record has no bytes in Buf, so it is the only kind for which this is empty.
	if record := c.unframed(i, i+1); len(record) > 0 {
		return record
	}
	return c.framed[c.framedBefore(i)].record
}

// unframed returns those of the records [from, to) that are not framed.
func (c *Chunk) unframed(from, to int) []byte {
	if to < len(c.Starts) {
		return c.Buf[c.Starts[from]:c.Starts[to]]
	}
	return c.Buf[c.Starts[from]:]
}

// minPackedBytes is how many bytes of records are worth compressing.
const minPackedBytes = 512

// segments cuts the chunk into segment values of at most maxSegmentBytes of records and hands each to put. p is the zstd
// compressor. frames has the frame of each framed record.
func (c *Chunk) segments(p *packer, frames [][]byte, put func(first event.Offset, value []byte) error) error {
	chain := c.chainBefore
	for i := 0; i < len(c.Starts); {
		// The next segment gets the records [i, n): as many as fit, but at least one. after is the chain after them.
		n, after := i, chain
		size := 0
		for n < len(c.Starts) {
			rec := c.Record(n)
			if n > i && size+len(rec) > maxSegmentBytes {
				break
			}
			size += len(rec)
			after = c.chainAfter(n, after)
			n++
		}
		var value []byte
		// A framed record, which is compressed already, has no bytes in Buf. So equal sizes mean that this segment has none.
		if records := c.unframed(i, n); len(records) == size {
			value = segmentValue(p, n-i, chain, after, records)
		} else {
			value = c.appendFrames(segmentHeader(segmentFramed, n-i, chain, after, 0), p, frames, i, n, size)
		}
		if err := put(c.First+event.Offset(i), value); err != nil {
			return err
		}
		chain, i = after, n
	}
	return nil
}

// segmentValue returns a segment's value, compressed if that makes it smaller.
func segmentValue(p *packer, count int, before, after uint64, records []byte) []byte {
	value := segmentHeader(segmentPlain, count, before, after, len(records))
	if len(records) >= minPackedBytes {
		if packed := p.compress(value, records); len(packed) < len(value)+len(records) {
			packed[0] = segmentCompressed
			return packed
		}
	}
	return append(value, records...)
}

// segmentHeader returns the fields before the records. The slice has capacity for room more bytes. The 32 is for the header.
func segmentHeader(version byte, count int, before, after uint64, room int) []byte {
	e := Encoder{encoding.Writer{B: make([]byte, 0, room+32)}}
	e.Byte(version)
	e.Uvarint(uint64(count))
	e.Uint64(before)
	e.Uint64(after)
	return e.B
}

// segment is a decoded segment.
type segment struct {
	first         event.Offset
	count         int
	before, after uint64
	records       []byte
	compressed    []byte // the stored value without its checksum, if the records are compressed in it. A merge can reuse it
}

func (s *segment) end() event.Offset { return s.first + event.Offset(s.count) }

// unpackedSize returns the memory that decodeSegment needs to decompress a segment with one record, which can be very large. For other
// segments it returns 0, because they are small. sealed is the stored value, with its checksum.
func unpackedSize(sealed []byte) int64 {
	// The header of a segment with one record: version, count (one byte, with the value 1), chainBefore and chainAfter.
	const header = 1 + 1 + 8 + 8
	if len(sealed) < header || sealed[1] != 1 {
		return 0
	}
	switch sealed[0] {
	case segmentCompressed:
		return decompressedSize(sealed[header:])
	case segmentFramed:
		size, _ := binary.Uvarint(sealed[header:])
		return int64(min(size, MaxDecompressed))
	}
	return 0
}

// decodeSegment checks a stored segment's checksum and decodes it; records alias sealed unless
// they were compressed.
func decodeSegment(key, sealed []byte, p *packer) (segment, error) {
	value, err := badgerdb.Unseal(key, sealed)
	if err != nil {
		return segment{}, err
	}
	d := Decoder{encoding.Read(value)}
	version := d.Byte()
	s := segment{first: KeyOffset(key), count: int(d.Uvarint()), before: d.Uint64(), after: d.Uint64()}
	if d.Err() != nil || s.count == 0 {
		return segment{}, fmt.Errorf("%w: segment header under %q", ErrDamaged, key)
	}
	switch version {
	case segmentPlain:
		s.records = d.Rest()
	case segmentCompressed:
		s.compressed = value
		s.records, err = p.decompress(d.Rest())
	case segmentFramed:
		s.compressed = value
		size := d.Uvarint()
		s.records, err = p.decompressFrames(d.Rest(), size)
	default:
		return segment{}, unknownVersion("a segment", version, segmentFramed)
	}
	if err != nil {
		return segment{}, fmt.Errorf("%w: segment under %q: %v", ErrDamaged, key, err)
	}
	return s, nil
}

// each calls f with the segment's records from an offset on, until f returns false. If it reaches the end, it checks that
// their number and their chain match the header.
func (s *segment) each(from event.Offset, f func(event.Record) bool) error {
	b, chain := s.records, s.before
	for i := range s.count {
		r, n := ReadRecord(b)
		if n == 0 {
			return fmt.Errorf("%w: segment at %d ends in record %d", ErrDamaged, s.first, i)
		}
		chain = chainNext(chain, b[:n])
		b = b[n:]
		r.Offset = s.first + event.Offset(i)
		if r.Offset >= from && !f(r) {
			return nil
		}
	}
	if len(b) > 0 || chain != s.after {
		return fmt.Errorf("%w: segment at %d does not match its chain", ErrDamaged, s.first)
	}
	return nil
}
