package stored

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/runlog/runlog/event"
)

// A large event arrives in the Raft log already compressed, as one zstd frame: see [command.CompressedAppend]. This file lets the
// flush store that frame, so that no node compresses the event again. "Framed" here always means such a zstd frame.
//
// A [Chunk] has the records that a run got since the last flush. Ordinary records are in its buffer Buf, and Starts has the position
// of each. A framed record has an entry in Starts, too, but no bytes in Buf. The chain is the rolling hash over a run's
// records. A segment is the value in Badger that stores consecutive records.

// framedRecord is a record whose event arrived as a zstd frame. Such records are large. So each has its own memory,
// and is not copied when its chunk grows.
type framedRecord struct {
	at     int // its number in the chunk
	record []byte
	chain  uint64 // after it
}

// AddFramedRecord is [Overlay.AddRecord] for an event that is also there as a frame of zstd. The flush stores that frame, and
// does not compress the event again. The caller must not change frame until then.
func (o *Overlay) AddFramedRecord(r *LogHead, epoch event.Epoch, t event.Time, raw, frame []byte) {
	c := chunkOf(o, r)
	record := append(appendRecordHeader(nil, epoch, t, len(raw)), raw...)
	countRecord(o, r, record) // also advances r.Chain
	c.framed = append(c.framed, framedRecord{len(c.Starts), record, r.Chain})
	c.Starts = append(c.Starts, uint32(len(c.Buf)))
	o.frames[c] = append(o.frames[c], frame)
	o.Grow(segmentKeyBytes) // at most one more segment
}

// framedBefore returns how many of the first n records are framed.
func (c *Chunk) framedBefore(n int) int {
	count, _ := slices.BinarySearchFunc(c.framed, n, func(f framedRecord, n int) int { return cmp.Compare(f.at, n) })
	return count
}

// chainAfter returns the chain after record i, given the one before it. A framed record is large, so its chain is not computed
// again.
func (c *Chunk) chainAfter(i int, before uint64) uint64 {
	// unframed returns the bytes in Buf, and a framed record has none.
	if record := c.unframed(i, i+1); len(record) > 0 {
		return chainNext(before, record)
	}
	return c.framed[c.framedBefore(i)].chain
}

// frameOverhead is an upper bound for the size of a zstd frame that contains only the header of a record.
const frameOverhead = 48

// appendFrames appends the records [from, to), which have size bytes, as the content of a segment of version segmentFramed.
// frames has the frame of each framed record of the chunk. Only what is between them is compressed.
func (c *Chunk) appendFrames(value []byte, p *packer, frames [][]byte, from, to, size int) []byte {
	first, end := c.framedBefore(from), c.framedBefore(to)
	room := len(c.unframed(from, to)) + frameOverhead
	for _, frame := range frames[first:end] {
		room += frameOverhead + len(frame)
	}
	value = binary.AppendUvarint(slices.Grow(value, room), uint64(size))
	// The frame has only the event. So the record's header (epoch, time and length) is compressed together with the ordinary
	// records before it. Decompressing all frames in order then gives the records as they are.
	for i := first; i < end; i++ {
		f := c.framed[i]
		r, n := ReadRecord(f.record)
		value = p.compress(value, slices.Concat(c.unframed(from, f.at), f.record[:n-len(r.Raw)]))
		value, from = append(value, frames[i]...), f.at+1
	}
	if from < to {
		value = p.compress(value, c.unframed(from, to))
	}
	return value
}
