//go:build e2e

package state

import (
	"github.com/dgraph-io/badger/v4"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// Some tests need a machine, which imports this package. So they are outside of it, and get its private parts here.

const CachedRuns = cachedRuns

func (c *Cache) Names() simplelru.LRUCache[event.RunID, stored.NameEntry] { return c.names }

func (c *Cache) Runs() simplelru.LRUCache[stored.StreamID, *stored.Run] { return c.runs }

func (s *State) Names() *stored.NameIndex { return &s.names }

func (s *State) Fetch(load func(*badger.Txn) error, keep func()) error { return s.fetch(load, keep) }
