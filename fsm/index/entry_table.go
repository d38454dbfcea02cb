package index

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"slices"
)

// entryTable has the entries of a [Builder], and the runs that contain each. A catalog can have millions of entries. So the
// table has no pointers, which saves an allocation for each, and the garbage collector's work.
type entryTable struct {
	slots   []slot // a hash table with linear probing. Its length is a power of two, and at least half of it is empty
	entries []entry
	text    []byte // of all entries

	// A posting says that a run contains an entry. These slices have its two parts.
	postedEntries []entryID
	postedRuns    []uint16
}

// entryID is the position of an entry in entryTable.entries, plus 1. So 0 means no entry.
type entryID uint32

type slot struct {
	hash uint32
	id   entryID
}

type entry struct {
	textAt, textBytes uint32
	runsAt            uint32 // where its list begins in the result of [entryTable.lists]
	runs              uint16 // the length of its list
	lastRun           uint16
}

const minSlots = 1024

var entrySeed = maphash.MakeSeed()

func (t *entryTable) entry(id entryID) *entry { return &t.entries[id-1] }

func (t *entryTable) textOf(id entryID) []byte {
	e := t.entry(id)
	return t.text[e.textAt : e.textAt+e.textBytes]
}

// find returns the id of an entry, and adds the entry if it is new.
func (t *entryTable) find(text []byte) (id entryID, isNew bool) {
	if 2*len(t.entries) >= len(t.slots) {
		t.grow()
	}
	hash, mask := uint32(maphash.Bytes(entrySeed, text)), uint32(len(t.slots)-1)
	for i := hash & mask; ; i = (i + 1) & mask {
		s := &t.slots[i]
		if s.id == 0 {
			t.entries = append(t.entries, entry{textAt: uint32(len(t.text)), textBytes: uint32(len(text))})
			t.text = append(t.text, text...)
			*s = slot{hash, entryID(len(t.entries))}
			return s.id, true
		}
		if s.hash == hash && bytes.Equal(t.textOf(s.id), text) {
			return s.id, false
		}
	}
}

func (t *entryTable) grow() {
	old := t.slots
	t.slots = make([]slot, max(minSlots, 2*len(old)))
	t.entries = slices.Grow(t.entries, len(t.slots)/2-len(t.entries))
	mask := uint32(len(t.slots) - 1)
	for _, s := range old {
		if s.id == 0 {
			continue
		}
		i := s.hash & mask
		for t.slots[i].id != 0 {
			i = (i + 1) & mask
		}
		t.slots[i] = s
	}
}

// post adds a run to the list of an entry. It reports false if the run is already the last one there.
func (t *entryTable) post(id entryID, run uint16) bool {
	e := t.entry(id)
	if e.runs > 0 && e.lastRun == run {
		return false
	}
	e.runs, e.lastRun = e.runs+1, run
	t.postedEntries, t.postedRuns = append(t.postedEntries, id), append(t.postedRuns, run)
	return true
}

// lists groups the postings by their entry. It returns a function that gives the unsorted rows of an entry. rowOf has the row of
// each run. step is called for each few postings, and its error ends the work.
func (t *entryTable) lists(rowOf []uint16, step func() error) (func(entryID) []uint16, error) {
	// Each list is filled from its end.
	end := uint32(0)
	for i := range t.entries {
		end += uint32(t.entries[i].runs)
		t.entries[i].runsAt = end
	}
	rows := make([]uint16, end)
	for i, id := range slices.Backward(t.postedEntries) {
		e := t.entry(id)
		e.runsAt--
		rows[e.runsAt] = rowOf[t.postedRuns[i]]
		if i%cheapSteps == 0 {
			if err := step(); err != nil {
				return nil, err
			}
		}
	}
	return func(id entryID) []uint16 {
		e := t.entry(id)
		return rows[e.runsAt:][:e.runs]
	}, nil
}

// cheapSteps is how many moves or comparisons count as one step of a builder.
const cheapSteps = 8

// sortKey has the first bytes of an entry, which decide most comparisons.
type sortKey struct {
	prefix uint64
	id     entryID
}

// sorted returns the entries in the order of their texts. step is as for [entryTable.lists].
func (t *entryTable) sorted(step func() error) (keys []sortKey, err error) {
	keys = make([]sortKey, len(t.entries))
	for i := range keys {
		var prefix [8]byte
		id := entryID(i + 1)
		copy(prefix[:], t.textOf(id))
		keys[i] = sortKey{binary.BigEndian.Uint64(prefix[:]), id}
	}
	if keys, err = sortByPrefix(keys, step); err != nil {
		return nil, err
	}
	comparisons := 0
	byText := func(x, y sortKey) int {
		if comparisons++; comparisons%cheapSteps == 0 && err == nil {
			err = step()
		}
		return bytes.Compare(t.textOf(x.id), t.textOf(y.id))
	}
	for rest := keys; len(rest) > 0 && err == nil; {
		n := 1
		for n < len(rest) && rest[n].prefix == rest[0].prefix {
			n++
		}
		slices.SortFunc(rest[:n], byText)
		rest = rest[n:]
	}
	return keys, err
}

// sortByPrefix is a radix sort, with one pass for each byte of the prefix. It overwrites keys.
func sortByPrefix(keys []sortKey, step func() error) ([]sortKey, error) {
	spare := make([]sortKey, len(keys))
	for shift := 0; shift < 64; shift += 8 {
		var next [256]int // where the next key with each byte goes
		for _, k := range keys {
			next[byte(k.prefix>>shift)]++
		}
		sum := 0
		for c, count := range next {
			next[c], sum = sum, sum+count
		}
		for i, k := range keys {
			c := byte(k.prefix >> shift)
			spare[next[c]] = k
			next[c]++
			if i%cheapSteps == 0 {
				if err := step(); err != nil {
					return nil, err
				}
			}
		}
		keys, spare = spare, keys
	}
	return keys, nil
}
