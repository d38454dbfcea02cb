package read

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
)

// AccessReader returns the access keys in this node's state, which can be behind the committed state. Every request to
// a secure node reads a key. Therefore the keys have their own lock, and a read never waits for Apply.
type AccessReader struct{ keys *state.AccessKeys }

// NewAccessReader returns a reader of the access keys in s.
func NewAccessReader(s *state.State) AccessReader { return AccessReader{s.AccessKeys} }

// AccessKey returns a key, or nil if this node knows none with this id. The caller must not change it.
func (rd AccessReader) AccessKey(id event.KeyID) *command.Key { return rd.keys.Find(id) }

// AccessKeys returns all keys in the order of their ids. The caller must not change them.
func (rd AccessReader) AccessKeys() []*command.Key { return rd.keys.All() }

// KeysChanged returns the index of the last log entry that changed a key. It can also be a later one, but not one that is
// not applied yet.
func (rd AccessReader) KeysChanged() uint64 { return rd.keys.ChangedAt() }
