package stored

import (
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

const (
	accessKeyVersion = 1

	accessKeyVersionFixing = 2 // of a key whose grants fix runs: only clusters of event.LevelEndings have it
	accessKeyVersionJobs   = 3 // of a key whose grants fix a priority: only clusters of event.LevelJobs have it
)

// AccessKeyKey is the key of an access key. A revoked one is overwritten with [Forgotten].
func AccessKeyKey(id event.KeyID) []byte { return append([]byte{keyAccessKey}, id...) }

// EncodeAccessKey returns the stored form. The id is in the key.
func EncodeAccessKey(k *event.Key) []byte {
	var e Encoder
	switch event.LevelOfGrants(k.Grants) {
	case event.LevelJobs:
		e.Byte(accessKeyVersionJobs)
	case event.LevelEndings:
		e.Byte(accessKeyVersionFixing)
	default:
		e.Byte(accessKeyVersion)
	}
	e.Text(k.Name)
	e.Bytes(event.AppendGrants(nil, k.Grants))
	e.Text(string(k.Creator))
	e.Varint(int64(k.CreatedAt))
	e.optIv((*int64)(k.ExpiresAt))
	e.Uvarint(uint64(len(k.Halves)))
	for _, h := range k.Halves {
		e.Raw(h.Public[:])
		e.Varint(int64(h.Until))
	}
	return e.B
}

func decodeAccessKey(id event.KeyID, b []byte) (*event.Key, error) {
	d := Decoder{encoding.Read(b)}
	if v := d.Byte(); v < accessKeyVersion || v > accessKeyVersionJobs {
		return nil, unknownVersion("an access key", v, accessKeyVersionJobs)
	}
	k := &event.Key{ID: id, Name: d.Text()}
	var err error
	if k.Grants, err = event.DecodeGrants(d.Bytes()); err != nil {
		return nil, fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	k.Creator, k.CreatedAt, k.ExpiresAt = event.KeyID(d.Text()), event.Time(d.Varint()), (*event.Time)(d.optIv())
	k.Halves = make([]event.KeyHalf, d.Count(33))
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
