package archive

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/fsm/index"
	"github.com/runlog/runlog/internal/tempfile"
)

// draft is a pack that is not uploaded yet. A pack is an object in the bucket with many ended runs. While runs are added, the
// draft also collects their rows for the Parquet tables, and their words for the search index. The pack is in a file, because a
// run can be larger than memory.
type draft struct {
	file    *os.File
	buffer  *bufio.Writer
	spare   int64 // the size that the disk allows
	writer  *fsm.PackWriter
	rows    *packRows
	catalog *index.Builder // the pack's file of the search index
}

// newDraft returns a draft without runs. The caller closes it.
func (s *session) newDraft() (*draft, error) {
	file, err := tempfile.File(s.Dir)
	if err != nil {
		return nil, fmt.Errorf("build a pack: %w", err)
	}
	d := &draft{file: file, buffer: bufio.NewWriterSize(file, 256<<10), spare: math.MaxInt64}
	if s.Disk != nil {
		d.spare = int64(min(s.Disk().Spare(), math.MaxInt64))
	}
	d.writer = s.State.NewPackWriter(&limitedWriter{w: d.buffer, limit: d.spare})
	d.rows = s.collectRows(d.writer)
	d.catalog = newCatalog()
	d.writer.Index(d.catalog)
	return d, nil
}

func (d *draft) close() { d.file.Close() } // nobody needs its content

// add adds a run, unless it has just been deleted.
func (d *draft) add(ctx context.Context, run fsm.ArchiveRun) error {
	if err := d.writer.Add(ctx, run.SID); err != nil && !errors.Is(err, event.ErrRunDeleted) {
		return fmt.Errorf("pack run %s: %w", run.ID, err)
	}
	return nil
}

// content returns the bytes of the pack.
func (d *draft) content() (io.Reader, error) {
	if err := d.buffer.Flush(); err != nil {
		return nil, fmt.Errorf("build a pack: %w", err)
	}
	return io.NewSectionReader(d.file, 0, d.writer.Size()), nil
}

// limitedWriter keeps a pack from filling the disk. With a full disk, the leader would give up its leadership or be suspended.
// Each following leader would then fail in the same way.
type limitedWriter struct {
	w           io.Writer
	size, limit int64
}

// Write writes all of data or nothing.
func (l *limitedWriter) Write(data []byte) (int, error) {
	if l.size += int64(len(data)); l.size > l.limit {
		return 0, fmt.Errorf("the leader's disk has too little free space: it can spare only %d MiB for a pack", l.limit>>20)
	}
	return l.w.Write(data)
}
