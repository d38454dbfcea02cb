package tables

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/zstd"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// Folder is the beginning of the keys of all files.
const Folder = "tables/"

// Count is the number of tables.
const Count = 3

// Keys returns the keys of a pack's files, in the order of [Writer.Close]. The runs of the pack ended on the day
// (in UTC) of the given time. The name of the pack has no folder.
func Keys(ended event.Time, pack string) [Count]string {
	file := "/day=" + time.UnixMilli(int64(ended)).UTC().Format(time.DateOnly) + "/" + pack + ".parquet"
	return [Count]string{Folder + "runs" + file, Folder + "messages" + file, Folder + "tool_calls" + file}
}

// Run is an ended run with its projections.
type Run struct {
	// Run includes the values of the terminal event: error, outcome, usage and result.
	event.Run
	Ordinal event.Ordinal
	// Transcript and Tools are the folds of these kinds over all events of this run, without the earlier runs of
	// its thread.
	Transcript, Tools projection.Fold
}

// Writer builds the files of one pack in memory. It keeps only compressed rows. Only one goroutine can use it.
type Writer struct {
	runs     *table[runRow]
	messages *table[messageRow]
	calls    *table[callRow]
}

// NewWriter returns a writer without rows.
func NewWriter() *Writer {
	return &Writer{
		runs:     newTable[runRow]("runs"),
		messages: newTable[messageRow]("messages"),
		calls:    newTable[callRow]("tool_calls"),
	}
}

// Add adds the rows of a run. It keeps no reference to r. After an error, the writer cannot be used.
func (w *Writer) Add(r Run) error {
	run, err := rowOf(&r)
	if err == nil {
		messages, calls := r.Transcript.AppendJSON(nil), r.Tools.AppendJSON(nil)
		err = errors.Join(
			w.runs.add([]runRow{run}, len(r.Outcome)+len(r.Usage)+len(r.Result)+len(r.Metadata)),
			w.messages.add(messageRows(&r.Run, messages), 2*len(messages)),
			w.calls.add(callRows(&r.Run, calls), len(calls)),
		)
	}
	if err != nil {
		return fmt.Errorf("add run %s to the tables: %w", r.RunID, err)
	}
	return nil
}

// Close returns the files, in the order of [Keys]. A table without rows also gets a file, because a query fails if
// it finds no file.
func (w *Writer) Close() (files [Count][]byte, err error) {
	for i, finish := range [Count]func() ([]byte, error){w.runs.finish, w.messages.finish, w.calls.finish} {
		if files[i], err = finish(); err != nil {
			return [Count][]byte{}, fmt.Errorf("finish the tables: %w", err)
		}
	}
	return files, nil
}

// groupBytes is the size of the text at which a row group ends. Engines read a row group as one unit.
const groupBytes = 64 << 20

// table is one Parquet file.
type table[Row any] struct {
	file  bytes.Buffer
	rows  *parquet.GenericWriter[Row]
	bytes int // of the text in the open row group
}

// newTable starts a file.
//
// parquet.SkipPageBounds cannot replace [withoutLongBounds]. With it, the library writes an empty minimum and maximum
// into the page index, and an engine that uses this index skips rows that match.
func newTable[Row any](name string) *table[Row] {
	t := new(table[Row])
	t.rows = parquet.NewGenericWriter[Row](&t.file,
		parquet.NewSchema(name, parquet.SchemaOf(new(Row))),
		// The library's own codec shares encoders, whose channels must not pass from one test's bubble to another.
		parquet.Compression(&zstd.Codec{Level: zstd.DefaultLevel}),
		// Some engines cannot read the library's defaults: version 2 of pages, and delta encoding of strings.
		parquet.DataPageVersion(1),
		parquet.DefaultEncoding(&parquet.Plain),
		// The statistics of a page would repeat two whole texts without compression.
		parquet.DataPageStatistics(false),
	)
	return t
}

// add writes rows that have about size bytes of text.
func (t *table[Row]) add(rows []Row, size int) error {
	if _, err := t.rows.Write(rows); err != nil {
		return err
	}
	if t.bytes += size; t.bytes < groupBytes {
		return nil
	}
	t.bytes = 0
	return t.rows.Flush()
}

// finish returns the file.
func (t *table[Row]) finish() ([]byte, error) {
	if err := t.rows.Close(); err != nil {
		return nil, err
	}
	return withoutLongBounds(t.file.Bytes())
}
