package stored

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/fsm/badgerdb"
)

// NameIndex proves that Badger does not have the name of a run or the head of a thread. Badger cannot prove this, because
// it also answers "not found" after some kinds of damage. Both kinds of keys stay for ever, so memory has only a summary
// of them.
//
// The index divides the keys into ranges. For each range it has the number of keys, the sum of their hashes, and a Bloom
// filter. Usually the filter shows that a key is absent. Otherwise Badger is asked. If Badger does not find the key, its
// range is read and compared with number and sum. The number of ranges has a limit. Beyond it the ranges get longer, so
// more history costs time and not memory.
//
// The index describes the keys of one view. It is built when the state is opened, and it is never stored.
type NameIndex struct {
	ranges []*nameRange // in the order of their keys
	long   [][]byte     // the first keys of the ranges that must be split
	limits nameLimits
}

// nameLimits says how many ranges an index can have, and how many keys a range.
type nameLimits struct{ ranges, keys int }

// defaultNameLimits allow about 37 MiB. With 256 keys, a filter decides 99.7 % of the lookups of absent keys, and with 1,024
// keys 84 %.
var defaultNameLimits = nameLimits{ranges: 64 << 10, keys: 256}

// nameKinds are the first bytes of the keys in the index, in order.
var nameKinds = []byte{keyThreadHead, KeyName}

// nameRange describes the keys of one kind, from one key up to the first key of the next range.
type nameRange struct {
	from []byte
	rangeSum
	filter nameFilter
}

type rangeSum struct {
	keys int
	sum  uint64
}

func (s *rangeSum) add(hash uint64) { s.keys, s.sum = s.keys+1, s.sum+hash }

// nameFilter is a Bloom filter of 4,096 bits. A hash sets four of them.
type nameFilter [64]uint64

func filterBits(hash uint64) [4]uint64 {
	return [4]uint64{hash % 4096, hash >> 12 % 4096, hash >> 24 % 4096, hash >> 36 % 4096}
}

func (r *nameRange) add(key []byte) {
	hash := xxhash.Sum64(key)
	r.rangeSum.add(hash)
	for _, bit := range filterBits(hash) {
		r.filter[bit/64] |= 1 << (bit % 64)
	}
}

// newNameIndex returns the index of a state without names.
func newNameIndex(limits nameLimits) NameIndex {
	x := NameIndex{limits: limits}
	for _, kind := range nameKinds {
		x.ranges = append(x.ranges, &nameRange{from: []byte{kind}})
	}
	return x
}

// loadNameIndex reads all names, and compares them with the numbers and sums in meta.
func loadNameIndex(txn *badger.Txn, mt *Meta, limits nameLimits) (NameIndex, error) {
	for mt.Names+mt.Threads > uint64(limits.ranges*(limits.keys/2)) {
		limits.keys *= 2
	}
	var runs, threads proof
	x := NameIndex{limits: limits}
	for _, kind := range nameKinds {
		x.ranges = append(x.ranges, readRanges(txn, NameProof{from: []byte{kind}}, limits.keys/2, func(key []byte) {
			if kind == KeyName {
				runs.add(FingerprintOf(string(key[1:])))
			} else {
				threads.add(Fingerprint(key[1:]))
			}
		})...)
	}
	if runs != (proof{mt.Names, mt.NameSum}) {
		return x, fmt.Errorf("%w: %d run ids are stored, there must be %d", ErrDamaged, runs.count, mt.Names)
	}
	if threads != (proof{mt.Threads, mt.ThreadSum}) {
		return x, fmt.Errorf("%w: %d threads are stored, there must be %d", ErrDamaged, threads.count, mt.Threads)
	}
	return x, nil
}

// readRanges divides the keys between the bounds of p into ranges of the given length. It shows each key to see.
func readRanges(txn *badger.Txn, p NameProof, length int, see func(key []byte)) []*nameRange {
	last := &nameRange{from: p.from}
	ranges := []*nameRange{last}
	p.each(txn, func(key []byte) {
		if last.keys == length {
			last = &nameRange{from: bytes.Clone(key)}
			ranges = append(ranges, last)
		}
		last.add(key)
		see(key)
	})
	return ranges
}

// place returns the position of the range to which a key belongs.
func (x *NameIndex) place(key []byte) int {
	i, found := slices.BinarySearchFunc(x.ranges, key, func(r *nameRange, key []byte) int { return bytes.Compare(r.from, key) })
	if found {
		return i
	}
	return i - 1
}

