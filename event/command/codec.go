package command

import (
	"encoding/binary"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the binary frame of a command (kind, length, body), and the bodies of [LeaderStart] and of the commands in
// run.go, except [CreateRun].
// docs/internals/storage.md explains the notation of the layouts.
//
// One type of command can have several kinds. A stored layout never changes, so new fields come with a new kind, and the
// command's method Kind chooses by the fields that are in use. A command with tagged fields needs no further kind: see
// [encoding.Tagged].
//
// In the comments of the encoders, a field without a type is a str. Several bodies share these parts:
//
//	idempotency key  fp of the operation, the run's id and the header, or 16 zeros
//	producer         flag [id; epoch uvarint; seq uvarint]. If the id is empty, an idempotency key replaces the two numbers
//	sender           flag [key; sub; has write flag]
//	statuses         the bits of a u8, from the lowest: completed, waiting, cancelled, failed, lost
//	body hash        xxHash64 over the length (u64) and the bytes of each event
//	most bytes       the limit for the JSON of the events with which the cluster closes a run
//	run messages     a count, a flag for records, and the events, each after its record's number
//	configuration    type; pattern; count and streams; URL; wake stream; lease varint; description
//	pack id          cluster id; term uvarint; number uvarint

// encodable is implemented by every [Command]. encode appends the command's body.
type encodable interface{ encode(dst []byte) []byte }

// Encode appends kind, length and body of c to dst. Entries and forwarded groups consist of such commands.
func Encode(dst []byte, c Command) []byte {
	dst = append(dst, byte(c.Kind()))
	// The length comes before the body, and is not known yet: reserve a varint with a fixed width of 4 bytes.
	at := len(dst)
	dst = append(dst, 0x80, 0x80, 0x80, 0)
	dst = c.(encodable).encode(dst)
	n := len(dst) - at - 4
	if n >= 1<<28 {
		panic("event: command over 256 MiB")
	}
	dst[at] |= byte(n & 0x7f)
	dst[at+1] |= byte(n >> 7 & 0x7f)
	dst[at+2] |= byte(n >> 14 & 0x7f)
	dst[at+3] = byte(n >> 21)
	return dst
}

// Decode decodes a command that [Encode] wrote. Its byte slices alias b.
func Decode(b []byte) (Command, error) {
	w := wireDecoder{encoding.Read(b)}
	c, err := w.command()
	if err != nil {
		return nil, err
	}
	return c, w.done("command")
}

func (w *wireDecoder) command() (Command, error) {
	kind := Kind(w.Byte())
	body := wireDecoder{encoding.Read(w.Bytes())}
	if w.Err() != nil {
		return nil, w.Err()
	}
	info := kind.info()
	if info == nil {
		return nil, fmt.Errorf("command kind %d is not known to this build", uint8(kind))
	}
	c := info.decode(&body)
	return c, body.done(kind.String())
}

func appendOptional(dst []byte, v *uint64) []byte {
	if v == nil {
		return append(dst, 0)
	}
	return binary.AppendUvarint(append(dst, 1), *v)
}

func (w *wireDecoder) optional() *uint64 {
	if w.Byte() == 0 {
		return nil
	}
	v := w.Uvarint()
	return &v
}

func appendProducer(dst []byte, p *event.Producer) []byte {
	dst = encoding.AppendFlag(dst, p != nil)
	if p == nil {
		return dst
	}
	dst = encoding.AppendBytes(dst, p.ID)
	if !p.Numbered() {
		return append(dst, p.Key[:]...)
	}
	dst = binary.AppendUvarint(dst, p.Epoch)
	return binary.AppendUvarint(dst, p.Seq)
}

func (w *wireDecoder) producer() *event.Producer {
	if w.Byte() == 0 {
		return nil
	}
	p := &event.Producer{ID: event.ProducerID(w.Text())}
	if p.Numbered() {
		p.Epoch, p.Seq = w.Uvarint(), w.Uvarint()
	} else {
		copy(p.Key[:], w.Take(16))
	}
	return p
}

// encode writes one of these kinds:
//
//   - Append: run; epoch flag [uvarint]; expected offset flag [uvarint]; producer, and if there is one, the body hash u64;
//     count uvarint; events
//   - SignedAppend: as Append; sender
func (a *Append) encode(dst []byte) []byte {
	dst = appendBatch(dst, &a.Batch)
	if a.Sender != nil {
		dst = appendSender(dst, a.Sender)
	}
	return dst
}

// appendBatch appends a batch without its sender.
func appendBatch(dst []byte, b *event.Batch) []byte {
	dst = encoding.AppendBytes(dst, b.Run)
	dst = appendOptional(dst, (*uint64)(b.Epoch))
	dst = appendOptional(dst, (*uint64)(b.Expect))
	dst = appendProducer(dst, b.Producer)
	if b.Producer != nil {
		dst = binary.BigEndian.AppendUint64(dst, b.BodyHash)
	}
	dst = binary.AppendUvarint(dst, uint64(len(b.Events)))
	for i := range b.Events {
		dst = appendEventBytes(dst, &b.Events[i])
	}
	return dst
}

func decodeAppend(w *wireDecoder) Command {
	a := &Append{event.Batch{Run: event.RunID(w.Text())}}
	a.Epoch = (*event.Epoch)(w.optional())
	a.Expect = (*event.Offset)(w.optional())
	if a.Producer = w.producer(); a.Producer != nil {
		a.BodyHash = w.Uint64()
	}
	n := w.Count(3) // an event has at least 3 bytes, so a damaged count cannot allocate much
	a.Events = make([]event.Event, n)
	for i := range a.Events {
		w.event(&a.Events[i])
	}
	return a
}

// encode writes one of these kinds:
//
//   - PatchRun: run; epoch flag [uvarint]; patch bytes
//   - PatchRetainedRun: as PatchRun, but the patch may be empty; then retainMs flag [varint]. Without a value, the
//     cluster's retention counts
func (c PatchRun) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.Run)
	dst = appendOptional(dst, (*uint64)(c.Epoch))
	dst = encoding.AppendBytes(dst, c.Patch)
	if c.Retain != nil {
		dst = appendOptionalMs(dst, c.Retain.Ms)
	}
	return dst
}

func (w *wireDecoder) patchRun() PatchRun {
	return PatchRun{Run: event.RunID(w.Text()), Epoch: (*event.Epoch)(w.optional()), Patch: w.Bytes()}
}

func decodePatchRun(w *wireDecoder) Command { return w.patchRun() }

func decodePatchRetainedRun(w *wireDecoder) Command {
	c := w.patchRun()
	c.Retain = &RetainPatch{Ms: w.optionalMs()}
	return c
}

func (c DeleteRun) encode(dst []byte) []byte { return encoding.AppendBytes(dst, c.Run) }
func decodeDeleteRun(w *wireDecoder) Command { return DeleteRun{Run: event.RunID(w.Text())} }

// encode writes: term uvarint; cluster id.
func (c LeaderStart) encode(dst []byte) []byte {
	return encoding.AppendBytes(binary.AppendUvarint(dst, c.Term), c.ClusterID)
}

func decodeLeaderStart(w *wireDecoder) Command {
	return LeaderStart{Term: w.Uvarint(), ClusterID: w.Text()}
}
