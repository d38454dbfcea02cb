package projection

import "github.com/runlog/runlog/event"

// MarshalBinary returns the fold's checkpoint: the epochs, the resolution, the bursts, the messages, the unique ids and the
// open chunk streams.
func (o *outlineFold) MarshalBinary() ([]byte, error) {
	e := newEncoder(KindOutline, outlineVersion, o.Size())
	e.Uvarint(uint64(len(o.epochs)))
	for _, s := range o.epochs {
		e.Uvarint(uint64(s.epoch))
		e.moment(s.first)
		e.Text(s.waitsFor)
		e.moment(s.wait)
	}
	e.Uvarint(uint64(o.resolution))
	e.Uvarint(uint64(len(o.bursts)))
	for _, b := range o.bursts {
		e.moment(b.first)
		e.Uvarint(uint64(b.last))
	}
	e.Uvarint(uint64(len(o.messages)))
	for _, w := range o.messages {
		e.Text(w.id)
		e.Byte(byte(w.role))
		e.moment(w.first)
		e.moment(w.last)
		e.Flag(w.withdrawn)
	}
	e.uniqueIDs(&o.ids)
	e.chunkStreams(&o.chunks)
	return e.B, nil
}

// UnmarshalBinary replaces the fold.
func (o *outlineFold) UnmarshalBinary(data []byte) error {
	d, err := newDecoder(KindOutline, outlineVersion, data)
	if err != nil {
		return err
	}
	n := newOutline()
	for range d.count() {
		n.epochs = append(n.epochs, epochStart{event.Epoch(d.Uvarint()), d.moment(), d.jsonString(), d.moment()})
	}
	n.resolution = event.Time(d.Uvarint())
	for range d.count() {
		n.bursts = append(n.bursts, burst{d.moment(), event.Time(d.Uvarint())})
	}
	for range d.count() {
		w := &messageTiming{id: d.jsonString(), role: role(d.Byte()), first: d.moment(), last: d.moment(), withdrawn: d.Flag()}
		if w.role > roleOther {
			d.Fail()
		}
		n.messages = append(n.messages, w)
		if !w.withdrawn {
			n.byID[keyOf(w.id)] = w
		}
		n.bytes += 2*overhead + len(w.id)
	}
	d.uniqueIDs(&n.ids)
	d.chunkStreams(&n.chunks)
	if err := d.end(); err != nil {
		return err
	}
	*o = *n
	return nil
}

func (e *encoder) moment(m moment) {
	e.Uvarint(uint64(m.offset))
	e.Uvarint(uint64(m.at))
}
