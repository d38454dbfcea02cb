package stored

import (
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// This file has the stored form of access keys. Each node also keeps all of them in memory.
//
// An access key is a key pair, of which the cluster stores only the public half. After a rotation, the replaced halves stay valid
// for a time.
//
// A grant is one permission of a key. It can "fix" values of the runs that are created with it ([event.FixedRuns]). For example,
// a grant can require that all these runs go to the agent "support".

const (
	accessKeyVersion = 1

	accessKeyVersionFixing = 2 // of a key whose grants fix values of runs, from command.LevelEndings on
	accessKeyVersionJobs   = 3 // of a key whose grants fix a priority, from command.LevelJobs on
)

// AccessKeyKey is the database key of an access key. The value of a revoked one is overwritten with [Forgotten].
func AccessKeyKey(id event.KeyID) []byte { return append([]byte{keyAccessKey}, id...) }

// EncodeAccessKey returns the stored form. The id is in the key.
//
// Layout:
//
//   - version: u8: 1. It is 2 if a grant fixes values of runs, and 3 if it fixes their priority
//   - name: str
//   - grants: bytes. They have a count (uvarint), and then the grants as described below
//   - creator: str: the id of the key that created it. Empty: a root key
//   - created: varint
//   - expires: flag, varint
//   - public halves: count uvarint, then for each, the current one first: Ed25519 public key, 32 bytes; valid until varint,
//     0: current
//
// Layout of a grant:
//
//   - verbs: u8: bits in the order read, write, create, delete, keys, observe, backup, operate
//   - kind of object: u8: 0 none, 1 prefix, 2 thread, 3 run, 4 stream. Its bits 7 and 6 announce the last two items
//   - the object's id: str
//   - epoch: uvarint, 0: none
//   - with bit 7, the fixed values: agent flag, str; onBusy str; limit flag, key str, max uvarint; metadata bytes
//   - with bit 6, the fixed priority: str
func EncodeAccessKey(k *command.Key) []byte {
	var e Encoder
	// A key is stored in the oldest version that can hold its grants.
	switch command.LevelOfGrants(k.Grants) {
	case command.LevelJobs:
		e.Byte(accessKeyVersionJobs)
	case command.LevelEndings:
		e.Byte(accessKeyVersionFixing)
	default:
		e.Byte(accessKeyVersion)
	}
	e.Text(k.Name)
	e.Bytes(command.AppendGrants(nil, k.Grants))
	e.Text(string(k.Creator))
	e.Varint(int64(k.CreatedAt))
	e.optionalVarint((*int64)(k.ExpiresAt))
	e.Uvarint(uint64(len(k.Halves)))
	for _, h := range k.Halves {
		e.Raw(h.Public[:])
		e.Varint(int64(h.Until))
	}
	return e.B
}

func decodeAccessKey(id event.KeyID, b []byte) (*command.Key, error) {
	d := Decoder{encoding.Read(b)}
	if v := d.Byte(); v < accessKeyVersion || v > accessKeyVersionJobs {
		return nil, unknownVersion("an access key", v, accessKeyVersionJobs)
	}
	k := &command.Key{ID: id, Name: d.Text()}
	var err error
	if k.Grants, err = command.DecodeGrants(d.Bytes()); err != nil {
		return nil, fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	k.Creator, k.CreatedAt, k.ExpiresAt = event.KeyID(d.Text()), event.Time(d.Varint()), (*event.Time)(d.optionalVarint())
	// Count takes the least size of an element: 32 bytes of key, and a varint.
	k.Halves = make([]command.KeyHalf, d.Count(33))
	for i := range k.Halves {
		copy(k.Halves[i].Public[:], d.Take(32))
		k.Halves[i].Until = event.Time(d.Varint())
	}
	if len(k.Halves) == 0 {
		d.Fail()
	}
	return k, d.done("access key")
}

// loadAccessKeys reads all access keys.
func (res *Resident) loadAccessKeys(txn *badger.Txn) error {
	return badgerdb.Scan(txn, []byte{keyAccessKey}, func(key, value []byte) error {
		if string(value) == string(Forgotten) {
			return nil
		}
		k, err := decodeAccessKey(event.KeyID(key[1:]), value)
		if err == nil {
			res.AccessKeys[k.ID] = k
		}
		return err
	})
}
