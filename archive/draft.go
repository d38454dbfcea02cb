package archive

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/nameless"
)

// draft is a pack that is not uploaded yet, with the rows of its runs. The pack is in a file, because a run can be larger
// than memory.
type draft struct {
	file   *os.File
	buffer *bufio.Writer
	writer *fsm.PackWriter
	rows   *packRows
}

// newDraft returns a draft without runs. The caller closes it.
func (s *session) newDraft() (*draft, error) {
	file, err := nameless.File(s.Dir)
	if err != nil {
		return nil, fmt.Errorf("build a pack: %w", err)
	}
	d := &draft{file: file, buffer: bufio.NewWriterSize(file, 256<<10)}
	d.writer = s.State.NewPackWriter(d.buffer)
	d.rows = s.collectRows(d.writer)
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
