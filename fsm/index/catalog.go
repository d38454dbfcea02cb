package index

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sort"

	"golang.org/x/text/unicode/norm"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// A catalog is one file of the search index. It has a row for each of its runs, and for each entry the rows that contain it. An
// entry is usually a word: see tokenizer.go. This file has the format, and reads the header, the rows and their details.
//
// A catalog has a header and four sections. Numbers are big endian.
//
//	header   magic, the checksum of [Version], and for each section its size and its checksum: uint32 each
//	rows     for each run, sorted by stream id: see [Row.append]
//	details  for each run: thread, counts and summary, each after its length. The row has their checksum
//	words    a line feed, then the sorted entries, each followed by a line feed
//	lists    uint32: the number of marks. For every markEvery-th entry a mark: its position in words, and that of its list
//	         after the marks, uint32 each. Then for each entry its list of rows, after its length
//
// The marks are a sparse index: a reader can begin at the mark before an entry, and need not pass over all earlier lists.
const (
	magic       = "RLIX"
	headerBytes = len(magic) + 4 + 8*sections
	rowBytes    = 50
	markEvery   = 16
	markBytes   = 8
)

const (
	rowSection = iota
	detailSection
	wordSection
	listSection
	sections
)

// Version names the format, and the rules by which runs become rows and words. Raise its number if one of these changes: the
// normalisation of text, which texts a run has, a run's counts for statistics (its tally), or its rows in the archive's tables
// for SQL. Nodes then build their catalogs again, and the leader also writes the tables again.
const Version = "9-" + norm.Version

// MaxRows is the largest number of rows in a catalog.
const MaxRows = 2048

// ErrDamaged is the error for a catalog that is damaged, or has another [Version].
var ErrDamaged = errors.New("the index is damaged")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// Listing says whether a catalog has the words of a run.
type Listing uint8

// The listings.
const (
	// Listed is a run whose words are in the catalog.
	Listed Listing = iota
	// Unlisted is a run with too much text. It is a candidate for every query.
	Unlisted
	// InPack is an archived run whose words are only in the catalog of its pack, which is the object in the bucket that has it.
	InPack
)

// Row has the facts about an ended run that a search or a statistic needs first. They never change.
type Row struct {
	SID       event.SID
	Chain     uint64 // the hash of its records
	IDHash    uint64 // the hash of its run id
	StartedAt event.Time
	Status    uint8 // the stored number of its event.Status
	Withdraws bool  // it has withdrawn a message or a tool call from the transcript
	Listing   Listing
}

// Detail is the rest of a row. This package does not look into it.
type Detail struct{ Thread, Counts, Summary []byte }

// append appends the stored form. detail is the encoded detail, and end says where it ends in its section. The 50 bytes are:
//
//	 0  SID        16  Chain    24  IDHash    32  StartedAt    40  Status
//	41  Listing<<1 | Withdraws   42  end       46  the checksum of detail
func (r *Row) append(b, detail []byte, end int) []byte {
	w := encoding.Writer{B: b}
	w.Raw(r.SID[:])
	w.Uint64(r.Chain)
	w.Uint64(r.IDHash)
	w.Uint64(uint64(r.StartedAt))
	w.Byte(r.Status)
	flags := byte(r.Listing) << 1
	if r.Withdraws {
		flags |= 1
	}
	w.Byte(flags)
	w.Uint64(uint64(end)<<32 | uint64(checksum(detail))) // two uint32 fields
	return w.B
}

// Catalog reads a stored catalog. It keeps the rows in memory, and reads the rest when it is needed. It checks all that it
// reads. Only one goroutine can use it.
type Catalog struct {
	file       io.ReaderAt
	damaged    func()
	sections   [sections]section
	rows       []byte
	details    []byte // nil before [Catalog.ReadDetails]
	detailsErr error
	window     []byte // the part of the details that was read last
	windowAt   int64
}

type section struct {
	offset, size int64
	checksum     uint32
}

// Parse returns the catalog in data. It compares all checksums at once.
func Parse(data []byte) (*Catalog, error) {
	s, err := open(bytes.NewReader(data), int64(len(data)), func() {})
	if err != nil {
		return nil, err
	}
	for _, part := range s.sections {
		if checksum(data[part.offset:][:part.size]) != part.checksum {
			return nil, s.damage("a checksum is wrong")
		}
	}
	return s, nil
}

// open reads the header and the rows. The catalog calls damaged whenever it finds damage.
func open(file io.ReaderAt, size int64, damaged func()) (*Catalog, error) {
	s := &Catalog{file: file, damaged: damaged}
	if err := s.readHeader(size); err != nil {
		return nil, err
	}
	var err error
	if s.rows, err = s.read(rowSection, nil); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Catalog) readHeader(size int64) error {
	header := make([]byte, headerBytes)
	if err := s.readAt(header, 0); err != nil {
		return err
	}
	fields, ok := bytes.CutPrefix(header, []byte(magic))
	if !ok || binary.BigEndian.Uint32(fields) != checksum([]byte(Version)) {
		return s.damage("it has another format")
	}
	end := int64(headerBytes)
	for i := range s.sections {
		field := fields[4+8*i:]
		s.sections[i] = section{end, int64(binary.BigEndian.Uint32(field)), binary.BigEndian.Uint32(field[4:])}
		end += s.sections[i].size
	}
	if rows := s.sections[rowSection].size; end != size || rows%rowBytes != 0 || rows > MaxRows*rowBytes {
		return s.damage("its size is wrong")
	}
	return nil
}

