package fsm

// hashesKept is the number of entries for which a node keeps its state hash. This is enough for some seconds at the
// highest load, and needs 256 KiB.
const hashesKept = 1 << 14

// hashHistory contains the state hashes after the latest entries. So nodes can compare their hashes although they are
// never at the same entry at the same time.
type hashHistory struct {
	ring [hashesKept]indexedHash
	next int // where the next hash is stored
}

type indexedHash struct{ index, hash uint64 }

// add stores the hash after an entry. Entries without commands are not stored, because they change nothing.
func (p *hashHistory) add(index, hash uint64) {
	p.ring[p.next] = indexedHash{index, hash}
	p.next = (p.next + 1) % hashesKept
}

// at returns the hash after the last entry up to index, or false if that entry is too old.
func (p *hashHistory) at(index uint64) (hash uint64, ok bool) {
	// Entries are in order, so the first match from the end is the right one.
	for i := 1; i <= hashesKept; i++ {
		h := p.ring[(p.next-i+hashesKept)%hashesKept]
		// The rest of the ring was never written.
		if h.index == 0 {
			return 0, false
		}
		if h.index <= index {
			return h.hash, true
		}
	}
	return 0, false
}

// StateHash returns the rolling hash of everything applied, and its index. If two nodes have the same index and
// different hashes, one of them is wrong.
func (m *Machine) StateHash() (index, hash uint64) {
	mt := m.state.Meta()
	return mt.Index, mt.StateHash
}

// StateHashAt returns the state hash after the entry at index. known is false for entries that are not applied yet, for
// very old ones, and for entries from before the state was opened or restored.
func (m *Machine) StateHashAt(index uint64) (hash uint64, known bool) {
	m.state.Mu.RLock()
	defer m.state.Mu.RUnlock()
	if index > m.state.Active.Meta.Index {
		return 0, false
	}
	return m.hashes.at(index)
}
