package stored

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/cespare/xxhash/v2"
)

const namePageBytes = 4096

// namePages stores the pages of a [NameIndex] in numbered slots. That index is a B-tree over the ids of runs and threads, with
// which a node checks a "not found" of Badger. The first slots are in memory. The others are in a file without a name, which ends
// with the process. One goroutine writes, and any can read.
type namePages struct {
	dir      string // for the file
	inMemory uint32 // the number of such slots

	mu     sync.RWMutex
	memory [][]byte
	file   *os.File // nil until the memory is full

	// These belong to the goroutine that writes.
	used     uint32 // the number of slots that were ever allocated
	free     []uint32
	replaced []uint32 // slots of outdated pages, which readers can still use: see recycle
}

// pageRef says where a page is, and what it contains. So a page that is damaged, outdated or in the wrong slot is noticed.
type pageRef struct {
	slot, size uint32
	hash       uint64
}

const pageRefBytes = 16

func (r pageRef) encode() []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, pageRefBytes), r.slot)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(b, r.size), r.hash)
}

func decodePageRef(b []byte) pageRef {
	return pageRef{binary.BigEndian.Uint32(b), binary.BigEndian.Uint32(b[4:]), binary.BigEndian.Uint64(b[8:])}
}

func (p *namePages) onDisk(r pageRef) bool { return r.slot >= p.inMemory }

func (p *namePages) offset(r pageRef) int64 { return int64(r.slot-p.inMemory) * namePageBytes }

// read returns a page, which the caller must not change.
func (p *namePages) read(r pageRef) (page namePage, err error) {
	p.mu.RLock()
	file := p.file
	if !p.onDisk(r) {
		page = p.memory[r.slot]
	}
	p.mu.RUnlock()
	if p.onDisk(r) {
		page = make(namePage, r.size)
		if _, err := file.ReadAt(page, p.offset(r)); err != nil {
			return nil, fmt.Errorf("read the index of names: %w", err)
		}
	}
	if xxhash.Sum64(page) != r.hash {
		return nil, fmt.Errorf("%w: page %d of the index of names has a wrong checksum", ErrDamaged, r.slot)
	}
	return page, nil
}

// write puts a page into a free slot. The caller must not change the page afterwards.
func (p *namePages) write(page namePage) (pageRef, error) {
	slot, err := p.allocate()
	r := pageRef{slot, uint32(len(page)), xxhash.Sum64(page)}
	switch {
	case err != nil:
	case p.onDisk(r):
		_, err = p.file.WriteAt(page, p.offset(r))
	default:
		p.mu.Lock()
		p.memory[slot] = page
		p.mu.Unlock()
	}
	if err != nil {
		return r, fmt.Errorf("write the index of names: %w", err)
	}
	return r, nil
}

func (p *namePages) allocate() (slot uint32, err error) {
	if last := len(p.free) - 1; last >= 0 {
		slot, p.free = p.free[last], p.free[:last]
		return slot, nil
	}
	file := p.file
	// The memory has just become full. Create the file, and remove its name at once, so that it vanishes with the process.
	if p.used == p.inMemory {
		if file, err = os.CreateTemp(p.dir, "names-*.tmp"); err != nil {
			return 0, err
		}
		if err := os.Remove(file.Name()); err != nil {
			return 0, errors.Join(err, file.Close())
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.file = file; p.used < p.inMemory {
		p.memory = append(p.memory, nil)
	}
	p.used++
	return p.used - 1, nil
}

// recycle frees the slots of the pages that the last update has replaced. It is called when the next update begins.
func (p *namePages) recycle() { p.free, p.replaced = append(p.free, p.replaced...), nil }

func (p *namePages) close() error {
	if p == nil || p.file == nil {
		return nil
	}
	return p.file.Close()
}

// namePage is a node of the tree: its height, and then its entries in order. Each has the length of its first key (u16),
// that key, and its body.
type namePage []byte

// pageEntry describes the keys from one key up to the first key of the next entry. In a leaf, at height 0, the body is a
// [nameRange], which is a summary of these keys. Higher up, it is the [pageRef] of the page that describes them.
type pageEntry struct{ from, body []byte }

func (e pageEntry) size() int { return 2 + len(e.from) + len(e.body) }

func pageSize(entries []pageEntry) int {
	size := 1
	for _, e := range entries {
		size += e.size()
	}
	return size
}

func newNamePage(height byte, entries []pageEntry) namePage {
	page := append(make([]byte, 0, pageSize(entries)), height)
	for _, e := range entries {
		page = append(append(binary.BigEndian.AppendUint16(page, uint16(len(e.from))), e.from...), e.body...)
	}
	return page
}

func (p namePage) height() byte { return p[0] }

// entryAt returns the entry that begins at that byte of the page. The first one begins at 1, after the height.
func (p namePage) entryAt(at int) pageEntry {
	body, size := at+2+int(binary.BigEndian.Uint16(p[at:])), pageRefBytes
	if p.height() == 0 {
		size = nameRangeBytes
	}
	return pageEntry{p[at+2 : body], p[body : body+size]}
}

// each calls f with the body and the bounds of each entry, until f returns false. The first and the last entry reach to
// the bounds of the page. So if all keys of an entry are deleted, the entry can be dropped: a neighbour then covers its bounds.
func (p namePage) each(page keyBounds, f func(body []byte, b keyBounds) bool) {
	e, from := p.entryAt(1), page.from
	for at := 1 + e.size(); at < len(p); at += e.size() {
		next := p.entryAt(at)
		if !f(e.body, keyBounds{from, next.from}) {
			return
		}
		e, from = next, next.from
	}
	f(e.body, keyBounds{from, page.to})
}
