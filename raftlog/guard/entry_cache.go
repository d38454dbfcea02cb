package guard

import (
	"sync"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
)

// The limits of the cache of the newest log entries.
const (
	recentSlots    = 256
	recentMaxBytes = event.MaxEventBytes + 8<<20 // one entry with the largest event, and the next ones
)

// recentEntries contains the newest log entries, up to recentMaxBytes. The position of an entry is its index modulo
// recentSlots. The entries share their data with Raft, which never changes it.
type recentEntries struct {
	mu    sync.RWMutex
	slots [recentSlots]raft.Log // Index 0: empty
	bytes int
	low   uint64 // all entries in memory have at least this index
}

func (r *recentEntries) add(logs []*raft.Log) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range logs {
		// The slot can still have an older entry: 300 replaces 44, for example.
		r.clear(l.Index % recentSlots)
		r.slots[l.Index%recentSlots] = *l
		r.bytes += len(l.Data)
		// The slots cover at most recentSlots indexes. If the new entry is outside of that window, because the log has grown or
		// was replaced, move the window so that it ends at the entry.
		if l.Index < r.low || l.Index >= r.low+recentSlots {
			r.low = l.Index - min(l.Index, recentSlots-1)
		}
		// Evict the oldest entries while the cache is too large. The new entry always stays.
		for r.bytes > recentMaxBytes && r.low < l.Index {
			if r.slots[r.low%recentSlots].Index == r.low {
				r.clear(r.low % recentSlots)
			}
			r.low++
		}
	}
}

func (r *recentEntries) clear(slot uint64) {
	r.bytes -= len(r.slots[slot].Data)
	r.slots[slot] = raft.Log{}
}

func (r *recentEntries) get(index uint64, l *raft.Log) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if s := &r.slots[index%recentSlots]; s.Index == index && index != 0 {
		*l = *s
		return true
	}
	return false
}

// drop removes the entries from min to max.
func (r *recentEntries) drop(min, max uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.slots {
		if x := r.slots[i].Index; x != 0 && x >= min && x <= max {
			r.clear(uint64(i))
		}
	}
}
