package stored

import (
	"encoding/binary"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// This file has the stored state of a thread: its head, and for each of its runs a position. A deleted
// run leaves a tombstone at its position. When that is removed, too, the position is "forgotten".

// ThreadHead is the stored state of a thread, without its runs. It changes when a run is created, ends or is deleted, and
// with interrupts, patches and the events that CallLists and Dependent count. Other appends do not write it.
type ThreadHead struct {
	ID       event.ThreadID // empty while no run is left
	Next     event.Ordinal  // that the next run gets
	Live     uint64         // how many runs there are
	Activity event.Time     // of the last creation or end

	Interrupts   uint64      // how many are stored
	InterruptXor Fingerprint // the XOR of the fingerprints of their ids. A read compares both, to notice a lost interrupt

	Metadata string // a JSON object, or empty

	First event.Ordinal // the positions before it are forgotten
	Cycle uint64        // tells the thread from a forgotten one with the same id

	// Before a node proposes an approval, it checks that the tool call is still the one that the approver saw. These two counts
	// let Apply find out whether that check is outdated: see [event.Review]. Approvals counts the decisions that have let a tool
	// run, and CallLists the events that list whole calls, such as a snapshot. They only grow while the thread has interrupts.
	Approvals uint64
	CallLists uint64 // see [interrupts.ListsCalls]

	// Dependent is the ordinal of the newest run that needs an earlier one, or 0: see [Head.Needs].
	Dependent event.Ordinal
}

const (
	threadVersion           = 1
	threadVersionMetadata   = 2 // only clusters of command.LevelRetries have it
	threadVersionForgetting = 3 // only clusters of command.LevelChanges have it
	threadVersionReviews    = 4 // only clusters of command.LevelConversations have it
	threadVersionNeeds      = 5 // only clusters of command.LevelSafeDefaults have it
)

// version returns the oldest version that has all fields in use.
func (t *ThreadHead) version() byte {
	switch {
	case t.Dependent > 0:
		return threadVersionNeeds
	case t.Approvals > 0 || t.CallLists > 0:
		return threadVersionReviews
	case t.First > 0 || t.Cycle > 0:
		return threadVersionForgetting
	case t.Metadata != "":
		return threadVersionMetadata
	}
	return threadVersion
}

// encode returns the stored form.
//
// Layout:
//
//   - version: u8: 1 to 5
//   - from version 2 on, metadata: str
//   - from version 3 on, the first position that is not forgotten, and the cycle: uvarint each
//   - from version 4 on, the counts of approvals and of lists of calls: uvarint each
//   - from version 5 on, the ordinal of the newest run that needs an earlier one: uvarint
//   - id: str, empty if the thread has no runs
//   - number of the next run, number of runs: uvarint each
//   - last activity: varint: the time of the last creation or end of a run
//   - number of interrupts: uvarint
//   - XOR of the fingerprints of their ids: 16 bytes
func (t *ThreadHead) encode() []byte {
	e := Encoder{encoding.Writer{B: make([]byte, 0, 64+len(t.ID))}}
	version := t.version()
	e.Byte(version)
	if version >= threadVersionMetadata {
		e.Text(t.Metadata)
	}
	if version >= threadVersionForgetting {
		e.Uvarint(uint64(t.First))
		e.Uvarint(t.Cycle)
	}
	if version >= threadVersionReviews {
		e.Uvarint(t.Approvals)
		e.Uvarint(t.CallLists)
	}
	if version >= threadVersionNeeds {
		e.Uvarint(uint64(t.Dependent))
	}
	e.Text(string(t.ID))
	e.Uvarint(uint64(t.Next))
	e.Uvarint(t.Live)
	e.Varint(int64(t.Activity))
	e.Uvarint(t.Interrupts)
	e.Raw(t.InterruptXor[:])
	return e.B
}

func decodeThread(b []byte) (ThreadHead, error) {
	d := Decoder{encoding.Read(b)}
	var t ThreadHead
	version := d.Byte()
	if version < threadVersion || version > threadVersionNeeds {
		return ThreadHead{}, unknownVersion("a thread", version, threadVersionNeeds)
	}
	if version >= threadVersionMetadata {
		t.Metadata = d.Text()
	}
	if version >= threadVersionForgetting {
		t.First, t.Cycle = event.Ordinal(d.Uvarint()), d.Uvarint()
	}
	if version >= threadVersionReviews {
		t.Approvals, t.CallLists = d.Uvarint(), d.Uvarint()
	}
	if version >= threadVersionNeeds {
		t.Dependent = event.Ordinal(d.Uvarint())
	}
	t.ID, t.Next, t.Live = event.ThreadID(d.Text()), event.Ordinal(d.Uvarint()), d.Uvarint()
	t.Activity, t.Interrupts = event.Time(d.Varint()), d.Uvarint()
	copy(t.InterruptXor[:], d.Take(16))
	return t, d.done("thread")
}

// ThreadChange is a thread that changed within an overlay.
type ThreadChange struct {
	ThreadHead
	// Was is the previous time of activity, under which Badger lists the thread. It is 0 if Badger does not list it.
	Was event.Time
	// WasMetadata is the metadata before, whose labels Badger has.
	WasMetadata string
}

// Position is a position in a thread: the thread, and the ordinal of one of its runs.
type Position struct {
	Thread  Fingerprint
	Ordinal event.Ordinal
}

// Occupant is what a position in a thread has: a run, or the tombstone of a deleted one.
type Occupant struct {
	SID StreamID // zero: the run was deleted
	// Purged says that retention has deleted the run. Tail is the number of its events. A reader of the thread who has not
	// read all of them gets an error.
	Purged bool
	Tail   event.Offset
	// DeletedAt is that of the run's [NameEntry].
	DeletedAt event.Time
}

// timedTombstoneBytes is the size of a tombstone with a time: Purged (1 byte), Tail (8) and DeletedAt (8).
const timedTombstoneBytes = 17

// Gone reports whether the run of that position was deleted.
func (p *Occupant) Gone() bool { return p.SID == StreamID{} }

// encode returns the stored form, whose length tells its kind:
//
//   - 16 bytes: the stream id of a run.
//   - timedTombstoneBytes: a tombstone with the time of the deletion.
//   - 1 to 9 bytes: the tail of a purged run.
//   - No bytes: a run that was deleted by request.
func (p *Occupant) encode() []byte {
	switch {
	case !p.Gone():
		return slices.Clone(p.SID[:])
	case p.DeletedAt != 0:
		var e Encoder
		e.Flag(p.Purged)
		e.Uint64(uint64(p.Tail))
		e.Uint64(uint64(p.DeletedAt))
		return e.B
	case p.Purged:
		return binary.AppendUvarint(nil, uint64(p.Tail))
	}
	return nil
}

func decodeOccupant(value []byte) (p Occupant, err error) {
	d := Decoder{encoding.Read(value)}
	switch len(value) {
	case 0:
	case len(p.SID):
		copy(p.SID[:], d.Take(16))
	case timedTombstoneBytes:
		p = Occupant{Purged: d.Flag(), Tail: event.Offset(d.Uint64()), DeletedAt: event.Time(d.Uint64())}
	default:
		p = Occupant{Purged: true, Tail: event.Offset(d.Uvarint())}
	}
	return p, d.done("position in a thread")
}

// ThreadHeadKey is the key of a thread's head.
func ThreadHeadKey(thread Fingerprint) []byte {
	return append(append(make([]byte, 0, 25), keyThreadHead), thread[:]...)
}

func positionKey(p Position) []byte {
	return binary.BigEndian.AppendUint64(ThreadHeadKey(p.Thread), uint64(p.Ordinal))
}

// ActivityKey sorts threads by their last activity, the latest first.
func ActivityKey(t event.Time, thread Fingerprint) []byte {
	// Inverting the bits reverses the order of the times.
	key := binary.BigEndian.AppendUint64([]byte{KeyActivity}, ^uint64(t))
	return append(key, thread[:]...)
}

// GetThread reads a thread's head; the thread must exist.
func GetThread(txn *badger.Txn, thread Fingerprint) (ThreadHead, error) {
	value, err := badgerdb.Get(txn, ThreadHeadKey(thread))
	if err != nil {
		return ThreadHead{}, err
	}
	return decodeThread(value)
}

// FindThreadHead reads a thread's head, or returns the zero head if there is none. Badger also says "not found" after some kinds
// of damage, so index must confirm that the head is absent.
func FindThreadHead(txn *badger.Txn, thread Fingerprint, index NameIndex) (ThreadHead, error) {
	value, found, err := index.lookUp(txn, ThreadHeadKey(thread))
	if !found {
		return ThreadHead{}, err
	}
	return decodeThread(value)
}

// GetOccupant reads which run has that position.
func GetOccupant(txn *badger.Txn, at Position) (Occupant, error) {
	value, err := badgerdb.Get(txn, positionKey(at))
	if err != nil {
		return Occupant{}, err
	}
	return decodeOccupant(value)
}
