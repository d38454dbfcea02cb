package stored

import (
	"encoding/binary"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// Pack is what the state knows about a pack: an object in the archive with many ended runs. Each of these runs has a [Pointer] to it.
// A node can still have "copies" of the runs, which are their records on its own disk.
type Pack struct {
	ID      command.PackID
	Size    uint64
	SHA256  [32]byte
	LastEnd event.Time // the latest end of its runs
	// Runs is the number of pointers to it.
	Runs uint64
	// StaleSince is when the first of its runs was deleted or got other metadata. The pack must then be rewritten. 0: never.
	StaleSince event.Time
	// RetiredAt is the log index at which its last run left it. States from there on do not need it. 0: it has runs.
	RetiredAt uint64
}

const packVersion = 1

// packKey appends a pack's id to a prefix. A pack has several keys, and the prefix says which one this is.
func packKey(prefix []byte, id command.PackID) []byte {
	return append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(prefix, id.Term), id.Number), id.Cluster...)
}

// parsePackKey reads what packKey appended.
func parsePackKey(b []byte) command.PackID {
	return command.PackID{Term: binary.BigEndian.Uint64(b), Number: binary.BigEndian.Uint64(b[8:]), Cluster: string(b[16:])}
}

// PackKey is the key of a pack. Its value is empty after the pack was forgotten.
func PackKey(id command.PackID) []byte { return packKey([]byte{keyPack}, id) }

// Encode returns the stored form.
//
// Layout: version u8, 1; size uvarint; SHA-256, 32 bytes; latest end of its runs varint; number of pointers to it uvarint;
// since when it must be rewritten varint, 0: it need not; log index at which its last run left it uvarint, 0: it has runs.
func (p *Pack) Encode() []byte {
	var e Encoder
	e.Byte(packVersion)
	e.Uvarint(p.Size)
	e.Raw(p.SHA256[:])
	e.Varint(int64(p.LastEnd))
	e.Uvarint(p.Runs)
	e.Varint(int64(p.StaleSince))
	e.Uvarint(p.RetiredAt)
	return e.B
}

// DecodePack reads a stored pack. It returns nil for an empty value.
func DecodePack(id command.PackID, b []byte) (*Pack, error) {
	if len(b) == 0 {
		return nil, nil
	}
	d := Decoder{encoding.Read(b)}
	if v := d.Byte(); v != packVersion {
		return nil, unknownVersion("a pack", v, packVersion)
	}
	p := &Pack{ID: id, Size: d.Uvarint()}
	copy(p.SHA256[:], d.Take(32))
	p.LastEnd, p.Runs, p.StaleSince, p.RetiredAt = event.Time(d.Varint()), d.Uvarint(), event.Time(d.Varint()), d.Uvarint()
	return p, d.done("pack")
}

// PacksAfter returns the packs that follow a pack in the order of their keys, at most limit. The zero id is before all.
func PacksAfter(txn *badger.Txn, after command.PackID, limit int) (packs []Pack, err error) {
	// The key with a zero byte appended is the next possible key.
	err = badgerdb.ScanFrom(txn, []byte{keyPack}, append(PackKey(after), 0), func(key, value []byte) (bool, error) {
		p, err := DecodePack(parsePackKey(key[1:]), value)
		if p != nil {
			packs = append(packs, *p)
		}
		return len(packs) < limit, err
	})
	return packs, err
}

// PackMembers calls f with the runs whose pointers lead to a pack, in the pack's order. The stored list has the runs that came with
// the pack. Some can have been deleted or moved to another pack since, so each pointer is checked.
func PackMembers(txn *badger.Txn, id command.PackID, f func(StreamID, *Pointer) error) error {
	list, _, err := badgerdb.LookUp(txn, packKey([]byte{keyPackRuns}, id))
	if err != nil {
		return err
	}
	var sids []StreamID
	for ; len(list) >= len(StreamID{}); list = list[len(StreamID{}):] {
		sids = append(sids, StreamID(list))
	}
	pointers, err := LookUpLogs(txn, KeyPointer, sids)
	for i := 0; err == nil && i < len(sids); i++ {
		var p *Pointer
		if p, err = DecodePointer(sids[i], pointers[sids[i]]); p != nil && p.Pack == id {
			err = f(sids[i], p)
		}
	}
	return err
}

// SetPack records a changed pack.
func (o *Overlay) SetPack(p *Pack) { o.SetPair(PackKey(p.ID), p.Encode()) }

// AddPack records a new pack with its runs, and that this node can have copies of them.
func (o *Overlay) AddPack(p *Pack, runs []StreamID) {
	sids := make([]byte, 0, len(runs)*len(StreamID{}))
	for _, sid := range runs {
		sids = append(sids, sid[:]...)
	}
	o.SetPack(p)
	o.SetPair(packKey([]byte{keyPackRuns}, p.ID), sids)
	o.SetPair(CopiesKey(p.LastEnd, p.ID), nil)
}

// ForgetPack removes a pack. Its keys get empty values, because Badger can bring a deleted key back. They are really deleted
// only if the cluster forgets the ids of deleted runs (ForgetAfterMs).
func (o *Overlay) ForgetPack(id command.PackID) {
	for _, key := range [][]byte{PackKey(id), packKey([]byte{keyPackRuns}, id)} {
		if o.SetPair(key, nil); o.Meta.Retention.ForgetAfterMs != nil {
			o.remove(key)
		}
	}
}

// CopiesKey is the key that says that this node can still have copies of a pack's runs.
func CopiesKey(lastEnd event.Time, id command.PackID) []byte {
	return packKey(binary.BigEndian.AppendUint64([]byte{keyCopies}, uint64(lastEnd)), id)
}

// PacksWithCopies returns the packs of whose runs this node can still have copies, and whose last run ended at until or earlier.
// Only ID and LastEnd are set. It returns at most limit, beginning after the given one.
func PacksWithCopies(txn *badger.Txn, after *Pack, until event.Time, limit int) (packs []Pack, err error) {
	err = badgerdb.ScanFrom(txn, []byte{keyCopies}, append(CopiesKey(after.LastEnd, after.ID), 0), func(key, _ []byte) (bool, error) {
		end := event.Time(binary.BigEndian.Uint64(key[1:]))
		if end > until {
			return false, nil
		}
		packs = append(packs, Pack{ID: parsePackKey(key[9:]), LastEnd: end})
		return len(packs) < limit, nil
	})
	return packs, err
}

// DamagedPack returns the error for a pack with wrong content. It does not wrap cause, because [ErrDamaged] would stop
// the node.
func DamagedPack(id command.PackID, cause any) error {
	return fmt.Errorf("%w: pack %s of cluster %s: %v", event.ErrArchiveDamaged, id.Name(), id.Cluster, cause)
}
