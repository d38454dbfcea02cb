package command

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the binary encoding of the commands in stream_change.go, and of their result.
//
// In the layouts, "flag [x]" is a byte that says whether x follows. appendOptionalMs and optionalMs write and read any optional
// int64 without converting it, so they also serve for seconds.

// encode writes: name; content type; TTL in seconds flag [varint]; expires at flag [varint]; closed flag; fork flag
// [source; of a run flag; generation; at flag [uvarint]; requested flag [uvarint]; sub uvarint]; messages: count uvarint,
// bytes each; idempotency key.
func (c *CreateStream) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.Name)
	dst = encoding.AppendBytes(dst, c.ContentType)
	dst = appendOptionalMs(dst, c.TTLSeconds)
	dst = appendOptionalMs(dst, (*int64)(c.ExpiresAt))
	dst = encoding.AppendFlag(dst, c.Closed)
	dst = appendFork(dst, c.Fork)
	dst = appendMessages(dst, c.Messages)
	dst = append(dst, c.Key[:]...)
	return dst
}

func decodeCreateStream(w *wireDecoder) Command {
	c := &CreateStream{
		Name: event.StreamName(w.Text()), ContentType: w.Text(), TTLSeconds: w.optionalMs(),
		ExpiresAt: (*event.Time)(w.optionalMs()), Closed: w.Byte() != 0, Fork: w.fork(), Messages: w.messages(),
	}
	copy(c.Key[:], w.Take(16))
	return c
}

// encode writes: name; content type; messages; close flag; Stream-Seq; producer flag [id, epoch uvarint, seq uvarint].
func (c *AppendStream) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.Name)
	dst = encoding.AppendBytes(dst, c.ContentType)
	dst = appendMessages(dst, c.Messages)
	dst = encoding.AppendFlag(dst, c.Close)
	dst = encoding.AppendBytes(dst, c.Seq)
	return appendProducer(dst, c.Producer)
}

func decodeAppendStream(w *wireDecoder) Command {
	c := &AppendStream{
		Name: event.StreamName(w.Text()), ContentType: w.Text(), Messages: w.messages(), Close: w.Byte() != 0, Seq: w.Text(),
	}
	c.Producer = w.producer()
	return c
}

func (c DeleteStream) encode(dst []byte) []byte {
	return encoding.AppendBytes(dst, c.Name)
}

func decodeDeleteStream(w *wireDecoder) Command {
	return DeleteStream{Name: event.StreamName(w.Text())}
}

// encode writes: name; generation.
func (c TouchStream) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.Name)
	dst = encoding.AppendBytes(dst, c.Generation)
	return dst
}

func decodeTouchStream(w *wireDecoder) Command {
	return TouchStream{Name: event.StreamName(w.Text()), Generation: Generation(w.Text())}
}

// encode writes: name; generation.
func (c ExpireStream) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.Name)
	dst = encoding.AppendBytes(dst, c.Generation)
	return dst
}

func decodeExpireStream(w *wireDecoder) Command {
	return ExpireStream{Name: event.StreamName(w.Text()), Generation: Generation(w.Text())}
}

func appendMessages(dst []byte, messages [][]byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(messages)))
	for _, m := range messages {
		dst = encoding.AppendBytes(dst, m)
	}
	return dst
}

func (w *wireDecoder) messages() [][]byte {
	n := w.Count(1)
	if n == 0 {
		return nil
	}
	messages := make([][]byte, n)
	for i := range messages {
		messages[i] = w.Bytes()
	}
	return messages
}

func appendFork(dst []byte, f *Fork) []byte {
	dst = encoding.AppendFlag(dst, f != nil)
	if f == nil {
		return dst
	}
	dst = encoding.AppendBytes(dst, f.Source)
	dst = encoding.AppendFlag(dst, f.OfRun)
	dst = encoding.AppendBytes(dst, f.Generation)
	dst = appendOptional(dst, (*uint64)(f.At))
	dst = appendOptional(dst, (*uint64)(f.Requested))
	return binary.AppendUvarint(dst, f.Sub)
}

func (w *wireDecoder) fork() *Fork {
	if w.Byte() == 0 {
		return nil
	}
	return &Fork{
		Source: event.StreamName(w.Text()), OfRun: w.Byte() != 0, Generation: Generation(w.Text()),
		At: (*event.Offset)(w.optional()), Requested: (*event.Offset)(w.optional()), Sub: w.Uvarint(),
	}
}

// appendStreamResult appends the result of a forwarded command about a stream.
func appendStreamResult(dst []byte, r *StreamResult) []byte {
	s := &r.Stream
	for _, text := range []string{string(s.Name), string(s.Generation), s.ContentType, s.LastSeq} {
		dst = encoding.AppendBytes(dst, text)
	}
	dst = binary.AppendUvarint(dst, uint64(s.Tail))
	dst = encoding.AppendFlag(dst, s.Closed)
	dst = appendOptionalMs(dst, s.TTLSeconds)
	dst = appendOptionalMs(dst, (*int64)(s.ExpiresAt))
	dst = binary.AppendVarint(dst, s.IdleMs)
	dst = appendFork(dst, s.Fork)
	dst = encoding.AppendFlag(dst, s.Gone)
	dst = encoding.AppendFlag(dst, r.Duplicate)
	dst = binary.AppendUvarint(dst, r.ProducerEpoch)
	return binary.AppendUvarint(dst, r.ProducerSeq)
}

func (w *wireDecoder) streamResult() *StreamResult {
	return &StreamResult{
		Stream: Stream{
			Name: event.StreamName(w.Text()), Generation: Generation(w.Text()), ContentType: w.Text(), LastSeq: w.Text(),
			Tail: event.Offset(w.Uvarint()), Closed: w.Byte() != 0, TTLSeconds: w.optionalMs(), ExpiresAt: (*event.Time)(w.optionalMs()),
			IdleMs: w.Varint(), Fork: w.fork(), Gone: w.Byte() != 0,
		},
		Duplicate: w.Byte() != 0, ProducerEpoch: w.Uvarint(), ProducerSeq: w.Uvarint(),
	}
}
