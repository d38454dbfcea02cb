package stored

import (
	"errors"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// Meta is the one value that describes the whole state. Each flush stores it. It says which part of the log the state
// includes, and has the cluster's clocks and its retention.
//
// It also shows whether the database has lost a key. For the ids of runs and threads, and for the names of plain streams
// (Durable Streams that are not runs), it has a count and a sum: the XOR of their hashes ("fingerprints"). These are
// compared with the stored keys.
type Meta struct {
	Index, Term uint64     // of the last entry applied
	Now         event.Time // the log's time, which never goes back
	StateHash   uint64
	LeaderTerm  uint64 // of the last [command.LeaderStart], the first command of a new leader
	ClusterID   string
	Names       uint64 // how many run ids are in use, also by deleted runs
	NameSum     Fingerprint
	Runs        uint64       // how many runs have a head that is not deleted
	LockEpoch   event.Epoch  // the last one given to any lock
	Streams     nameChecksum // of the names of plain streams
	// Uptime counts the milliseconds during which the cluster had a leader. Unlike Now, it never follows a
	// wall clock. So a leader with a wrong clock does not make a TTL or a lease expire early.
	Uptime    int64
	Threads   uint64 // how many threads have a head
	ThreadSum Fingerprint
	Changes   ChangeLog // the head of the change feed
	Retention retention
	AheadMs   int64 // how far Now, the log's time, is ahead of the time of day: see [command.Clock]

	// Forgetting is the state of the removal of deleted runs' ids: see forget_due_times.go.
	Forgetting forgetting
}

const (
	// MetaVersion is the oldest version of the stored form. The later ones add fields.
	MetaVersion = 3

	metaVersionRetention  = 4 // written once there is any retention, from command.LevelRetention on
	metaVersionAhead      = 5 // written while the log's time is ahead, from command.LevelEndings on
	metaVersionForgetting = 6 // written once ForgetAfterMs was set, from command.LevelChanges on
)

// MetaKey is the key of [Meta].
var MetaKey = []byte{keyMeta}

// Encode returns the stored form.
//
// Meta is in the last transaction of each flush:
//
//   - version (u8): 3, 4 with retention, 5 while the log time is ahead, or 6 once ForgetAfterMs was set
//   - index, term (uvarint each): of the last applied entry
//   - time (varint): log time
//   - state hash (u64): rolling hash of everything applied
//   - leader term (uvarint): term of the last LeaderStart
//   - cluster id: str
//   - names (uvarint): number of run ids in use, also by deleted runs
//   - name sum (16 bytes): XOR of their fingerprints
//   - runs (uvarint): number of heads that are not deleted
//   - lock epoch (uvarint): the last epoch that any lock got
//   - streams (uvarint, 16 bytes): number of plain streams' names, and XOR of their fingerprints
//   - uptime (varint): ms during which the cluster had a leader
//   - threads (uvarint): number of threads that have or had a run, and are not forgotten
//   - thread sum (16 bytes): XOR of their fingerprints
//   - changes (uvarint, uvarint, u64): the change feed: first offset kept, tail, rolling hash of its records
//   - its hours (count uvarint, then per hour varint, uvarint): log time in hours; offset of the first change in that hour
//   - retention (flag, varint; flag, varint; uvarint; flag): from version 4: maximum age in ms; maximum number of ended
//     runs; number of ended runs with their own retention time; suspended
//   - ahead (varint): from version 5: ms by which the log time is ahead of the time of day
//   - forgetting (flag, varint; varint; uvarint; varint): from version 6: ms after which ids are forgotten; when that was
//     switched on; the cycle; when it began
func (m *Meta) Encode() []byte {
	var e Encoder
	// The value is stored in the oldest version that has all its fields in use.
	version := byte(MetaVersion)
	if m.Retention.Used() || m.Retention.Suspended {
		version = metaVersionRetention
	}
	if m.AheadMs != 0 {
		version = metaVersionAhead
	}
	if m.Forgetting != (forgetting{}) || m.Retention.ForgetAfterMs != nil {
		version = metaVersionForgetting
	}
	e.Byte(version)
	e.Uvarint(m.Index)
	e.Uvarint(m.Term)
	e.Varint(int64(m.Now))
	e.Uint64(m.StateHash)
	e.Uvarint(m.LeaderTerm)
	e.Text(m.ClusterID)
	e.Uvarint(m.Names)
	e.Raw(m.NameSum[:])
	e.Uvarint(m.Runs)
	e.Uvarint(uint64(m.LockEpoch))
	e.Uvarint(m.Streams.count)
	e.Raw(m.Streams.sum[:])
	e.Varint(m.Uptime)
	e.Uvarint(m.Threads)
	e.Raw(m.ThreadSum[:])
	m.Changes.encode(&e)
	if version >= metaVersionRetention {
		m.Retention.Encode(&e)
	}
	if version >= metaVersionAhead {
		e.Varint(m.AheadMs)
	}
	if version >= metaVersionForgetting {
		e.optionalVarint(m.Retention.ForgetAfterMs)
		e.Varint(int64(m.Forgetting.Since))
		e.Uvarint(m.Forgetting.Cycle)
		e.Varint(int64(m.Forgetting.CycleBegan))
	}
	return e.B
}

func decodeMeta(sealed []byte) (Meta, error) {
	b, err := badgerdb.Unseal(MetaKey, sealed)
	if err != nil {
		return Meta{}, err
	}
	d := Decoder{encoding.Read(b)}
	v := d.Byte()
	if v < MetaVersion || v > metaVersionForgetting {
		return Meta{}, unknownVersion("the state", v, metaVersionForgetting)
	}
	m := Meta{Index: d.Uvarint(), Term: d.Uvarint(), Now: event.Time(d.Varint()), StateHash: d.Uint64(), LeaderTerm: d.Uvarint(), ClusterID: d.Text(), Names: d.Uvarint()}
	copy(m.NameSum[:], d.Take(16))
	m.Runs = d.Uvarint()
	m.LockEpoch = event.Epoch(d.Uvarint())
	m.Streams.count = d.Uvarint()
	copy(m.Streams.sum[:], d.Take(16))
	m.Uptime = d.Varint()
	m.Threads = d.Uvarint()
	copy(m.ThreadSum[:], d.Take(16))
	m.Changes.decode(&d)
	if v >= metaVersionRetention {
		m.Retention.decode(&d)
	}
	if v >= metaVersionAhead {
		m.AheadMs = d.Varint()
	}
	if v >= metaVersionForgetting {
		m.Retention.ForgetAfterMs = d.optionalVarint()
		m.Forgetting = forgetting{Since: event.Time(d.Varint()), Cycle: d.Uvarint(), CycleBegan: event.Time(d.Varint())}
	}
	return m, d.done("meta")
}

// readMeta returns what was stored with the last flush that a transaction sees.
func readMeta(txn *badger.Txn) (Meta, error) {
	item, err := txn.Get(MetaKey)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return Meta{}, nil // nothing was ever flushed
	}
	if err != nil {
		return Meta{}, err
	}
	var meta Meta
	err = item.Value(func(sealed []byte) (err error) { meta, err = decodeMeta(sealed); return err })
	return meta, err
}

// retention is how long ended runs are kept, as part of [Meta].
type retention struct {
	event.Retention
	Own uint64 // how many ended runs have a retention time of their own
}

// Used reports whether there is any limit, or a run with a retention time of its own.
func (r *retention) Used() bool {
	return r.MaxAgeMs != nil || r.MaxRuns != nil || r.ForgetAfterMs != nil || r.Own > 0
}

// Encode appends the stored form. ForgetAfterMs is stored in another part of [Meta].
func (r *retention) Encode(e *Encoder) {
	e.optionalVarint(r.MaxAgeMs)
	e.optionalVarint(r.MaxRuns)
	e.Uvarint(r.Own)
	e.Flag(r.Suspended)
}

func (r *retention) decode(d *Decoder) {
	r.MaxAgeMs, r.MaxRuns, r.Own, r.Suspended = d.optionalVarint(), d.optionalVarint(), d.Uvarint(), d.Flag()
}
