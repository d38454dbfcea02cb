package stored

import (
	"encoding/binary"
	"iter"
	"math/bits"
)

// Hash is the beginning of a SHA-256: a [Fingerprint] or an [grammar.IDHash].
type Hash interface{ ~[16]byte }

// HashSet is a set of hashes, which takes less memory than a map: about 21 bytes for each hash. The zero value is an empty
// set.
//
// It is a hash table with linear probing. The zero hash marks a free slot, because no real value has that hash. The slots are almost
// in the order of the hashes. So copying a table into a larger one reads and writes memory in order, which is fast.
type HashSet[H Hash] struct {
	slots []H
	used  int
}

// Len returns the number of hashes.
func (s *HashSet[H]) Len() int { return s.used }

// Has reports whether a hash is in the set.
func (s *HashSet[H]) Has(h H) bool { return s.used > 0 && s.slots[s.find(h)] == h }

// Add puts a hash into the set, if it is not there.
func (s *HashSet[H]) Add(h H) {
	// The table is at most 7/8 full, and always has a free slot, at which a search ends.
	if s.used >= len(s.slots)-len(s.slots)/8-1 {
		s.grow()
	}
	if i := s.find(h); s.slots[i] != h {
		s.slots[i] = h
		s.used++
	}
}

// Remove takes a hash out of the set, if it is there.
func (s *HashSet[H]) Remove(h H) {
	if !s.Has(h) {
		return
	}
	free := s.find(h)
	// A search ends at the first free slot, so the new gap could hide the hashes after it. Each hash whose way from its home slot
	// crosses the gap moves into it, and leaves a new gap.
	for i := s.next(free); s.slots[i] != (H{}); i = s.next(i) {
		if s.distance(s.home(s.slots[i]), i) >= s.distance(free, i) {
			s.slots[free] = s.slots[i]
			free = i
		}
	}
	s.slots[free] = H{}
	s.used--
}

// All returns the hashes, in no order.
func (s *HashSet[H]) All() iter.Seq[H] {
	return func(yield func(H) bool) {
		for _, h := range s.slots {
			if h != (H{}) && !yield(h) {
				return
			}
		}
	}
}

// home returns the slot at which the search for a hash begins.
func (s *HashSet[H]) home(h H) int {
	b := [16]byte(h)
	// Scale the first 64 bits of the hash to the number of slots. Unlike a remainder, this keeps the order of the hashes.
	i, _ := bits.Mul64(binary.BigEndian.Uint64(b[:]), uint64(len(s.slots)))
	return int(i)
}

func (s *HashSet[H]) next(i int) int {
	if i++; i < len(s.slots) {
		return i
	}
	return 0
}

// distance returns how many steps a search needs from one slot to another.
func (s *HashSet[H]) distance(from, to int) int {
	if to < from {
		to += len(s.slots)
	}
	return to - from
}

// find returns the slot of a hash, or the free slot where it belongs.
func (s *HashSet[H]) find(h H) int {
	i := s.home(h)
	for s.slots[i] != h && s.slots[i] != (H{}) {
		i = s.next(i)
	}
	return i
}

// grow makes the table a quarter larger.
func (s *HashSet[H]) grow() {
	old := s.slots
	s.slots = make([]H, len(old)+len(old)/4+4)
	for _, h := range old {
		if h != (H{}) {
			s.slots[s.find(h)] = h
		}
	}
}
