package state

// hashesKept is the number of entries for which a node remembers its state hash. This is enough for some seconds at the
// highest load, and needs 256 KiB.
const hashesKept = 1 << 14

// pastHashes contains the state hashes after the latest entries. So nodes can compare their hashes although they are
// never at the same entry at the same time.
type pastHashes struct {
	ring [hashesKept]pastHash
	next int // where the next hash is stored
}

type pastHash struct{ index, hash uint64 }

// add stores the hash after an entry. Entries without commands are not stored, because they change nothing.
func (p *pastHashes) add(index, hash uint64) {
	p.ring[p.next] = pastHash{index, hash}
	p.next = (p.next + 1) % hashesKept
}

// at returns the hash after the last entry up to index, or false if that entry is too old.
func (p *pastHashes) at(index uint64) (hash uint64, ok bool) {
	// Entries are in order, so the first match from the end is the right one.
	for i := 1; i <= hashesKept; i++ {
		h := p.ring[(p.next-i+hashesKept)%hashesKept]
		if h.index == 0 {
			return 0, false
		}
		if h.index <= index {
			return h.hash, true
		}
	}
	return 0, false
}

// HashAt returns the state hash after the entry at index, if that is one of the latest entries.
func (s *State) HashAt(index uint64) (hash uint64, known bool) {
	s.Mu.RLock()
	defer s.Mu.RUnlock()
	if index > s.Active.Meta.Index {
		return 0, false
	}
	return s.hashes.at(index)
}
