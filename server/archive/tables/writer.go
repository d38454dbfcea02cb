package tables

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/zstd"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// The archive stores many ended runs in one object, a pack. For queries with SQL, each pack also gets one Parquet file in
// each of three tables: runs, messages and tool_calls. This file builds these Parquet files.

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
	// its thread. If they are nil, the run has only its row in the table of runs.
	Transcript, Tools projection.Fold
	// OutcomeFacts is the result of [projection.WholeRun.OutcomeFacts].
	OutcomeFacts []byte
}

// Writer builds the files of one pack in memory. It keeps only compressed rows. Only one goroutine can use it.
type Writer struct {
	runs     *table[runRow]
	messages *table[messageRow]
	calls    *table[callRow]
	json     []byte // of the last projection

	outcomeFacts []string // the elements of the array under outcomeFactsKey
}

// outcomeFactsKey is a key in the metadata of a file of tool_calls. Its value is a JSON array with [Run.OutcomeFacts] of each run that
// has some. They cannot be a column: DuckDB fails to read all columns if its first file has one that another file lacks. A further
// table would cost a request for each pack.
const outcomeFactsKey = "runlog.outcome_facts"

// NewWriter returns a writer without rows.
func NewWriter() *Writer {
	// Each writer has its own codec, because of tests. The library's default codec shares its encoders in the whole process, and
	// their channels must not pass from the synctest bubble of one test to that of another.
	codec := pageCodec{&zstd.Codec{Level: zstd.SpeedFastest}}
	return &Writer{
		runs:     newTable[runRow]("runs", codec),
		messages: newTable[messageRow]("messages", codec),
		calls:    newTable[callRow]("tool_calls", codec),
	}
}

// Add adds the rows of a run. It keeps no reference to r. After an error, the writer cannot be used.
func (w *Writer) Add(r Run) error {
	run, err := rowOf(&r)
	if err == nil {
		err = w.runs.add([]runRow{run}, len(r.Outcome)+len(r.Usage)+len(r.Result)+len(r.Metadata))
	}
	if err == nil && r.Transcript != nil {
		w.json = r.Transcript.AppendJSON(w.json[:0])
		// A message's row has its text twice: in the column text, and in the column json.
		err = w.messages.add(messageRows(&r.Run, w.json), 2*len(w.json))
	}
	if err == nil && r.Tools != nil {
		w.json = r.Tools.AppendJSON(w.json[:0])
		err = w.calls.add(callRows(&r.Run, w.json), len(w.json))
	}
	if err != nil {
		return fmt.Errorf("add run %s to the tables: %w", r.RunID, err)
	}
	if r.OutcomeFacts != nil {
		id, _ := json.Marshal(r.RunID) // it is a string
		w.outcomeFacts = append(w.outcomeFacts, `{"run_id":`+string(id)+","+wholeCharacters(r.OutcomeFacts[1:]))
	}
	return nil
}

// Close returns the files, in the order of [Keys]. A table without rows also gets a file, because a query fails if
// it finds no file.
func (w *Writer) Close() (files [Count][]byte, err error) {
	if len(w.outcomeFacts) > 0 {
		w.calls.rows.SetKeyValueMetadata(outcomeFactsKey, "["+strings.Join(w.outcomeFacts, ",")+"]")
	}
	for i, finish := range [Count]func() ([]byte, error){w.runs.finish, w.messages.finish, w.calls.finish} {
		if files[i], err = finish(); err != nil {
			return [Count][]byte{}, fmt.Errorf("finish the tables: %w", err)
		}
	}
	return files, nil
}

// pageCodec compresses pages.
type pageCodec struct{ *zstd.Codec }

// Encode first makes room for a page that cannot be compressed. Growing in steps would need five times the memory.
func (c pageCodec) Encode(dst, page []byte) ([]byte, error) {
	// Such a page grows a little, by the headers of zstd's frame and blocks.
	if room := len(page) + len(page)/1000 + 64; cap(dst) < room {
		dst = make([]byte, 0, room)
	}
	return c.Codec.Encode(dst, page)
}

// groupBytes is the size of the text at which a row group ends. Engines read a row group as one unit.
const groupBytes = 64 << 20

// table is one Parquet file.
type table[Row any] struct {
	file  bytes.Buffer
	rows  rowWriter[Row]
	bytes int // of the text in the open row group
}

// rowWriter is a [parquet.GenericWriter]. With that type in a field, each package that uses a [Writer] would compile the
// library's generic code again.
type rowWriter[Row any] interface {
	Write([]Row) (int, error)
	SetKeyValueMetadata(key, value string)
	Size() int64
	Flush() error
	Close() error
}

// newTable starts a file.
//
// Parquet stores the bounds (minimum and maximum) of each column. [shortBoundsSchema] and [withoutLongBounds] keep long texts
// out of them. The option parquet.SkipPageBounds cannot do that job. With it, the library writes an empty minimum and maximum
// into the page index, and an engine that uses this index skips rows that match.
func newTable[Row any](name string, codec pageCodec) *table[Row] {
	t := new(table[Row])
	t.rows = parquet.NewGenericWriter[Row](&t.file,
		parquet.NewSchema(name, shortBoundsSchema{parquet.SchemaOf(new(Row))}),
		parquet.Compression(codec),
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
	return t.endGroup()
}

// footerRoom is enough for the index and the footer of a usual file.
const footerRoom = 64 << 10

// endGroup moves the open row group to the file.
func (t *table[Row]) endGroup() error {
	t.bytes = 0
	t.file.Grow(max(0, int(t.rows.Size())-t.file.Len()) + footerRoom) // growing in steps would need four times the memory
	return t.rows.Flush()
}

// finish returns the file.
func (t *table[Row]) finish() ([]byte, error) {
	if err := errors.Join(t.endGroup(), t.rows.Close()); err != nil {
		return nil, err
	}
	return withoutLongBounds(t.file.Bytes())
}
