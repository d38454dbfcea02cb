package index

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/durable"
)

// The search index of a node is a directory of catalogs, which are files that never change. Each run has a stream id, and these
// ids grow in order of creation. The directory divides all stream ids into ranges, the slots, and each slot has at most one
// catalog. To change the index, its owner writes new catalogs and replaces slots.

// End is the last stream id of the last slot.
var End = event.SID(bytes.Repeat([]byte{0xff}, len(event.SID{})))

// Slot is a range of stream ids, from After (exclusive) to Last (inclusive), with at most one catalog. The catalog need not have
// all runs of the range, and can have runs that are deleted. Notes is extra data for the owner of the directory, which knows
// the runs.
type Slot[Notes any] struct {
	After, Last event.SID
	Notes       Notes

	size    int64  // of the catalog; 0: it has none
	name    string // of its file
	changes atomic.Uint64
}

// Size returns the size of the slot's catalog in bytes, or 0 if it has none.
func (s *Slot[Notes]) Size() int64 { return s.size }

// Changes returns how often [Directory.Touch] has reached the slot, plus 1. So it is never 0, which an owner can use for "not
// checked yet". While the number stays the same, the owner need not compare the catalog with the runs again.
func (s *Slot[Notes]) Changes() uint64 { return s.changes.Load() + 1 }

// Directory has the catalogs of a node as files. Its slots cover all stream ids. It can be called from any goroutine, but
// [Directory.Write], [Directory.Replace] and [Directory.Sweep] from only one at a time.
//
// Files are not synced: after a crash, a damaged one is noticed and built again.
type Directory[Notes any] struct {
	path  string
	slots atomic.Pointer[[]*Slot[Notes]] // sorted; the slice is never changed
	mu    sync.Mutex                     // for changes of slots
	next  uint64                         // the number of the next file
}

// fileName is the format of a catalog's name: a number that grows with each file, then After and Last of its slot.
const fileName = "%016x-%x-%x"

// OpenDirectory returns the directory at path. Files that it cannot use count as missing. If path is empty, the directory
// stays without catalogs.
func OpenDirectory[Notes any](path string) *Directory[Notes] {
	d := &Directory[Notes]{path: path}
	d.slots.Store(&[]*Slot[Notes]{{Last: End}})
	if path == "" {
		return d
	}
	files, _ := os.ReadDir(path)
	// After a crash, a file can still be there although a newer one replaces it. So the newest files are inserted first, and
	// insert ignores a file that overlaps one of them.
	for _, file := range slices.Backward(files) {
		var number uint64
		var after, last []byte
		_, err := fmt.Sscanf(file.Name(), fileName, &number, &after, &last)
		if err != nil || len(after) != len(End) || len(last) != len(End) || file.Name() != fmt.Sprintf(fileName, number, after, last) {
			continue
		}
		d.next = max(d.next, number+1)
		if info, err := file.Info(); err == nil && info.Size() > 0 {
			d.insert(&Slot[Notes]{After: event.SID(after), Last: event.SID(last), size: info.Size(), name: file.Name()})
		}
	}
	// Leftover files matter only when the data of deleted runs must be erased. That erasure sweeps again, and reports the error.
	_ = d.Sweep()
	return d
}

// insert adds a slot, if its range lies within one slot without a catalog. It splits that slot into the part before s, s itself
// and the part after s, and leaves out empty parts.
func (d *Directory[Notes]) insert(s *Slot[Notes]) {
	blank := d.At(s.Last)
	if blank.size > 0 || Compare(s.After, blank.After) < 0 || Compare(s.After, s.Last) >= 0 {
		return
	}
	parts := []*Slot[Notes]{{After: blank.After, Last: s.After}, s, {After: s.Last, Last: blank.Last}}
	d.swap([]*Slot[Notes]{blank}, slices.DeleteFunc(parts, func(s *Slot[Notes]) bool { return s.After == s.Last }))
}

// Compare compares stream ids by their order of creation.
func Compare(a, b event.SID) int { return bytes.Compare(a[:], b[:]) }

