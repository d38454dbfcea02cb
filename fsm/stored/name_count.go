package stored

import (
	"github.com/runlog/runlog/event"
)

// A run id or a thread that Badger has lost must not look like an unused one. So each name that comes or goes is recorded twice:
//
//   - [Meta] has the number of the names, and the XOR of their fingerprints. The store checks both when it opens.
//   - nameChanges has the keys that the [NameIndex] gets or loses after the flush. Lookups check that index.

// AddRunName records that a run gets an id which was not in use.
func (o *Overlay) AddRunName(id event.RunID) { o.countRunName(id, +1) }

// AddThreadName records that a thread gets its first run.
func (o *Overlay) AddThreadName(id event.ThreadID) { o.countThreadName(FingerprintOf(id), +1) }

// countRunName records that a run's id comes (+1) or goes (-1).
func (o *Overlay) countRunName(id event.RunID, by int) {
	// For -1, the unsigned addition wraps around and subtracts 1.
	o.Meta.Names += uint64(by)
	o.Meta.NameSum.Xor(FingerprintOf(id))
	o.nameChanges[string(NameKey(id))] += by
}

// countThreadName records that a thread's head comes (+1) or goes (-1).
func (o *Overlay) countThreadName(thread Fingerprint, by int) {
	o.Meta.Threads += uint64(by)
	o.Meta.ThreadSum.Xor(thread)
	o.nameChanges[string(ThreadHeadKey(thread))] += by
}
