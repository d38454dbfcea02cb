package stored

import (
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
)

// The stream of changes (the change feed) tells readers when runs are created, get a host, end, and so on. It is a log of records,
// like that of a run. Its stream id is [ChangesID], which no command creates. Apply decides by log time alone which changes are
// kept, so all nodes keep the same ones. It removes the changes of an hour together, when the last of them is older than changesKept.
const (
	changesKept = 24 * ChangesHour
	ChangesHour = event.Time(60 * 60 * 1000)
)

// ChangesID is the id of the stream of changes. Ids of runs contain a log index, which is never 0.
var ChangesID StreamID

// ChangeLog is the head of the stream of changes, kept in [Meta].
type ChangeLog struct {
	First event.Offset // the oldest that is kept
	Tail  event.Offset
	Chain uint64       // the rolling hash of its records
	hours []changeHour // in which there were changes, oldest first; never changed in place
}

// changeHour is where an hour's changes begin.
type changeHour struct {
	hour  event.Time // log time / ChangesHour
	first event.Offset
}

// maxChangeHours limits what a decoder accepts: the kept hours, the current hour and one more.
const maxChangeHours = int(changesKept/ChangesHour) + 2

func (c *ChangeLog) encode(e *Encoder) {
	e.Uvarint(uint64(c.First))
	e.Uvarint(uint64(c.Tail))
	e.Uint64(c.Chain)
	e.Uvarint(uint64(len(c.hours)))
	for _, h := range c.hours {
		e.Varint(int64(h.hour))
		e.Uvarint(uint64(h.first))
	}
}

func (c *ChangeLog) decode(d *Decoder) {
	c.First, c.Tail, c.Chain = event.Offset(d.Uvarint()), event.Offset(d.Uvarint()), d.Uint64()
	n := d.Uvarint()
	if n > uint64(maxChangeHours) {
		d.Fail()
		return
	}
	for range n {
		c.hours = append(c.hours, changeHour{event.Time(d.Varint()), event.Offset(d.Uvarint())})
	}
}

// Trim removes the hours that ended more than changesKept ago, and adds the current hour.
func (c *ChangeLog) Trim(now event.Time) {
	hours := c.hours
	for len(hours) > 0 && (hours[0].hour+1)*ChangesHour+changesKept <= now {
		hours = hours[1:]
	}
	hour := now / ChangesHour
	if len(hours) == 0 || hours[len(hours)-1].hour != hour {
		// Limiting the capacity makes append copy, because older copies of Meta share the array.
		hours = append(hours[:len(hours):len(hours)], changeHour{hour, c.Tail})
	}
	c.hours, c.First = hours, hours[0].first
}

// FirstChange returns the offset of the oldest change that the flushed state keeps.
func (s *Store) FirstChange() (first event.Offset, err error) {
	err = s.View(func(txn *badger.Txn) error {
		mt, err := readMeta(txn)
		first = mt.Changes.First
		return err
	})
	return first, err
}

// SkipChanges empties the stream of changes, and lets it continue n offsets after its tail. A restore does this, so that no
// offset that a reader already has is used again.
func (o *Overlay) SkipChanges(n event.Offset) {
	c := &o.Meta.Changes
	c.Tail += n
	c.First, c.hours = c.Tail, nil
	delete(o.Chunks, ChangesID)
}
