package state

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// AccessKeys are all access keys. Apply replaces keys and never changes one.
type AccessKeys struct {
	mu      sync.RWMutex
	byID    map[event.KeyID]*command.Key
	changed uint64 // see ChangedAt
}

// ChangedAt returns the index of the last log entry that changed a key. After a start or a restore that is not known, so it
// returns the last index of the loaded state, which can be later.
func (s *AccessKeys) ChangedAt() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.changed
}

// Find returns a key, or nil. The caller must not change it.
func (s *AccessKeys) Find(id event.KeyID) *command.Key {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.byID[id]
}

// All returns all keys in the order of their ids. The caller must not change them.
func (s *AccessKeys) All() []*command.Key {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.SortedFunc(maps.Values(s.byID), func(a, b *command.Key) int { return strings.Compare(string(a.ID), string(b.ID)) })
}

// Set adds or replaces a key. index is that of the log entry.
func (s *AccessKeys) Set(k *command.Key, index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byID[k.ID], s.changed = k, index
}

// Remove removes a key. index is that of the log entry.
func (s *AccessKeys) Remove(id event.KeyID, index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, id)
	s.changed = index
}

// replace replaces all keys by those of a state that includes the log up to index.
func (s *AccessKeys) replace(all map[event.KeyID]*command.Key, index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byID, s.changed = all, index
}

// Count returns the number of keys that match.
func (s *AccessKeys) Count(matches func(*command.Key) bool) (n int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, k := range s.byID {
		if matches(k) {
			n++
		}
	}
	return n
}

// ScheduleExpiry returns when a schedule stops creating runs, or 0 for never. This is the earliest expiry among the access key
// that owns the schedule, the key that created that key, and so on.
func ScheduleExpiry(keys *AccessKeys, s *stored.Schedule) (end event.Time) {
	for k := keys.Find(s.Owner.Key); k != nil; k = keys.Find(k.Creator) {
		if k.ExpiresAt != nil && (end == 0 || *k.ExpiresAt < end) {
			end = *k.ExpiresAt
		}
	}
	return end
}