// Lacks reports whether memory alone proves that a key is absent. If not, p can look the key up.
func (x *NameIndex) Lacks(key []byte) (lacks bool, p NameProof) {
	i := x.place(key)
	for _, bit := range filterBits(xxhash.Sum64(key)) {
		if x.ranges[i].filter[bit/64]&(1<<(bit%64)) == 0 {
			return true, p
		}
	}
	return false, x.proofOf(i)
}

func (x *NameIndex) proofOf(i int) NameProof {
	p := NameProof{from: x.ranges[i].from, want: x.ranges[i].rangeSum}
	if i+1 < len(x.ranges) {
		p.to = x.ranges[i+1].from
	}
	return p
}

// Add notes a key that a flush has written for the first time.
func (x *NameIndex) Add(key []byte) {
	r := x.ranges[x.place(key)]
	if r.add(key); r.keys == x.limits.keys+1 {
		x.long = append(x.long, r.from)
	}
}

// Balanced returns the index in which the ranges that [NameIndex.Add] made too long are split. It reads them from the
// view that x describes. It does not change x, so others can look keys up meanwhile. changed is false if there is nothing
// to do.
func (x *NameIndex) Balanced(txn *badger.Txn) (next NameIndex, changed bool, err error) {
	if len(x.long) == 0 {
		return next, false, nil
	}
	next = NameIndex{limits: x.limits, ranges: make([]*nameRange, 0, len(x.ranges)+2*len(x.long))}
	copied := 0
	for _, from := range slices.SortedFunc(slices.Values(x.long), bytes.Compare) {
		i := x.place(from)
		p := x.proofOf(i)
		var got rangeSum
		parts := p.want.keys / (x.limits.keys / 2)
		next.ranges = append(next.ranges, x.ranges[copied:i]...)
		next.ranges = append(next.ranges, readRanges(txn, p, (p.want.keys+parts-1)/parts, func(key []byte) { got.add(xxhash.Sum64(key)) })...)
		if err := p.compare(got); err != nil {
			return next, false, err
		}
		copied = i + 1
	}
	next.ranges = append(next.ranges, x.ranges[copied:]...)
	for len(next.ranges) > next.limits.ranges {
		next.joinPairs()
	}
	return next, true, nil
}

// joinPairs makes one range of each two neighbours, and allows twice as many keys in a range.
func (x *NameIndex) joinPairs() {
	var joined []*nameRange
	for rest := x.ranges; len(rest) > 0; rest = rest[1:] {
		r := *rest[0]
		if len(rest) > 1 && rest[1].from[0] == r.from[0] {
			rest = rest[1:]
			r.keys, r.sum = r.keys+rest[0].keys, r.sum+rest[0].sum
			for i, bits := range rest[0].filter {
				r.filter[i] |= bits
			}
		}
		joined = append(joined, &r)
	}
	x.ranges = joined
	x.limits.keys *= 2
}

// NameProof is what one range of a [NameIndex] must contain. It stays valid for the view that the index described.
type NameProof struct {
	from, to []byte // to is nil for the last range
	want     rangeSum
}

// lookUp returns the value of a key in the range. found is false only if the range is complete without the key.
func (p NameProof) lookUp(txn *badger.Txn, key []byte) (value []byte, found bool, err error) {
	if value, found, err = badgerdb.LookUp(txn, key); found || err != nil {
		return value, found, err
	}
	var got rangeSum
	p.each(txn, func(other []byte) {
		if !bytes.Equal(other, key) { // if only the iterator finds the key, this is damage, too
			got.add(xxhash.Sum64(other))
		}
	})
	return nil, false, p.compare(got)
}

func (p NameProof) compare(got rangeSum) error {
	if got != p.want {
		return fmt.Errorf("%w: a range of keys of kind %q has %d names, it must have %d with another sum", ErrDamaged, p.from[0], got.keys, p.want.keys)
	}
	return nil
}

// each calls f with the keys of the range, in order. A key is valid only during the call.
func (p NameProof) each(txn *badger.Txn, f func(key []byte)) {
	opt := badger.DefaultIteratorOptions
	opt.Prefix, opt.PrefetchValues = p.from[:1], false
	it := txn.NewIterator(opt)
	defer it.Close()
	places := 0 // in a row
	for it.Seek(p.from); it.Valid(); {
		key := it.Item().Key()
		if p.to != nil && bytes.Compare(key, p.to) >= 0 {
			return
		}
		const headLength = 1 + len(Fingerprint{}) // longer keys are the places in a thread
		if key[0] == KeyName || len(key) == headLength {
			f(key)
			places = 0
		} else if places++; places > badgerdb.StepsPerSeek { // Apply can be waiting, and a thread can have any length
			it.Seek(slices.Concat(key[:headLength], bytes.Repeat([]byte{0xff}, len(key))))
			continue
		}
		it.Next()
	}
}