// Slots returns all slots, the oldest first. The caller must not change the slice.
func (d *Directory[Notes]) Slots() []*Slot[Notes] { return *d.slots.Load() }

// At returns the slot of a stream id.
func (d *Directory[Notes]) At(sid event.SID) *Slot[Notes] {
	slots := d.Slots()
	return slots[sort.Search(len(slots), func(i int) bool { return Compare(slots[i].Last, sid) >= 0 })]
}

// Touch records that a run has changed. It never waits.
func (d *Directory[Notes]) Touch(sid event.SID) { d.At(sid).changes.Add(1) }

// TouchAll records that any run can have changed.
func (d *Directory[Notes]) TouchAll() {
	for _, s := range d.Slots() {
		s.changes.Add(1)
	}
}

// Open returns the catalog of a slot that has one. If the catalog turns out to be damaged, now or later, the directory
// replaces the slot by one without a catalog. Reads of the catalog fail after its slot was replaced.
func (d *Directory[Notes]) Open(s *Slot[Notes]) (*Catalog, error) {
	// The catalog calls the function when it finds damage.
	return open(fileAt(filepath.Join(d.path, s.name)), s.size, func() {
		d.Replace([]*Slot[Notes]{s}, []*Slot[Notes]{{After: s.After, Last: s.Last}})
	})
}

// fileAt opens its file for each read. So a node needs no descriptor for each catalog, and a removed file is gone at once.
type fileAt string

// ReadAt treats a missing file as an empty one.
func (path fileAt) ReadAt(b []byte, offset int64) (int, error) {
	f, err := os.Open(string(path))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, io.EOF
	} else if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.ReadAt(b, offset)
}

// Write stores a catalog, and returns a slot with it for [Directory.Replace].
func (d *Directory[Notes]) Write(after, last event.SID, catalog []byte) (*Slot[Notes], error) {
	if d.path == "" {
		return nil, errors.New("the index has no directory")
	}
	s := &Slot[Notes]{After: after, Last: last, size: int64(len(catalog)), name: fmt.Sprintf(fileName, d.next, after[:], last[:])}
	d.next++
	if err := os.Mkdir(d.path, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(d.path, s.name), catalog, 0o640); err != nil {
		d.Remove([]*Slot[Notes]{s})
		return nil, err
	}
	return s, nil
}

// Replace replaces neighbouring slots by new ones that cover the same range, and removes the files of the old ones. If one
// of the old slots was replaced meanwhile, it removes the new files instead.
func (d *Directory[Notes]) Replace(old, slots []*Slot[Notes]) {
	if d.swap(old, slots) {
		d.Remove(old)
	} else {
		d.Remove(slots)
	}
}

// swap replaces neighbouring slots in the list. It reports false if they are no longer all in the list.
func (d *Directory[Notes]) swap(old, slots []*Slot[Notes]) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := d.Slots()
	from := slices.Index(all, old[0])
	to := min(from+len(old), len(all))
	if from < 0 || !slices.Equal(all[from:to], old) {
		return false
	}
	d.slots.Store(new(slices.Concat(all[:from], slots, all[to:])))
	return true
}

// Remove removes the files of slots that are not in the directory. [Directory.Sweep] finds what it could not remove.
func (d *Directory[Notes]) Remove(slots []*Slot[Notes]) {
	for _, s := range slots {
		if s.size > 0 {
			_ = os.Remove(filepath.Join(d.path, s.name))
		}
	}
}

// Sweep removes all files that belong to no slot. When it has returned nil, no removed file comes back after a crash.
func (d *Directory[Notes]) Sweep() error {
	files, err := os.ReadDir(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	used := make(map[string]bool)
	for _, s := range d.Slots() {
		used[s.name] = true
	}
	for _, file := range files {
		if !used[file.Name()] {
			err = cmp.Or(err, os.RemoveAll(filepath.Join(d.path, file.Name())))
		}
	}
	return cmp.Or(err, durable.SyncDir(d.path))
}
