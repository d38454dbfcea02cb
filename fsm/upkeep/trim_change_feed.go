package upkeep

import (
	"github.com/runlog/runlog/fsm/stored"
)

// SweepChanges trims the change feed. It removes the segments that have only changes before the first one that is kept.
func (c *Chores) SweepChanges() (bool, error) {
	st := c.Store
	// The first kept change is read from Badger. The value in memory can be higher, but a crash could lose it.
	first, err := st.FirstChange()
	if first == c.feedTrimmedTo || err != nil {
		return false, err
	}
	keys, err := st.AppendKeys(nil, stored.LogKey(stored.KeySegment, stored.ChangesID), keysPerStep)
	if err != nil {
		return false, err
	}
	// A segment ends where the next one begins. The last segment stays.
	n := 0
	for n+1 < len(keys) && stored.KeyOffset(keys[n+1]) <= first {
		n++
	}
	if n == 0 {
		c.feedTrimmedTo = first
		return false, nil
	}
	return true, st.Remove(keys[:n])
}
