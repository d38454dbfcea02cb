package command

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// A client of the Durable Streams protocol can write to a run as if it were a stream. This file has the binary encoding of the
// commands for that, which are in stream_run.go.
//
// The messages of such a stream are either bare events or "records". Here, a record is TanStack AI's frame around an event, with
// a sequence number: {"v":1,"seq":7,"chunk":{…}}. So "framed" means "records".
//
// In the layouts below, ";" separates the fields. A part in brackets is present only if the flag before it is set.

// encode writes one of these kinds:
//
//   - OpenRunStream: run; epoch flag [uvarint]; holder; leaseMs varint; takeoverMs flag [varint]; options u8 (1 closed, 2
//     records, 4 a thread follows); [thread]; run messages; idempotency key
//   - OpenSignedRunStream: as OpenRunStream; sender
func (c *OpenRunStream) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.Run)
	dst = appendOptional(dst, (*uint64)(c.Epoch))
	dst = encoding.AppendBytes(dst, c.Holder)
	dst = binary.AppendVarint(dst, c.LeaseMs)
	dst = appendOptionalMs(dst, c.TakeoverMs)
	dst = append(dst, c.flags())
	if c.Thread != "" {
		dst = encoding.AppendBytes(dst, c.Thread)
	}
	dst = appendRunMessages(dst, &c.Messages)
	dst = append(dst, c.Key[:]...)
	if c.Sender != nil {
		dst = appendSender(dst, c.Sender)
	}
	return dst
}

// decodeOpenRunStream reads all but the sender. The decoder of OpenSignedRunStream calls it, and then reads the sender.
func decodeOpenRunStream(w *wireDecoder) Command {
	c := &OpenRunStream{
		Run: event.RunID(w.Text()), Epoch: (*event.Epoch)(w.optional()), Holder: event.HolderID(w.Text()), LeaseMs: w.Varint(),
		TakeoverMs: w.optionalMs(),
	}
	flags := w.Byte()
	c.Closed, c.Records = flags&openClosed != 0, flags&openRecords != 0
	if flags&openThread != 0 {
		c.Thread = event.ThreadID(w.Text())
	}
	c.Messages = w.runMessages()
	copy(c.Key[:], w.Take(16))
	return c
}

// encode writes: run; epoch flag [uvarint]; holder; leaseMs varint; run messages; close flag; Stream-Seq; producer flag
// [id, epoch uvarint, seq uvarint].
func (c *AppendRunStream) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.Run)
	dst = appendOptional(dst, (*uint64)(c.Epoch))
	dst = encoding.AppendBytes(dst, c.Holder)
	dst = binary.AppendVarint(dst, c.LeaseMs)
	dst = appendRunMessages(dst, &c.Messages)
	dst = encoding.AppendFlag(dst, c.Close)
	dst = encoding.AppendBytes(dst, c.Seq)
	return appendProducer(dst, c.Producer)
}

func decodeAppendRunStream(w *wireDecoder) Command {
	c := &AppendRunStream{
		Run: event.RunID(w.Text()), Epoch: (*event.Epoch)(w.optional()), Holder: event.HolderID(w.Text()), LeaseMs: w.Varint(),
		Messages: w.runMessages(), Close: w.Byte() != 0, Seq: w.Text(),
	}
	c.Producer = w.producer()
	return c
}

// The bits of an OpenRunStream's flags.
const (
	openClosed  = 1
	openRecords = 2
	openThread  = 4 // a thread follows
)

func (c *OpenRunStream) flags() (b byte) {
	if c.Closed {
		b |= openClosed
	}
	if c.Records {
		b |= openRecords
	}
	if c.Thread != "" {
		b |= openThread
	}
	return b
}

// appendRunMessages appends the number of messages, whether they are records, and each message. A record's number comes
// before the record.
func appendRunMessages(dst []byte, m *RunMessages) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(m.Events)))
	dst = encoding.AppendFlag(dst, m.Framed())
	for i := range m.Events {
		if m.Framed() {
			dst = binary.AppendUvarint(dst, m.Seqs[i])
		}
		dst = appendEventBytes(dst, &m.Events[i])
	}
	return dst
}

func (w *wireDecoder) runMessages() (m RunMessages) {
	n := w.Count(3) // fails unless the input has at least 3 bytes for each message
	framed := w.Byte() != 0
	if n > 0 {
		m.Events = make([]event.Event, n)
	}
	if framed && n > 0 {
		m.Seqs = make([]uint64, n)
	}
	for i := range m.Events {
		if framed {
			m.Seqs[i] = w.Uvarint()
		}
		w.event(&m.Events[i])
	}
	return m
}
