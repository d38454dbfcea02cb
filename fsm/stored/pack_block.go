package stored

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// A pack is an object in the archive with many ended runs. This file writes and reads their records. A segment has consecutive
// records of one run, and the run's chain, a rolling hash, before and after them. A "sealed" value ends with its checksum.
//
// A pack begins with PackMagic. Then come the blocks of its runs. A block has consecutive merged segments of one run:
// for each its length as uvarint, then the value as Badger would store it under the key of an ordinary segment.
const (
	PackMagic = "RUNLOGP1"
	// maxBlockBytes limits a block, unless it has a single segment.
	maxBlockBytes = 4 << 20
)

// Block is a range of a pack that is read with one request. Equal values have equal bytes, so it can be a cache's key.
type Block struct {
	Pack         command.PackID
	Offset, Size int64
	Hash         uint64
}

// Matches reports whether data is the content of the block.
func (b Block) Matches(data []byte) bool {
	return int64(len(data)) == b.Size && xxhash.Sum64(data) == b.Hash
}

// BlockAt returns the block that has the record at an offset, and the offsets at which its records begin and end. p says where
// one archived run is in its pack. The offset must be below that run's tail.
func (p *Pointer) BlockAt(offset event.Offset) (b Block, first, end event.Offset) {
	b = Block{Pack: p.Pack, Offset: int64(p.Offset)}
	// The blocks follow each other without gaps, so their sizes and their numbers of records are added up.
	for _, next := range p.Blocks {
		b.Offset, b.Size, b.Hash = b.Offset+b.Size, int64(next.Size), next.Hash
		if first, end = end, end+event.Offset(next.Records); offset < end {
			break
		}
	}
	return b, first, end
}

// WriteBlocks checks a run's segments against its tail and its chain, merges them, and passes the run's blocks to put. data is
// valid only during that call. It also passes the run's records to the function each, so that the caller need not decompress them
// again. That function must return true.
func (st *Store) WriteBlocks(txn *badger.Txn, sid StreamID, tail event.Offset, chain uint64,
	each func(event.Record) bool, put func(records uint64, data []byte) error,
) error {
	var block []byte
	var records uint64
	m := merger{packer: st.Packer, sid: sid, each: each, put: func(first event.Offset, count int, value []byte) error {
		// 16 bytes are left for the segment's length and checksum.
		if len(block) > 0 && len(block)+len(value) > maxBlockBytes-16 {
			if err := put(records, block); err != nil {
				return err
			}
			block, records = block[:0], 0
		}
		block = encoding.AppendBytes(block, badgerdb.Seal(offsetKey(KeySegment, sid, first), value))
		records += uint64(count)
		return nil
	}}
	if err := m.all(txn, tail, chain); err != nil {
		return err
	}
	return put(records, block)
}

// eachSealed calls f with the key and the stored value of each segment in a block, and the offset after its records.
func eachSealed(sid StreamID, first event.Offset, block []byte, f func(key, sealed []byte, end event.Offset) error) error {
	for r := encoding.Read(block); len(r.Rest()) > 0; {
		sealed := r.Bytes()
		// A segment begins with its version (1 byte), and then the number of its records.
		count, n := binary.Uvarint(sealed[min(1, len(sealed)):])
		if n <= 0 {
			return fmt.Errorf("the segment at %d has no header", first)
		}
		if err := f(offsetKey(KeySegment, sid, first), sealed, first+event.Offset(count)); err != nil {
			return err
		}
		first += event.Offset(count)
	}
	return nil
}

// EachInBlock calls f with the records of a block from an offset on, until f returns false. data is the content of the
// block that [Pointer.BlockAt] names for this offset. An error wraps [event.ErrArchiveDamaged].
func (st *Store) EachInBlock(p *Pointer, data []byte, from event.Offset, f func(event.Record) bool) error {
	_, first, end := p.BlockAt(from)
	var last segment
	more := true
	err := eachSealed(StreamID(p.SID), first, data, func(key, sealed []byte, segmentEnd event.Offset) error {
		if segmentEnd <= from {
			return nil
		}
		s, err := decodeSegment(key, sealed, st.Packer)
		if err != nil {
			return err
		}
		// Each segment must continue the chain of the one before, and the run's last one must end with the pointer's chain.
		if last.count > 0 && s.before != last.after || segmentEnd == p.Tail() && s.after != p.Chain {
			return fmt.Errorf("the segment at %d does not fit the chain", s.first)
		}
		last = s
		if err = s.each(from, func(r event.Record) bool { more = f(r); return more }); err == nil && !more {
			err = errEnough
		}
		return err
	})
	switch {
	case errors.Is(err, errEnough):
		return nil
	case err != nil:
		return DamagedPack(p.Pack, err)
	case last.end() != end:
		return DamagedPack(p.Pack, fmt.Sprintf("record %d of run %s is missing", last.end(), StreamID(p.SID)))
	}
	return nil
}

// UnpackedSize returns the memory that [Store.EachInBlock] needs for the largest record from an offset on.
func (p *Pointer) UnpackedSize(data []byte, from event.Offset) (size int64) {
	_, first, _ := p.BlockAt(from)
	_ = eachSealed(StreamID(p.SID), first, data, func(_, sealed []byte, end event.Offset) error { // EachInBlock reports damage
		if end > from {
			size = max(size, unpackedSize(sealed))
		}
		return nil
	})
	return size
}

// LargeBytes returns the size of a block that a large record has made larger than usual, or else 0.
func LargeBytes(b Block) int64 {
	if b.Size <= maxBlockBytes {
		return 0
	}
	return b.Size
}