func (s *Catalog) damage(reason string) error {
	s.damaged()
	return fmt.Errorf("%w: %s", ErrDamaged, reason)
}

func (s *Catalog) readAt(b []byte, offset int64) error {
	switch n, err := s.file.ReadAt(b, offset); {
	case n == len(b):
		return nil
	case errors.Is(err, io.EOF):
		return s.damage("it is too short or missing")
	default:
		return err
	}
}

// read returns a section. It can overwrite buf.
func (s *Catalog) read(which int, buf []byte) ([]byte, error) {
	part := s.sections[which]
	buf = slices.Grow(buf[:0], int(part.size))[:part.size]
	if err := s.readAt(buf, part.offset); err != nil {
		return nil, err
	}
	if checksum(buf) != part.checksum {
		return nil, s.damage("a checksum is wrong")
	}
	return buf, nil
}

// Len returns the number of rows.
func (s *Catalog) Len() int { return len(s.rows) / rowBytes }

// RowsSize returns the bytes of the rows, which the catalog keeps in memory.
func (s *Catalog) RowsSize() int { return len(s.rows) }

// Size returns the size of the stored catalog in bytes.
func (s *Catalog) Size() int64 { return s.sections[listSection].offset + s.sections[listSection].size }

// Row returns a row.
func (s *Catalog) Row(i int) Row {
	// [Row.append] has the layout.
	b := s.rows[i*rowBytes:][:rowBytes]
	return Row{
		SID: event.SID(b), Chain: binary.BigEndian.Uint64(b[16:]), IDHash: binary.BigEndian.Uint64(b[24:]),
		StartedAt: event.Time(binary.BigEndian.Uint64(b[32:])), Status: b[40], Withdraws: b[41]&1 != 0, Listing: Listing(b[41] >> 1),
	}
}

// Find returns the number of a run's row.
func (s *Catalog) Find(sid event.SID) (row int, ok bool) {
	return sort.Find(s.Len(), func(i int) int { return bytes.Compare(sid[:], s.rows[i*rowBytes:][:len(sid)]) })
}

// DetailsSize returns the bytes that [Catalog.ReadDetails] reads.
func (s *Catalog) DetailsSize() int64 { return s.sections[detailSection].size }

// ReadDetails reads the details of all rows with one access, for a caller that needs most of them.
func (s *Catalog) ReadDetails() error {
	if s.details == nil && s.detailsErr == nil {
		s.details, s.detailsErr = s.read(detailSection, nil)
	}
	return s.detailsErr
}

// Detail returns the detail of a row.
func (s *Catalog) Detail(row int) (Detail, error) {
	encoded, err := s.encodedDetail(row)
	if err != nil {
		return Detail{}, err
	}
	r := encoding.Read(encoded)
	d := Detail{Thread: r.Bytes(), Counts: r.Bytes(), Summary: r.Bytes()}
	if r.Err() != nil {
		return Detail{}, s.damage("a row cannot be read")
	}
	return d, nil
}

// readBackBytes is how much is read before a single detail. Scans go backwards, and the runs of one work are often neighbours.
const readBackBytes = 1 << 10

// encodedDetail returns the stored detail of a row. It begins where the detail of the row before ends.
func (s *Catalog) encodedDetail(row int) ([]byte, error) {
	// A row ends with two uint32 fields, and at counts back from the row's end. At 8 is the end of the detail in its section,
	// and at 4 the detail's checksum.
	field := func(row, at int) uint32 { return binary.BigEndian.Uint32(s.rows[(row+1)*rowBytes-at:]) }
	from, to := int64(0), int64(field(row, 8))
	if row > 0 {
		from = int64(field(row-1, 8))
	}
	if from > to || to > s.sections[detailSection].size {
		return nil, s.damage("a row is outside of its section")
	}
	if s.details != nil {
		return s.details[from:to], nil
	}
	if from < s.windowAt || to > s.windowAt+int64(len(s.window)) {
		at := max(0, from-readBackBytes)
		window := make([]byte, to-at)
		if err := s.readAt(window, s.sections[detailSection].offset+at); err != nil {
			return nil, err
		}
		s.window, s.windowAt = window, at
	}
	encoded := s.window[from-s.windowAt : to-s.windowAt]
	if checksum(encoded) != field(row, 4) {
		return nil, s.damage("the checksum of a row is wrong")
	}
	return encoded, nil
}
