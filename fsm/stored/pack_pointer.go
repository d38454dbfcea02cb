package stored

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// This file has the pointers of archived runs, and says whether this node still has a run's records. It also has lookups of the
// heads of runs that may be deleted, and of many runs at once.
//
// A "log" is a run or a plain stream. Both have a [StreamID] (sid), and store their records in segments: values with
// consecutive records.

// Pointer says where an archived run is: in which pack, an object in the bucket, and in which of its blocks. If a run has one, its
// records on this node are only a copy.
type Pointer struct {
	Pack command.PackID
	command.PackedRun
	// Deleted says that the run is deleted, but forks, the streams that begin with its records, still read it. The pointer then
	// has no Summary, which is what lists show of a run.
	Deleted bool
}

const pointerVersion = 1

// Tail returns the number of the run's records.
func (p *Pointer) Tail() (tail event.Offset) {
	for _, b := range p.Blocks {
		tail += event.Offset(b.Records)
	}
	return tail
}

// Encode returns the stored form. The chain is the rolling hash of the run's records.
//
// Layout: version u8, 1; pack id; the run is deleted and forks read it flag; the run's chain u64; position of its first
// block uvarint; count uvarint; per block: records uvarint, bytes uvarint, xxHash64 u64; summary for lists bytes.
func (p *Pointer) Encode() []byte {
	var e Encoder
	e.Byte(pointerVersion)
	e.Text(p.Pack.Cluster)
	e.Uvarint(p.Pack.Term)
	e.Uvarint(p.Pack.Number)
	e.Flag(p.Deleted)
	e.Uint64(p.Chain)
	e.Uvarint(p.Offset)
	e.Uvarint(uint64(len(p.Blocks)))
	for _, b := range p.Blocks {
		e.Uvarint(b.Records)
		e.Uvarint(b.Size)
		e.Uint64(b.Hash)
	}
	e.Bytes(p.Summary)
	return e.B
}

// DecodePointer reads a stored pointer. It returns nil for an empty value, which is what remains of a removed one. The
// summary aliases b.
func DecodePointer(sid StreamID, b []byte) (*Pointer, error) {
	if len(b) == 0 {
		return nil, nil
	}
	d := Decoder{encoding.Read(b)}
	if v := d.Byte(); v != pointerVersion {
		return nil, unknownVersion("a pointer", v, pointerVersion)
	}
	p := &Pointer{Pack: command.PackID{Cluster: d.Text(), Term: d.Uvarint(), Number: d.Uvarint()}, Deleted: d.Flag()}
	p.SID, p.Chain, p.Offset = event.SID(sid), d.Uint64(), d.Uvarint()
	// Count takes the least size of an element: two uvarints and the hash.
	for range d.Count(10) {
		p.Blocks = append(p.Blocks, command.PackBlock{Records: d.Uvarint(), Size: d.Uvarint(), Hash: d.Uint64()})
	}
	p.Summary = d.Bytes()
	if err := d.done("pointer"); err != nil {
		return nil, err
	}
	return p, nil
}

// GetPointer returns a run's pointer, or nil if the run is not archived.
func GetPointer(txn *badger.Txn, sid StreamID) (*Pointer, error) {
	value, _, err := badgerdb.LookUp(txn, LogKey(KeyPointer, sid))
	if err != nil {
		return nil, err
	}
	return DecodePointer(sid, value)
}

// HasCopy reports whether this node has all segments of an archived run. After a run has ended, its segments are merged into
// compressed ones. So HasCopy looks for two keys: the mark that this merge is complete, and the first segment from before
// the merge. When a copy is removed, these two keys go first. So if one of them exists, the rest does, too.
func HasCopy(txn *badger.Txn, sid StreamID) (bool, error) {
	for _, key := range [][]byte{LogKey(KeyMerged, sid), offsetKey(KeySegment, sid, 0)} {
		if _, err := txn.Get(key); err == nil {
			return true, nil
		} else if !errors.Is(err, badger.ErrKeyNotFound) {
			return false, fmt.Errorf("read: %w", err)
		}
	}
	return false, nil
}

// PointerWithoutCopy returns a run's pointer if its records are only in the archive. Otherwise it returns nil.
func PointerWithoutCopy(txn *badger.Txn, sid StreamID) (*Pointer, error) {
	p, err := GetPointer(txn, sid)
	if p == nil {
		return nil, err
	}
	if local, err := HasCopy(txn, sid); local || err != nil {
		return nil, err
	}
	return p, nil
}

// OnlyArchived reports whether a run's records are only in the archive.
func OnlyArchived(txn *badger.Txn, sid StreamID) (bool, error) {
	p, err := PointerWithoutCopy(txn, sid)
	return p != nil, err
}

// Dropped is [OnlyArchived] for the store's current content.
func (st *Store) Dropped(sid StreamID) (dropped bool, err error) {
	err = st.View(func(txn *badger.Txn) (err error) { dropped, err = OnlyArchived(txn, sid); return err })
	return dropped, err
}

// LiveRun reads a run's head and metadata, or returns nil if the run is deleted. Unlike [HeadRun], it accepts a missing head, because
// a state that came from a snapshot or a backup has no heads of deleted runs.
func LiveRun(txn *badger.Txn, sid StreamID) (*Run, error) {
	value, found, err := badgerdb.LookUp(txn, LogKey(KeyHead, sid))
	if !found {
		return nil, err
	}
	return headRun(txn, sid, value)
}

// LiveRuns returns a function that is [LiveRun] for these runs. It reads their heads with [LookUpLogs].
func LiveRuns(txn *badger.Txn, sids []StreamID) (func(StreamID) (*Run, error), error) {
	heads, err := LookUpLogs(txn, KeyHead, sids)
	return func(sid StreamID) (*Run, error) {
		if value, found := heads[sid]; found {
			return headRun(txn, sid, value)
		}
		return nil, nil
	}, err
}

// LookUpLogs returns the value of the key LogKey(kind, sid) for each of sids that has one. It is much faster than single
// lookups if the logs were created at about the same time, because their keys are then neighbours.
func LookUpLogs(txn *badger.Txn, kind byte, sids []StreamID) (map[StreamID][]byte, error) {
	c := badgerdb.NewCursor(txn, kind)
	defer c.Close()
	values := make(map[StreamID][]byte)
	for _, sid := range slices.SortedFunc(slices.Values(sids), func(a, b StreamID) int { return bytes.Compare(a[:], b[:]) }) {
		if value, found, err := c.LookUp(LogKey(kind, sid)); err != nil {
			return nil, err
		} else if found {
			values[sid] = value
		}
	}
	return values, nil
}

// LogExists reports whether a run or a stream has this id and is not deleted.
func LogExists(txn *badger.Txn, sid StreamID) (bool, error) {
	for _, kind := range []byte{KeyHead, KeyStream} {
		if value, found, err := badgerdb.LookUp(txn, LogKey(kind, sid)); found || err != nil {
			return found && !IsDeleted(value), err
		}
	}
	return false, nil
}
