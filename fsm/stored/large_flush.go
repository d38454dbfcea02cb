package stored

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
	"github.com/runlog/runlog/internal/durable"
)

// A flush writes an overlay, which has the changes since the last flush, to Badger in one transaction. A transaction has room for
// at least 1.8 MB and 19,000 keys, in which large values do not count. Most overlays are smaller. But thousands of runs can change
// more, and one command can delete a thread of any size. If the node could not write such a change, it would stop, and stop again
// after each restart.
//
// So a flush that does not fit is first written to a file, and then to the database in parts. If the node is interrupted,
// it continues at the next start. The overlay stays in memory until all parts are written, so readers that look there first
// never see a partial flush. Readers of only the database wait: see [badgerdb.DB.ViewWhole].

// LargeFlushFile is in the database's directory while a large flush is written.
const LargeFlushFile = "large-flush"

const largeFlushVersion = 1

// LargeFlush collects what a writer writes. It goes to the file only if it is too large for one transaction.
type LargeFlush struct {
	Index uint64 // the last log entry that it includes; the last pair, the [Meta], has it too
	Pairs []Pair
}

// Pair is a change of one key.
type Pair struct {
	Key, Value []byte
	Deleted    bool
}

func (p Pair) writeTo(t target) error {
	if p.Deleted {
		return t.Delete(p.Key)
	}
	return t.Set(p.Key, p.Value)
}

// Set implements target.
func (l *LargeFlush) Set(key, value []byte) error {
	l.Pairs = append(l.Pairs, Pair{Key: key, Value: value})
	return nil
}

// Delete implements target.
func (l *LargeFlush) Delete(key []byte) error {
	l.Pairs = append(l.Pairs, Pair{Key: key, Deleted: true})
	return nil
}

// writeLarge writes an overlay that fits into no transaction. It reports progress with alive, whenever the file or a part is on
// disk.
func (s *Store) writeLarge(l *LargeFlush, alive func()) error {
	// A store in memory does not outlive the process, so it needs no file to continue from.
	if s.Dir() == "" {
		return s.writeParts(l, alive)
	}
	path := filepath.Join(s.Dir(), LargeFlushFile)
	if err := durable.WriteFile(path, l.Encode()); err != nil {
		return fmt.Errorf("note a large flush: %w", err)
	}
	alive()
	if err := s.writeParts(l, alive); err != nil {
		return err
	}
	return os.Remove(path)
}

// writeParts commits the pairs in their order. Its transactions are small, because a reader that begins
// must wait for the one that is being committed.
func (s *Store) writeParts(l *LargeFlush, alive func()) error {
	return s.InParts(func() error {
		for rest := l.Pairs; len(rest) > 0; alive() {
			n := partLength(rest)
			if err := s.commit(rest[:n]); err != nil {
				return err
			}
			rest = rest[n:]
		}
		return nil
	})
}

// partLength returns how many of the pairs belong to the next transaction. A part ends at cutKeys keys or cutBytes bytes.
func partLength(pairs []Pair) (n int) {
	for bytes := 0; n < min(len(pairs), cutKeys) && bytes < cutBytes; n++ {
		bytes += len(pairs[n].Key) + len(pairs[n].Value) + keyOverhead
	}
	return n
}

// finishLargeFlush completes an interrupted large flush from its file, unless the database already has all of it.
func (s *Store) finishLargeFlush(log *slog.Logger) error {
	path := filepath.Join(s.Dir(), LargeFlushFile)
	_ = os.Remove(path + ".tmp") // an incomplete file, and may be large
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("fsm: %w", err)
	}
	l, err := DecodeLargeFlush(b)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	var mt Meta
	err = s.View(func(txn *badger.Txn) error {
		if mt, err = readMeta(txn); err != nil {
			return err
		}
		// Each flush stores a serial number, so that a lost one is noticed. The next commit continues from the last number.
		return s.loadFlushes(txn)
	})
	// The meta is the last pair. If it has the flush's index, all parts were written.
	if err == nil && mt.Index < l.Index {
		log.Info("finishing a large flush that was interrupted", "keys", len(l.Pairs))
		// An earlier version can have written the file, without the changes to the indexes of thread ids and of root threads. So
		// reset the progress of these indexes, and they are built again.
		s.threadIDs, s.roots = indexProgress{}, indexProgress{}
		err = s.writeParts(l, func() {})
	}
	if err != nil {
		return fmt.Errorf("fsm: finish a large flush: %w", err)
	}
	return os.Remove(path)
}

// Encode returns the content of the file:
//
//	version      u8, 1
//	last index   uvarint
//	count        uvarint
//	per change   key (bytes), deleted (flag), value (bytes)
//	checksum     CRC-32C of "large-flush" and all of the above
func (l *LargeFlush) Encode() []byte {
	// size is only an estimate for the buffer: 64 bytes for the header and the checksum, and 12 for a pair's lengths and flag.
	size := 64
	for i := range l.Pairs {
		size += len(l.Pairs[i].Key) + len(l.Pairs[i].Value) + 12
	}
	e := Encoder{encoding.Writer{B: make([]byte, 0, size)}}
	e.Byte(largeFlushVersion)
	e.Uvarint(l.Index)
	e.Uvarint(uint64(len(l.Pairs)))
	for _, p := range l.Pairs {
		e.Text(string(p.Key))
		e.Flag(p.Deleted)
		e.Uvarint(uint64(len(p.Value)))
		e.Raw(p.Value)
	}
	return badgerdb.Seal([]byte(LargeFlushFile), e.B)
}

// DecodeLargeFlush reads what [LargeFlush.Encode] returned.
func DecodeLargeFlush(b []byte) (*LargeFlush, error) {
	b, err := badgerdb.Unseal([]byte(LargeFlushFile), b)
	if err != nil {
		return nil, err
	}
	d := Decoder{encoding.Read(b)}
	if v := d.Byte(); v != largeFlushVersion {
		return nil, unknownVersion("a large flush", v, largeFlushVersion)
	}
	l := &LargeFlush{Index: d.Uvarint()}
	for n := d.Uvarint(); n > 0 && d.Err() == nil; n-- {
		l.Pairs = append(l.Pairs, Pair{Key: d.Bytes(), Deleted: d.Flag(), Value: d.Bytes()})
	}
	return l, d.done("large flush")
}
