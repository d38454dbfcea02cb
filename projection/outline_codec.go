package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// The outline of a run says when its events were written, without their texts. The web UI draws a timeline from it. This file
// writes and reads the checkpoint of an [outlineFold], which is its saved state. A [moment] is an event's offset and time.

// MarshalBinary returns the fold's checkpoint. It has, in this order:
//
//   - for each epoch: its first event, and for what and since when its host has let the run wait
//   - the resolution: the longest time that one burst may cover
//   - the bursts: sequences of events without a long pause
//   - for each message: its id, its role, its first and last event, and whether it was withdrawn from the transcript
//   - the state that makes ids unique, and the state that assigns *_CHUNK events to their messages
func (o *outlineFold) MarshalBinary() ([]byte, error) {
	e := newEncoder(KindOutline, outlineVersion, o.Size())
	e.Uvarint(uint64(len(o.epochs)))
	for _, start := range o.epochs {
		e.Uvarint(uint64(start.epoch))
		e.moment(start.first)
		e.Text(start.waitsFor)
		e.moment(start.wait)
	}
	e.Uvarint(uint64(o.resolution))
	e.Uvarint(uint64(len(o.bursts)))
	for _, b := range o.bursts {
		e.moment(b.first)
		e.Uvarint(uint64(b.last))
	}
	e.Uvarint(uint64(len(o.messages)))
	for _, msg := range o.messages {
		e.Text(msg.id)
		e.Byte(byte(msg.role))
		e.moment(msg.first)
		e.moment(msg.last)
		e.Flag(msg.withdrawn)
	}
	e.uniqueIDs(&o.ids)
	e.chunkStreams(&o.chunks)
	return e.B, nil
}

// UnmarshalBinary replaces the fold with the one in a checkpoint. After an error, the fold is unchanged.
func (o *outlineFold) UnmarshalBinary(data []byte) error {
	d, err := newDecoder(KindOutline, outlineVersion, data)
	if err != nil {
		return err
	}
	fold := newOutline()
	for range d.count() {
		fold.epochs = append(fold.epochs, epochStart{event.Epoch(d.Uvarint()), d.moment(), d.jsonString(), d.moment()})
	}
	fold.resolution = event.Time(d.Uvarint())
	for range d.count() {
		fold.bursts = append(fold.bursts, burst{d.moment(), event.Time(d.Uvarint())})
	}
	for range d.count() {
		msg := &messageTiming{id: d.jsonString(), role: chat.Role(d.Byte()), first: d.moment(), last: d.moment(), withdrawn: d.Flag()}
		if msg.role > chat.RoleOther {
			d.Fail()
		}
		fold.messages = append(fold.messages, msg)
		if !msg.withdrawn {
			fold.byID[jsonbytes.KeyOf(msg.id)] = msg
		}
		fold.bytes += 2*chat.Overhead + len(msg.id) // the estimate of the memory is not stored
	}
	d.uniqueIDs(&fold.ids)
	d.chunkStreams(&fold.chunks)
	if err := d.end(); err != nil {
		return err
	}
	*o = *fold
	return nil
}

func (e *encoder) moment(m moment) {
	e.Uvarint(uint64(m.offset))
	e.Uvarint(uint64(m.at))
}
