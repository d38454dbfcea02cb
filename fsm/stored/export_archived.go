package stored

import (
	"context"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// An export is the whole replicated state, for a snapshot or a backup. An archived run is in a pack, which is an object in the
// bucket, and is read from there in blocks. An export has such runs in one of two forms: as pointers into their packs, or with their
// events. This file selects the keys for each form, and reads those events.

// BlockReader returns the checked contents of blocks, in their order.
type BlockReader func(ctx context.Context, blocks []Block) ([][]byte, error)

// archiveFilter decides which keys of archived runs go into an export, or into a digest of the state. A node can still have a
// local copy of an archived run's events. Each node drops its copies at its own time, so they are not part of the replicated
// state.
type archiveFilter struct {
	txn     *badger.Txn
	archive *Archive
	// withEvents says that the export has the events of archived runs, and no pointers or packs.
	withEvents bool

	last     StreamID // the run or stream that was looked up last; its keys come one after the other
	archived bool     // it has a pointer into a pack
	copied   bool     // this node also has all its records; set only with withEvents
}

func newArchiveFilter(txn *badger.Txn, withEvents bool) (*archiveFilter, error) {
	a, err := getArchive(txn)
	return &archiveFilter{txn: txn, archive: a, withEvents: withEvents}, err
}

// omits reports whether a key is left out.
func (f *archiveFilter) omits(key []byte) (bool, error) {
	switch key[0] {
	case keyArchive, KeyPointer, keyPack, keyPackRuns:
		return f.withEvents, nil
	// These are the ids that the run's events have used. An archived run has ended, and needs them no longer.
	case KeyUsed:
		err := f.lookUp(LogOfKey(key))
		return f.archived, err
	// The node's copy of an archived run is used only by an export with events, and only if it is complete.
	case KeySegment, KeyMerged:
		err := f.lookUp(LogOfKey(key))
		return f.archived && !(f.withEvents && f.copied), err
	}
	return false, nil
}

// lookUp sets f.archived and f.copied for a run or stream.
func (f *archiveFilter) lookUp(sid StreamID) error {
	if sid == f.last || f.archive.Packs == 0 {
		return nil
	}
	p, err := GetPointer(f.txn, sid)
	if f.last, f.archived = sid, p != nil; f.archived && f.withEvents {
		f.copied, err = HasCopy(f.txn, sid)
	}
	return err
}

// An export reads this many blocks, or about this many bytes, at the same time.
const (
	exportedBlocks     = 64
	exportedBlockBytes = 16 << 20
)

// blockExporter writes the segments of runs that are only in the archive.
type blockExporter struct {
	*exporter
	blocks []Block
	starts []blockStart // of blocks
	bytes  int64
}

type blockStart struct {
	sid   StreamID
	first event.Offset
}

// writeArchivedRuns completes an export with events. Instead of pointers and packs, it writes the segments of the runs that are only in
// the bucket, and then the archive's settings without any packs.
func (x *exporter) writeArchivedRuns(txn *badger.Txn) error {
	// The archive was never set, so it has no stored state.
	if x.filter.archive.SetAt == 0 {
		return nil
	}
	b := blockExporter{exporter: x}
	err := badgerdb.Scan(txn, []byte{KeyPointer}, func(key, _ []byte) error {
		p, err := PointerWithoutCopy(txn, LogOfKey(key))
		// p is nil if this node has a copy of the run. Its segments are then exported like those of any other run.
		for at := event.Offset(0); err == nil && p != nil && at < p.Tail(); {
			block, first, end := p.BlockAt(at)
			at, err = end, b.add(block, blockStart{LogOfKey(key), first})
		}
		return err
	})
	if err == nil {
		err = b.flush()
	}
	if err != nil {
		return err
	}
	return x.out.pair(archiveKey, badgerdb.Seal(archiveKey, x.filter.archive.withoutPacks().Encode()))
}

func (b *blockExporter) add(block Block, start blockStart) error {
	b.blocks, b.starts, b.bytes = append(b.blocks, block), append(b.starts, start), b.bytes+block.Size
	if len(b.blocks) < exportedBlocks && b.bytes < exportedBlockBytes {
		return nil
	}
	return b.flush()
}

// flush reads the collected blocks together, and writes their segments.
func (b *blockExporter) flush() error {
	contents, err := b.read(b.ctx, b.blocks)
	for i := 0; err == nil && i < len(contents); i++ {
		err = eachSealed(b.starts[i].sid, b.starts[i].first, contents[i], func(key, sealed []byte, _ event.Offset) error {
			return b.out.pair(key, sealed)
		})
	}
	b.blocks, b.starts, b.bytes = b.blocks[:0], b.starts[:0], 0
	return err
}
