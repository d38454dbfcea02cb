package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A checkpoint stores the state of a fold, so that a reader need not process all events again. This file encodes and decodes the
// checkpoint of the tool history. A call has two kinds of times: a moment is an event's offset and time in the log, and a stamp
// is the optional field timestamp that the writer has put into the event.

// Bits of a call's flags.
const (
	callEnded       = 1 << 0
	callResulted    = 1 << 1
	callInterrupted = 1 << 2
	callPending     = 1 << 3
	callRestarted   = 1 << 4
	callFailed      = 1 << 5
	callProvisional = 1 << 6
)

// MarshalBinary returns the fold's checkpoint: the calls in order, the indexes of the calls that the current run started, the
// current run, the unique ids, the open chunk streams and the outcomes.
func (t *toolsFold) MarshalBinary() ([]byte, error) {
	e := newEncoder(KindTools, toolsVersion, t.Size())
	e.Uvarint(uint64(len(t.list)))
	number := make(map[*toolCall]int, len(t.list))
	for i, c := range t.list {
		number[c] = i
		e.toolCall(c)
	}
	e.Uvarint(uint64(len(t.started)))
	for _, c := range t.started {
		e.Uvarint(uint64(number[c]))
	}
	e.Text(t.run)
	e.uniqueIDs(&t.ids)
	e.chunkStreams(&t.chunks)
	e.outcomes(&t.outcomes)
	e.Flag(t.continuesEarlierRun)
	return e.B, nil
}

// UnmarshalBinary replaces the fold.
func (t *toolsFold) UnmarshalBinary(data []byte) error {
	d, err := newDecoder(KindTools, toolsVersion, data)
	if err != nil {
		return err
	}
	n := newTools()
	for range d.count() {
		c := d.toolCall()
		n.list = append(n.list, c)
		n.byID[jsonbytes.KeyOf(c.id)] = c
		n.bytes += c.size()
	}
	for range d.count() {
		i := d.Uvarint()
		if i >= uint64(len(n.list)) {
			return ErrCorrupt
		}
		n.list[i].inRun = true
		n.started = append(n.started, n.list[i])
	}
	n.run = d.jsonString()
	d.uniqueIDs(&n.ids)
	d.chunkStreams(&n.chunks)
	d.outcomes(&n.outcomes)
	n.continuesEarlierRun = d.Flag()
	if err := d.end(); err != nil {
		return err
	}
	*t = *n
	return nil
}

func (e *encoder) toolCall(c *toolCall) {
	var flags byte
	if c.ended != nil {
		flags |= callEnded
	}
	if c.resulted != nil {
		flags |= callResulted
	}
	if c.interrupted {
		flags |= callInterrupted
	}
	if c.pending {
		flags |= callPending
	}
	if c.restarted {
		flags |= callRestarted
	}
	if c.failed {
		flags |= callFailed
	}
	if c.provisional {
		flags |= callProvisional
	}
	e.Byte(flags)
	for _, s := range []string{c.id, c.name, c.parent, c.subagent, c.run, c.resultRun, c.resultMessageID, c.result} {
		e.Text(s)
	}
	e.Bytes(c.args)
	for _, m := range []*moment{&c.started, c.ended, c.resulted} {
		if m != nil {
			e.Uvarint(uint64(m.offset))
			e.Uvarint(uint64(m.at))
		}
	}
	for _, s := range []stamp{c.startStamp, c.endStamp} {
		e.Flag(s.set)
		if s.set {
			e.Uvarint(uint64(s.at))
		}
	}
	e.Varint(c.took.ms)
	e.Text(c.took.run)
	e.Flag(c.took.measured)
	e.Byte(byte(c.resultKind))
	writeList(&e.Writer, c.laterUses, func(use laterUse) {
		e.Text(use.run)
		e.Flag(use.isStreamed)
		e.Uvarint(uint64(use.startedAt))
	})
}

func (d *decoder) toolCall() *toolCall {
	flags := d.Byte()
	c := &toolCall{
		id: d.jsonString(), name: d.jsonString(), parent: d.jsonString(), subagent: d.jsonString(),
		run: d.jsonString(), resultRun: d.jsonString(), resultMessageID: d.jsonString(), result: d.Text(), args: d.bytesCopy(),
	}
	c.started = d.moment()
	if flags&callEnded != 0 {
		m := d.moment()
		c.ended = &m
	}
	if flags&callResulted != 0 {
		m := d.moment()
		c.resulted = &m
	}
	c.startStamp, c.endStamp = d.stamp(), d.stamp()
	c.took = stepDuration{d.Varint(), d.jsonString(), d.Flag()}
	c.restarted, c.failed, c.provisional = flags&callRestarted != 0, flags&callFailed != 0, flags&callProvisional != 0
	c.interrupted, c.pending, c.resultKind = flags&callInterrupted != 0, flags&callPending != 0, resultKind(d.Byte())
	c.laterUses = readList(&d.Reader, func() laterUse { return laterUse{d.jsonString(), d.Flag(), event.Offset(d.Uvarint())} })
	return c
}

func (d *decoder) stamp() stamp {
	if !d.Flag() {
		return stamp{}
	}
	return stamp{event.Time(d.Uvarint()), true}
}

func (d *decoder) moment() moment {
	return moment{event.Offset(d.Uvarint()), event.Time(d.Uvarint())}
}
