package index

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/projection/words"
)

// This file builds a catalog, which is one file of the search index. catalog.go has the format. A catalog has a row for each
// run. It also has sorted entries, each with the list of the rows that contain it. An entry is a word, a pair of Chinese or
// Japanese characters, or a joint, which is a hash of the bytes around a space (see tokenizer.go).
//
// A run is added from its texts ([Builder.Add]), or copied from another catalog ([Builder.Copy]). Until [Builder.Finish] sorts
// the runs into rows, the lists name a run by its position in Builder.runs.

// Limits for the memory of a builder, in bytes. A run that would exceed one is [Unlisted].
const (
	maxText     = 8 << 20  // of one text
	maxRunWords = 2 << 20  // that one run adds to the catalog
	maxSize     = 24 << 20 // of the catalog
)

const (
	// maxHeldBytes limits the size of the catalogs from which words are still to be copied.
	maxHeldBytes = 32 << 20
	// pauseEvery is the number of entries between two pauses.
	pauseEvery = 2048
)

// Builder makes a catalog from at most [MaxRows] different runs, in any order. After an error it cannot be used any more.
// Only one goroutine can use it.
type Builder struct {
	pause  func() error
	steps  int
	runs   []addedRun
	size   int64
	table  entryTable // for each entry, its positions in runs
	joints []entryID  // the entry of each joint, to save the lookup
	text   []byte

	copies    map[*Catalog]map[int]uint16 // rows whose words are still to be copied, and their positions in runs
	heldBytes int64
}

type addedRun struct {
	Row
	detail []byte // the encoded [Detail]: the run's thread, counts and summary
}

// NewBuilder returns a builder without runs. The builder calls pause between the parts of its work, so that the caller can
// throttle it. If pause returns an error, the work ends with that error.
func NewBuilder(pause func() error) *Builder {
	return &Builder{pause: pause, copies: make(map[*Catalog]map[int]uint16)}
}

// Len returns the number of rows.
func (b *Builder) Len() int { return len(b.runs) }

// Size estimates the size of the catalog in bytes.
func (b *Builder) Size() int64 { return b.size }

func (b *Builder) addRow(row Row, detail []byte) uint16 {
	b.runs = append(b.runs, addedRun{row, detail})
	b.size += rowBytes + int64(len(detail))
	return uint16(len(b.runs) - 1)
}

// Add adds a run with the texts of its messages. It sets the row's listing: the run is [Listed] only if all its texts fit into
// the limits. Otherwise, or if texts is nil, it is [Unlisted], and every search must read it.
func (b *Builder) Add(row Row, d Detail, texts iter.Seq[[]byte]) (err error) {
	row.Listing = Unlisted
	run := b.addRow(row, encoding.AppendBytes(encoding.AppendBytes(encoding.AppendBytes(nil, d.Thread), d.Counts), d.Summary))
	if texts == nil {
		return nil
	}
	limit := min(b.size+maxRunWords, maxSize)
	for text := range texts {
		if len(text) > maxText {
			return nil
		}
		if b.text, err = words.AppendCanonical(b.text[:0], text, b.pause); err != nil {
			return err
		}
		if err := b.addText(run, limit); err != nil || b.size > limit {
			return err
		}
	}
	b.runs[run].Listing = Listed
	return nil
}

// addText adds the entries of b.text, the normalised form of the text that Add is at, until the size is above limit.
func (b *Builder) addText(run uint16, limit int64) error {
	for from, to := range entries(b.text) {
		b.addToList(b.entryOf(b.text[from:to]), run)
		if err := b.step(); err != nil || b.size > limit {
			return err
		}
	}
	if b.joints == nil {
		b.joints = make([]entryID, 1<<jointBits)
	}
	for j := range joints(b.text) {
		if b.joints[j] == 0 {
			b.joints[j] = b.entryOf(j.entry())
		}
		b.addToList(b.joints[j], run)
	}
	return nil
}

// entryOf returns the id of an entry, and creates the entry if it is new.
func (b *Builder) entryOf(text []byte) entryID {
	id, isNew := b.table.find(text)
	if isNew {
		// The 3 estimates what an entry needs besides its text, such as its line feed and the length of its list.
		b.size += int64(len(text)) + 3
	}
	return id
}

// addToList adds a run to the list of an entry, unless it is already the last one there.
func (b *Builder) addToList(id entryID, run uint16) {
	if b.table.post(id, run) {
		b.size++
	}
}

// step counts one entry in b.steps, and calls pause after every pauseEvery entries.
func (b *Builder) step() error {
	if b.steps++; b.steps%pauseEvery != 0 {
		return nil
	}
	return b.pause()
}

