package index

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"
)

// Set has one bit for each row of a catalog, which is a file of the search index.
type Set []byte

// NewSet returns an empty set for a number of rows.
func NewSet(rows int) Set { return make(Set, (rows+7)/8) }

// FullSet returns the set of all rows.
func FullSet(rows int) Set { return bytes.Repeat([]byte{0xff}, (rows+7)/8) }

// Has reports whether the row is in the set.
func (s Set) Has(row int) bool { return s[row/8]&(1<<(row%8)) != 0 }

// Add adds a row.
func (s Set) Add(row int) { s[row/8] |= 1 << (row % 8) }

// Intersect removes the rows that other lacks, and reports whether any is left.
func (s Set) Intersect(other Set) bool {
	var left byte
	for i := range s {
		s[i] &= other[i]
		left |= s[i]
	}
	return left != 0
}

// For each word, a catalog stores the list of the rows that have it, in the shorter of two forms. One form is the differences
// between the rows as uvarints: the rows 3, 4 and 9 become 3, 1 and 5. The other one is a [Set]. The length tells them apart:
// a list is a Set if it has exactly the length of one, and has differences if it is shorter.

// encodeList returns the stored form of list, which has sorted rows. rows is the number of all rows in the catalog, here and
// below. It can overwrite buf.
func encodeList(buf []byte, list []uint16, rows int) []byte {
	buf, last, setBytes := buf[:0], uint16(0), (rows+7)/8
	for _, row := range list {
		// As soon as the differences are as long as a Set, the Set is stored instead.
		if buf, last = binary.AppendUvarint(buf, uint64(row-last)), row; len(buf) >= setBytes {
			set := Set(buf[:setBytes])
			clear(set)
			for _, row := range list {
				set.Add(int(row))
			}
			return set
		}
	}
	return buf
}

// listed returns the rows of a stored list. It leaves out rows that the catalog does not have.
func listed(list []byte, rows int) iter.Seq[int] {
	return func(yield func(int) bool) {
		if len(list) == (rows+7)/8 {
			for i, b := range list {
				// Each round yields the lowest bit that is set, and clears it.
				for ; b != 0; b &= b - 1 {
					if row := 8*i + bits.TrailingZeros8(b); row >= rows || !yield(row) {
						return
					}
				}
			}
			return
		}
		for row := uint64(0); ; {
			step, n := binary.Uvarint(list)
			if row += step; n <= 0 || row >= uint64(rows) || !yield(int(row)) {
				return
			}
			list = list[n:]
		}
	}
}

// addList adds the rows of a stored list.
func (s Set) addList(list []byte, rows int) {
	if len(list) == len(s) {
		for i, b := range list {
			s[i] |= b
		}
		return
	}
	for row := range listed(list, rows) {
		s.Add(row)
	}
}

// Backward returns the rows of the set, the highest first.
func (s Set) Backward() iter.Seq[int] {
	return func(yield func(int) bool) {
		for i, left := range slices.Backward(s) {
			for left != 0 {
				bit := bits.Len8(left) - 1
				if left &^= 1 << bit; !yield(8*i + bit) {
					return
				}
			}
		}
	}
}
