package command

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the binary encoding of the commands in archive.go. The comments list the fields in their order. A field
// without a type is a string after its length. "flag [x]" is a byte 0 or 1, and x follows only after a 1.

// encode writes: enabled flag [flag]; keep-local in ms flag [varint], −1: for ever; take over flag. A field without a value
// stays as it is.
func (c SetArchive) encode(dst []byte) []byte {
	if dst = encoding.AppendFlag(dst, c.Enabled != nil); c.Enabled != nil {
		dst = encoding.AppendFlag(dst, *c.Enabled)
	}
	return encoding.AppendFlag(appendOptionalMs(dst, c.KeepLocalMs), c.TakeOver)
}

func decodeSetArchive(w *wireDecoder) Command {
	var c SetArchive
	if w.Flag() {
		c.Enabled = new(w.Flag())
	}
	c.KeepLocalMs, c.TakeOver = w.optionalMs(), w.Flag()
	return c
}

// encode writes: new owner token; token found in the archive.
func (c ClaimArchive) encode(dst []byte) []byte {
	return encoding.AppendBytes(encoding.AppendBytes(dst, c.Token), c.Found)
}

func decodeClaimArchive(w *wireDecoder) Command {
	return ClaimArchive{Token: w.Text(), Found: w.Text()}
}

func appendPackID(dst []byte, id PackID) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(encoding.AppendBytes(dst, id.Cluster), id.Term), id.Number)
}

func (w *wireDecoder) packID() PackID {
	return PackID{Cluster: w.Text(), Term: w.Uvarint(), Number: w.Uvarint()}
}

// encode writes: pack id; size uvarint; SHA-256, 32 bytes; latest end of its runs varint; count uvarint; per run: sid, 16
// bytes; chain u64; offset in the pack uvarint; count uvarint, and per block: records uvarint, size uvarint, hash u64; summary.
func (c *ArchiveRuns) encode(dst []byte) []byte {
	e := encoding.Writer{B: appendPackID(dst, c.Pack)}
	e.Uvarint(c.Size)
	e.Raw(c.SHA256[:])
	e.Varint(int64(c.LastEnd))
	e.Uvarint(uint64(len(c.Runs)))
	for i := range c.Runs {
		r := &c.Runs[i]
		e.Raw(r.SID[:])
		e.Uint64(r.Chain)
		e.Uvarint(r.Offset)
		e.Uvarint(uint64(len(r.Blocks)))
		for _, b := range r.Blocks {
			e.Uvarint(b.Records)
			e.Uvarint(b.Size)
			e.Uint64(b.Hash)
		}
		e.Bytes(r.Summary)
	}
	return e.B
}

func decodeArchiveRuns(w *wireDecoder) Command {
	c := &ArchiveRuns{Pack: w.packID(), Size: w.Uvarint()}
	copy(c.SHA256[:], w.Take(32))
	c.LastEnd = event.Time(w.Varint())
	// The argument of Count is the smallest encoded size of one element. With it, Count rejects a count that the input cannot hold.
	c.Runs = make([]PackedRun, w.Count(27))
	for i := range c.Runs {
		r := &c.Runs[i]
		copy(r.SID[:], w.Take(16))
		r.Chain, r.Offset = w.Uint64(), w.Uvarint()
		r.Blocks = make([]PackBlock, w.Count(10))
		for j := range r.Blocks {
			r.Blocks[j] = PackBlock{Records: w.Uvarint(), Size: w.Uvarint(), Hash: w.Uint64()}
		}
		r.Summary = w.Bytes()
	}
	return c
}

// encode writes: count uvarint; pack ids; log index up to which deletions have reached the archive uvarint.
func (c *ForgetPacks) encode(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(c.Packs)))
	for _, id := range c.Packs {
		dst = appendPackID(dst, id)
	}
	return binary.AppendUvarint(dst, c.ErasedThrough)
}

func decodeForgetPacks(w *wireDecoder) Command {
	c := &ForgetPacks{Packs: make([]PackID, w.Count(3))} // a pack id has at least 3 bytes
	for i := range c.Packs {
		c.Packs[i] = w.packID()
	}
	c.ErasedThrough = w.Uvarint()
	return c
}