// Copy adds the run in row i of another catalog. Without withWords, a [Listed] run becomes [InPack]: its words are then only in
// the catalog of its pack in the archive.
//
// To find the words of one run, all lists of its catalog must be read. So Copy only records the run in b.copies, and
// copyWords later copies the words of all recorded runs together.
func (b *Builder) Copy(from *Catalog, i int, withWords bool) error {
	if err := from.ReadDetails(); err != nil {
		return err
	}
	detail, err := from.encodedDetail(i)
	if err != nil {
		return err
	}
	row := from.Row(i)
	if row.Listing == Listed && !withWords {
		row.Listing = InPack
	}
	run := b.addRow(row, bytes.Clone(detail))
	if row.Listing != Listed {
		return nil
	}
	if b.copies[from] == nil {
		if b.heldBytes > maxHeldBytes {
			err = b.copyWords()
		}
		b.copies[from], b.heldBytes = make(map[int]uint16), b.heldBytes+from.Size()
	}
	b.copies[from][i] = run
	// Until the words are copied, their size is estimated as that of an average row.
	b.size += (from.sections[wordSection].size + from.sections[listSection].size) / int64(from.Len())
	return err
}

// copyWords copies the words of the copied runs. It reads each catalog once.
func (b *Builder) copyWords() error {
	size := b.size // Copy has added its estimates
	for from, rows := range b.copies {
		if err := b.copyFrom(from, rows); err != nil {
			return err
		}
	}
	clear(b.copies)
	b.size, b.heldBytes = size, 0
	return nil
}

// copyFrom copies the words of some rows of a catalog. rows maps each of them to its position in b.runs.
func (b *Builder) copyFrom(from *Catalog, rows map[int]uint16) error {
	var source wordList
	if err := source.readWords(from); err != nil {
		return err
	}
	if err := source.readLists(from); err != nil {
		return err
	}
	// runs is rows as a slice, with -1 for the rows that are not copied.
	runs := slices.Repeat([]int{-1}, from.Len())
	for row, run := range rows {
		runs[row] = int(run)
	}
	// The words section has a line feed, and then one line for each entry. The lists are in the same order.
	lists := encoding.Read(source.lists)
	for line := range bytes.Lines(source.words[1:]) {
		var id entryID
		for row := range listed(lists.Bytes(), from.Len()) {
			if runs[row] < 0 {
				continue
			}
			if id == 0 {
				id = b.entryOf(line[:len(line)-1])
			}
			b.addToList(id, uint16(runs[row]))
		}
		if err := b.step(); err != nil {
			return err
		}
	}
	if lists.Err() != nil {
		return from.damage("an entry has no list")
	}
	return nil
}

// Finish returns the stored form of the catalog.
func (b *Builder) Finish() ([]byte, error) {
	if err := b.copyWords(); err != nil {
		return nil, err
	}
	var parts [sections][]byte
	var rowOf []uint16
	var err error
	parts[rowSection], parts[detailSection], rowOf = b.encodeRows()
	if parts[wordSection], parts[listSection], err = b.encodeWords(rowOf); err != nil {
		return nil, err
	}
	return join(parts), nil
}

// join returns a header and the sections.
func join(parts [sections][]byte) []byte {
	header := binary.BigEndian.AppendUint32([]byte(magic), checksum([]byte(Version)))
	for _, part := range parts {
		header = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(header, uint32(len(part))), checksum(part))
	}
	return slices.Concat(append([][]byte{header}, parts[:]...)...)
}

// encodeRows also returns the row of each position in b.runs.
func (b *Builder) encodeRows() (rows, details []byte, rowOf []uint16) {
	order := make([]int, len(b.runs))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(x, y int) int { return bytes.Compare(b.runs[x].SID[:], b.runs[y].SID[:]) })
	rowOf = make([]uint16, len(order))
	for row, i := range order {
		run := &b.runs[i]
		rowOf[i], details = uint16(row), append(details, run.detail...)
		// The row stores where its detail ends, and the detail's checksum.
		rows = run.append(rows, run.detail, len(details))
	}
	return rows, details, rowOf
}

// encodeWords returns the sections of the words and of the lists. rowOf has the row of each position in b.runs.
func (b *Builder) encodeWords(rowOf []uint16) (text, section []byte, err error) {
	rowsOf, err := b.table.lists(rowOf, b.step)
	if err != nil {
		return nil, nil, err
	}
	sorted, err := b.table.sorted(b.step)
	if err != nil {
		return nil, nil, err
	}
	// The section of the lists begins with the number of marks. A mark says where an entry and its list begin. Only every
	// markEvery-th entry has one.
	text, section = []byte{'\n'}, binary.BigEndian.AppendUint32(nil, uint32((len(sorted)+markEvery-1)/markEvery))
	var lists, buf []byte
	for i := 0; i < len(sorted) && err == nil; i, err = i+1, b.step() {
		if i%markEvery == 0 {
			section = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(section, uint32(len(text))), uint32(len(lists)))
		}
		list := rowsOf(sorted[i].id)
		slices.Sort(list)
		buf = encodeList(buf, list, len(rowOf))
		text, lists = append(append(text, b.table.textOf(sorted[i].id)...), '\n'), encoding.AppendBytes(lists, buf)
	}
	return text, append(section, lists...), err
}
