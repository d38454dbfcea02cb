package stored

import (
	"github.com/runlog/runlog/event"
)

// The methods with which Apply records appends in the [Overlay]. They serve every log, which is a run or a plain stream.

// AddRecord appends one record to its log, and extends the log's chain, which is the rolling hash over its records.
func (o *Overlay) AddRecord(r *LogHead, epoch event.Epoch, t event.Time, raw []byte) {
	c := chunkOf(o, r)
	before := len(c.Buf)
	countRecord(o, r, c.append(epoch, t, raw))
	// The flush stores the records in segments of about maxSegmentBytes, each under its own key.
	if before/maxSegmentBytes != len(c.Buf)/maxSegmentBytes {
		o.Grow(segmentKeyBytes) // one more segment
	}
}

// segmentKeyBytes is about what a segment takes beside its records.
const segmentKeyBytes = 64

// chunkOf returns the chunk that takes the log's next record.
func chunkOf(o *Overlay, r *LogHead) *Chunk {
	c := o.Chunks[r.SID]
	if c == nil {
		c = &Chunk{First: r.Tail, chainBefore: r.Chain}
		o.Chunks[r.SID] = c
		o.Grow(64)
		if r.Tail > 0 {
			o.continued++
		}
	}
	return c
}

// countRecord updates a log's head for a new record: its chain, size and tail. It also adds the record to the overlay's size.
func countRecord(o *Overlay, r *LogHead, record []byte) {
	r.Chain = chainNext(r.Chain, record)
	r.Bytes += uint64(len(record))
	r.Tail++
	o.Bytes += len(record)
}

// SetProducer records a producer of a log.
func (o *Overlay) SetProducer(s StreamID, p *Producer) {
	m := o.Producers[s]
	if m == nil {
		m = make(map[event.ProducerID]*Producer)
		o.Producers[s] = m
	}
	if _, ok := m[p.ID]; !ok {
		o.Grow(len(p.ID) + maxProducerBytes)
	}
	m[p.ID] = p
}

// DropProducer marks a producer as forgotten.
func (o *Overlay) DropProducer(s StreamID, id event.ProducerID) {
	o.SetProducer(s, &Producer{ID: id, Forgotten: true})
}
