package command

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// CompressedAppend is the form that an [Append] with large events has in the log, from [LevelConversations] on. The node that
// proposes it compresses these events, so that the other nodes need not. It is decompressed before any rule sees it.
//
// This file also has [Size] and [EntrySize], which tell the decompressed size of any command or entry.
//
// Callers pass in the compressor, because clients import this package and must not depend on one.
type CompressedAppend struct {
	batch event.Batch // the Raw of a compressed event is one frame of zstd
	sizes []int       // for each event, the size of its JSON, or 0 if it is not compressed
}

// Kind implements [Command].
func (*CompressedAppend) Kind() Kind { return KindCompressedAppend }

// Compress returns the append with the frames that compress makes of its events. An event stays as it is if compress returns nil.
func (a *Append) Compress(compress func(event.Event) (frame []byte)) *CompressedAppend {
	c := &CompressedAppend{a.Batch, make([]int, len(a.Events))}
	c.batch.Events = slices.Clone(a.Events)
	for i := range c.batch.Events {
		e := &c.batch.Events[i]
		if frame := compress(*e); frame != nil {
			c.sizes[i], e.Raw = len(e.Raw), frame
		}
	}
	return c
}

// Frame returns the compressed JSON of event i, or nil if that event is not compressed.
func (c *CompressedAppend) Frame(i int) []byte {
	if c.sizes[i] == 0 {
		return nil
	}
	return c.batch.Events[i].Raw
}

// Decompress undoes [Append.Compress]. decompress gets each frame with the size of its content.
func (c *CompressedAppend) Decompress(decompress func(frame []byte, size int) (raw []byte, err error)) (*Append, error) {
	a := &Append{c.batch}
	a.Events = slices.Clone(a.Events)
	for i, size := range c.sizes {
		if size == 0 {
			continue
		}
		raw, err := decompress(c.Frame(i), size)
		if err != nil {
			return nil, fmt.Errorf("decompress event %d: %w", i, err)
		}
		if len(raw) != size {
			return nil, fmt.Errorf("event %d has %d bytes after decompression, and had %d before", i, len(raw), size)
		}
		a.Events[i].Raw = raw
	}
	return a, nil
}

// saved returns by how many bytes the frames are smaller than their events. This can be negative.
func (c *CompressedAppend) saved() (bytes int64) {
	for i, size := range c.sizes {
		bytes += int64(size - len(c.Frame(i)))
	}
	return bytes
}

// encode writes, in this order:
//
//   - the bytes that compression has saved: varint
//   - the batch as in an [Append], with a zstd frame instead of the JSON of each compressed event
//   - the sender
//   - for each event, the size of its JSON: uvarint, 0 if it is not compressed
func (c *CompressedAppend) encode(dst []byte) []byte {
	dst = binary.AppendVarint(dst, c.saved()) // first, so that Size decodes nothing else
	dst = appendSender(appendBatch(dst, &c.batch), c.batch.Sender)
	for _, size := range c.sizes {
		dst = binary.AppendUvarint(dst, uint64(size))
	}
	return dst
}

func decodeCompressedAppend(w *wireDecoder) Command {
	saved := w.Varint()
	// The batch with its sender has the encoding of a "signed" append.
	c := &CompressedAppend{batch: decodeSignedAppend(w).(*Append).Batch}
	c.sizes = make([]int, len(c.batch.Events))
	for i := range c.sizes {
		size := w.Uvarint()
		if size > event.MaxResultBytes {
			w.Fail()
		}
		c.sizes[i] = int(size)
	}
	if saved != c.saved() {
		w.Fail()
	}
	return c
}

// compressedAppendEndsRun reports whether the append ends its run, or has no events. The table of kinds uses it for [Grows].
func compressedAppendEndsRun(c Command) bool {
	return emptyOrEndsRun(c.(*CompressedAppend).batch.Events)
}

// numberedCompressedAppend reports whether the append has a producer's number or an expected offset. A second copy of it then
// adds no events, so it is [Repeatable].
func numberedCompressedAppend(c Command) bool {
	return numberedAppend(&Append{c.(*CompressedAppend).batch})
}

// Size returns the size of a command that [Encode] has encoded, with its events decompressed. Limits count this size.
func Size(encoded []byte) int {
	if len(encoded) == 0 || Kind(encoded[0]) != KindCompressedAppend {
		return len(encoded)
	}
	w := wireDecoder{encoding.Read(encoded)}
	return len(encoded) + w.skipCommand()
}

// EntrySize is [Size] for an entry that has passed [CheckEntry].
func EntrySize(entry []byte) int {
	w, size := wireDecoder{encoding.Read(entry)}, len(entry)
	w.Take(entryHeaderBytes)
	for range w.Count(2) { // a command has at least 2 bytes: its kind and its length
		size += w.skipCommand()
	}
	return size
}

// skipCommand reads past a command, and returns how many of its bytes compression has saved.
func (w *wireDecoder) skipCommand() (saved int) {
	kind, body := Kind(w.Byte()), w.Bytes()
	if kind != KindCompressedAppend {
		return 0
	}
	n, _ := binary.Varint(body)
	return int(n)
}
