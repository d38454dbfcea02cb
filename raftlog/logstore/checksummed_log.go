package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog/damage"
)

// Log wraps a log store, which is raft-wal or bbolt, and notices damage in its files. Then it returns an error that wraps
// [damage.ErrLog].
//
// Neither raft-wal nor bbolt checks what it reads. So each entry is stored with a seal: a checksum over index, term,
// type and data, in Raft's Extensions. Nothing else here uses that field. The seal is removed when the entry is read.
//
// Both stores also take a damaged end for an unfinished write and drop it, even if this node has acknowledged the
// entries. So the last index is written to a file, the mark, after each write.
type Log struct {
	closableLog
	mark *logMark
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A seal is sealMagic, then CRC-32C, big endian.
const sealMagic = "rl1:"

func sealOf(l *raft.Log) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 32), l.Index)
	b = binary.BigEndian.AppendUint64(b, l.Term)
	b = append(b, byte(l.Type))
	// A command entry begins with a version byte and its own 4-byte checksum of the rest (command.SealEntry). So the seal needs to
	// cover only these 5 bytes.
	data := l.Data
	if l.Type == raft.LogCommand {
		data = data[:min(len(data), 5)]
	}
	crc := crc32.Update(crc32.Checksum(b, castagnoli), castagnoli, data)
	return binary.BigEndian.AppendUint32([]byte(sealMagic), crc)
}

// StoreLogs implements raft.LogStore.
func (c *Log) StoreLogs(logs []*raft.Log) error {
	sealed, copies := make([]*raft.Log, len(logs)), make([]raft.Log, len(logs))
	for i, l := range logs {
		copies[i] = *l
		copies[i].Extensions = sealOf(l)
		sealed[i] = &copies[i]
	}
	if err := c.closableLog.StoreLogs(sealed); err != nil {
		return err
	}
	if len(logs) == 0 {
		return nil
	}
	return c.mark.set(logs[len(logs)-1].Index)
}

// StoreLog implements raft.LogStore.
func (c *Log) StoreLog(l *raft.Log) error { return c.StoreLogs([]*raft.Log{l}) }

// GetLog implements raft.LogStore.
func (c *Log) GetLog(index uint64, l *raft.Log) (err error) {
	defer func() {
		if p := recover(); p != nil { // the stores read lengths from the file, so damage can make them panic
			err = fmt.Errorf("%w: entry %d: %v", damage.ErrLog, index, p)
		}
	}()
	err = c.closableLog.GetLog(index, l)
	if errors.Is(err, raft.ErrLogNotFound) && c.IsMonotonic() && c.inRange(index) {
		// A monotonic store has no gaps, so an entry between its first and last index must exist. A new leader may have replaced
		// the entry just now, so it is read once more. Otherwise it is missing.
		if err = c.closableLog.GetLog(index, l); errors.Is(err, raft.ErrLogNotFound) && c.inRange(index) {
			return fmt.Errorf("%w: entry %d is missing", damage.ErrLog, index)
		}
	}
	switch {
	case errors.Is(err, raft.ErrLogNotFound):
		return raft.ErrLogNotFound // Raft compares with ==
	case err != nil:
		return logError(fmt.Errorf("entry %d: %w", index, err))
	case l.Index != index:
		return fmt.Errorf("%w: found entry %d instead of entry %d", damage.ErrLog, l.Index, index)
	case string(l.Extensions) != string(sealOf(l)):
		return fmt.Errorf("%w: the checksum of entry %d does not match", damage.ErrLog, index)
	}
	l.Extensions = nil
	if err := CheckCommand(l); err != nil {
		return fmt.Errorf("%w: entry %d: %w", damage.ErrLog, index, err)
	}
	return nil
}

func (c *Log) inRange(index uint64) bool {
	first, err := c.FirstIndex()
	last, err2 := c.LastIndex()
	return err == nil && err2 == nil && first > 0 && first <= index && index <= last
}

// DeleteRange implements raft.LogStore. If it removes the end of the log, it first lowers the mark durably. It never
// raises it.
func (c *Log) DeleteRange(lo, hi uint64) error {
	last, err := c.LastIndex()
	if err != nil {
		return err
	}
	if hi >= last {
		// The log will end at lo-1, or at 0 if lo is 0.
		if err := c.mark.lower(lo - min(lo, 1)); err != nil {
			return err
		}
	}
	return c.closableLog.DeleteRange(lo, hi)
}

// IsMonotonic implements raft.MonotonicLogStore.
func (c *Log) IsMonotonic() bool {
	m, ok := c.closableLog.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// Close implements io.Closer.
func (c *Log) Close() error { return errors.Join(c.closableLog.Close(), c.mark.close()) }

// Check reads the whole log, and returns an error if an entry is damaged, if the end is lost, or if the terms go down.
// snapshotIndex is the index of the newest snapshot, or 0. The log need not have the entries up to that index.
func (c *Log) Check(snapshotIndex uint64) error {
	first, err := c.FirstIndex()
	if err != nil {
		return logError(err)
	}
	last, err := c.LastIndex()
	if err != nil {
		return logError(err)
	}
	if end := max(last, snapshotIndex); end < c.mark.index {
		return fmt.Errorf("%w: it ends at entry %d, and entry %d was written", damage.ErrLog, end, c.mark.index)
	}
	term := uint64(0)
	for i := first; i > 0 && i <= last; i++ {
		var l raft.Log
		err := c.GetLog(i, &l)
		if errors.Is(err, raft.ErrLogNotFound) && i <= snapshotIndex {
			continue // earlier versions left entries in bbolt that a received snapshot replaced, with a gap after them
		}
		if err != nil {
			return logError(err)
		}
		if l.Term < term {
			return fmt.Errorf("%w: entry %d is of term %d, after term %d", damage.ErrLog, i, l.Term, term)
		}
		// Terms are compared only after the snapshot. Before it, bbolt may have entries of this node that the cluster did not commit.
		if i > snapshotIndex {
			term = l.Term
		}
	}
	return nil
}

// logError wraps an error of the log store in [damage.ErrLog], unless the store is closed or the machine lacks a resource.
func logError(err error) error {
	switch {
	case err == nil, errors.Is(err, damage.ErrLog), errors.Is(err, types.ErrClosed), errors.Is(err, os.ErrClosed), errors.Is(err, bolterrors.ErrDatabaseNotOpen), errors.Is(err, bolterrors.ErrTimeout):
		return err
	case damage.OfMachine(err):
		return err
	}
	return fmt.Errorf("%w: %w", damage.ErrLog, err)
}

// CheckCommand fails if l is a command that does not match its checksum.
func CheckCommand(l *raft.Log) error {
	if l.Type != raft.LogCommand {
		return nil
	}
	return command.CheckEntry(l.Data)
}
