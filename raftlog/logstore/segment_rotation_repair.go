package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/runlog/runlog/internal/durable"
)

// finishRotation prepares the log in dir for raft-wal, which cannot open a log whose last segment is sealed. A segment is one
// file of the log. A sealed segment takes no more entries, and the change to the next one is a rotation.
//
// The write that fills a segment also seals it: an index of the entries follows them in the same write. Only later,
// in the background, raft-wal records in its meta store that the segment is sealed and which one is next. If the
// process ends in between, raft-wal opens the sealed segment for writing, and from then on every write fails. The
// same happens if the sealing write was cut short, or after a crash in [Log.DeleteRange] between sealing and recording.
//
// This function records a sealed segment, as raft-wal would have done. It erases the rest of a write that was cut
// short.
func finishRotation(dir string, meta *metadb.BoltMetaDB, logger *slog.Logger) error {
	state, err := meta.Load(dir)
	if err != nil || len(state.Segments) == 0 {
		return err
	}
	last := &state.Segments[len(state.Segments)-1]
	if !last.SealTime.IsZero() {
		// The meta store knows already that the segment is sealed.
		return nil
	}
	f, err := os.OpenFile(filepath.Join(dir, segment.FileName(*last)), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // raft-wal creates it
	}
	if err != nil {
		return err
	}
	defer f.Close()
	s, err := scanSegment(f)
	switch {
	case err != nil:
		return fmt.Errorf("read segment %s: %w", f.Name(), err)
	case !s.sealing:
		// The normal case: the segment is still open for entries.
		return nil
	case s.index == 0:
		// The sealing write was cut short. Without its remains, the segment is open again.
		logger.Info("erasing the unfinished end of a log segment", "segment", last.ID, "from", s.end)
		return eraseFrom(f, s.end)
	}
	// The sealing write is complete, and only the meta store does not know it. The previous process may have ended before it
	// synced its writes, and nobody will write to this file again.
	if err := errors.Join(f.Sync(), durable.SyncDir(dir)); err != nil {
		return err
	}
	now := time.Now()
	last.SealTime, last.IndexStart, last.MaxIndex = now, uint64(s.index), last.BaseIndex+s.entries-1
	next := types.SegmentInfo{
		ID: state.NextSegmentID, BaseIndex: last.MaxIndex + 1, MinIndex: last.MaxIndex + 1,
		SizeLimit: last.SizeLimit, Codec: last.Codec, CreateTime: now,
	}
	logger.Info("recording that a log segment is full", "segment", last.ID, "first", last.BaseIndex, "last", last.MaxIndex)
	state.NextSegmentID++
	state.Segments = append(state.Segments, next)
	return meta.CommitState(state)
}

// The sizes in a segment of raft-wal: a file header, then frames. Each frame has a header and is padded to whole
// headers. The README of raft-wal describes the format.
const (
	segmentHeaderBytes = 32
	frameHeaderBytes   = 8
)

// segmentScan describes the content of an open segment.
type segmentScan struct {
	end     int64  // of the last complete write. Anything after it was cut short
	entries uint64 // up to end
	index   int64  // where in the file a sealed segment's index of entries begins. 0: not sealed
	sealing bool   // a write started to seal the segment
}

// scanSegment reads a segment in the same way as raft-wal's recovery. Each write ends with a commit frame, which has
// a checksum of the write. Only the last write can be cut short, because raft-wal waits for each write.
func scanSegment(r io.ReaderAt) (segmentScan, error) {
	// current includes all frames that were read. last is the scan at the last commit frame, and before at the one before that.
	var current, last, before segmentScan
	var header [frameHeaderBytes]byte
	var sum uint32 // of the last write, from its commit frame
	at := int64(segmentHeaderBytes)
frames:
	for {
		if _, err := r.ReadAt(header[:], at); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return current, err
		}
		// The value is the length of an entry frame or an index frame, or the checksum in a commit frame.
		value := binary.LittleEndian.Uint32(header[4:])
		at += frameHeaderBytes
		switch header[0] {
		case segment.FrameEntry:
			current.entries++
			at += padded(value)
		case segment.FrameIndex:
			current.index, current.sealing = at, true
			at += padded(value)
		case segment.FrameCommit:
			current.end, sum = at, value
			before, last = last, current
		default: // zeros, or part of a frame
			break frames
		}
	}
	// A new write can begin only after a complete one. So the checksum matters only if no frame follows the last commit frame.
	// If it does not match, that write was cut short, and the segment ends at the write before.
	if last.end > 0 && current == last {
		// The checksum covers all bytes from the end of the write before, or from the start of the file, up to the commit frame.
		write := make([]byte, last.end-frameHeaderBytes-before.end)
		if _, err := r.ReadAt(write, before.end); err != nil {
			return current, err
		}
		if crc32.Checksum(write, castagnoli) != sum {
			last = before
		}
	}
	// An index frame counts for sealing even if its write is incomplete.
	last.sealing = current.sealing
	return last, nil
}

// padded returns how many bytes the content of a frame takes.
func padded(n uint32) int64 {
	return (int64(n) + frameHeaderBytes - 1) / frameHeaderBytes * frameHeaderBytes
}

// eraseFrom overwrites the rest of a file with zeros, durably.
func eraseFrom(f *os.File, at int64) error {
	st, err := f.Stat()
	if err != nil {
		return err
	}
	for at < st.Size() {
		n, err := f.WriteAt(zeros[:min(zeroAhead, st.Size()-at)], at)
		if err != nil {
			return err
		}
		at += int64(n)
	}
	return f.Sync()
}
