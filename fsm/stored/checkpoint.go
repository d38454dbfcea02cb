package stored

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/projection"
)

// A checkpoint is a projection's state at an offset. It belongs to this node and is not replicated. It is compressed and
// divided into parts, because a transcript can be larger than a transaction. Part 0 is written last and contains the
// number of parts. A checkpoint that cannot be read is ignored: the projection is computed from the events again.
//
// Layout: zstd, in parts of 256 KiB, each with the number of parts (u16) in front. The kinds are 1 transcript, 2 tools, 3 state,
// 4 outline, 5 the transcript with the MESSAGES_SNAPSHOT order of level 15, 100 the run. The key of a checkpoint over
// several runs has the sid ([StreamID]) of the last run, and a lineage: the first 8 bytes of SHA-256 over the sids before it.
//
// The node writes a checkpoint after each Config.CheckpointBytes of records. If the projection's state is larger than
// that, it waits for at least as many bytes of records as the state has. So the checkpoints of a run take no more space
// than its records.
const checkpointPartBytes = 256 << 10

// CheckpointPrefix begins the keys of a run's checkpoints of one projection.
func CheckpointPrefix(s StreamID, kind projection.Kind) []byte {
	return append(LogKey(KeyCheckpoint, s), byte(kind))
}

// checkpointKey is a part's key under a prefix that says whose checkpoint it is.
func checkpointKey(prefix []byte, at event.Offset, part int) []byte {
	key := binary.BigEndian.AppendUint64(slices.Clone(prefix), uint64(at))
	return binary.BigEndian.AppendUint16(key, uint16(part))
}

// WriteCheckpoint writes a checkpoint. It does not write a state that is too large to be read again.
func (st *Store) WriteCheckpoint(prefix []byte, at event.Offset, state []byte) error {
	if len(state) > MaxDecompressed {
		return nil
	}
	packed := st.Packer.compress(nil, state)
	parts := max(1, (len(packed)+checkpointPartBytes-1)/checkpointPartBytes)
	for i := parts - 1; i >= 0; i-- {
		part := packed[i*checkpointPartBytes : min(len(packed), (i+1)*checkpointPartBytes)]
		value := append(binary.BigEndian.AppendUint16(nil, uint16(parts)), part...)
		if err := st.Put(checkpointKey(prefix, at, i), value); err != nil {
			return fmt.Errorf("checkpoint: %w", err)
		}
	}
	return nil
}

// ReadCheckpoint returns the newest checkpoint at or before limit, or a nil state if there is none. With an error, at is
// the offset of the checkpoint that cannot be read.
func (st *Store) ReadCheckpoint(prefix []byte, limit event.Offset) (state []byte, at event.Offset, err error) {
	err = st.View(func(txn *badger.Txn) error {
		// Only part 0 shows that a checkpoint is complete. After the prefix, a key has the offset (8 bytes) and the part (2 bytes).
		key := badgerdb.LastKey(txn, prefix, checkpointKey(prefix, limit, 0), func(key []byte) bool {
			return len(key) == len(prefix)+10 && binary.BigEndian.Uint16(key[len(prefix)+8:]) == 0
		})
		if key == nil {
			return nil
		}
		at = event.Offset(binary.BigEndian.Uint64(key[len(prefix):]))
		var packed []byte
		// The first part tells the real number of parts.
		for i, parts := 0, 1; i < parts; i++ {
			value, err := badgerdb.Get(txn, checkpointKey(prefix, at, i))
			if err != nil {
				return err
			}
			if len(value) < 2 {
				return fmt.Errorf("%w: checkpoint part %d", ErrDamaged, i)
			}
			parts = int(binary.BigEndian.Uint16(value))
			packed = append(packed, value[2:]...)
		}
		state, err = st.Packer.decompress(packed)
		return err
	})
	return state, at, err
}

// AnyDeleted reports whether the deletion of one of the runs has reached Badger. Callers check this before they write a
// checkpoint, because nothing would remove the checkpoint of such a run. A run whose head is missing is not deleted: it is too
// new to be flushed.
func (st *Store) AnyDeleted(runs []StreamID) (gone bool, err error) {
	err = st.View(func(txn *badger.Txn) error {
		for _, s := range runs {
			value, found, err := badgerdb.LookUp(txn, LogKey(KeyHead, s))
			if err != nil {
				return fmt.Errorf("thread checkpoint: %w", err)
			}
			gone = gone || found && IsDeleted(value)
		}
		return nil
	})
	return gone, err
}
