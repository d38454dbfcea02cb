package memory

import (
	"math"
	"runtime/debug"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

const (
	// One cache may take 1/cacheShare of the runtime's memory limit.
	cacheShare = 64
	// One value may take 1/entryShare of its cache, so that it cannot displace all others.
	entryShare = 8
	// entryBytes is about what an entry takes in addition to the data that it refers to.
	entryBytes = 320
)

// Cache keeps the values that were used last, up to a total size. Any goroutine can use it. Values must not be changed.
type Cache[K comparable, V any] struct {
	limit int

	mu sync.Mutex
	// entries has an interface type to save compile time: each package that reaches a cache would compile the concrete type
	// again.
	entries simplelru.LRUCache[K, sized[V]]
	bytes   int
}

type sized[V any] struct {
	value V
	bytes int
}

// NewCache returns a cache of at most maxBytes. It is smaller if the runtime has a low memory limit.
func NewCache[K comparable, V any](maxBytes int64) *Cache[K, V] {
	// A negative argument only reads the memory limit.
	c := &Cache[K, V]{limit: int(min(maxBytes, debug.SetMemoryLimit(-1)/cacheShare))}
	// The list has no limit on its number of entries, because Put evicts by size. The callback runs for each removed entry.
	// NewLRU fails only if the size is not positive.
	c.entries, _ = simplelru.NewLRU(math.MaxInt, func(_ K, e sized[V]) { c.bytes -= e.bytes })
	return c
}

// Get returns the value of a key, if the cache has one.
func (c *Cache[K, V]) Get(key K) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.entries.Get(key)
	return e.value, ok
}

// Put replaces the value of a key. bytes is the size of the data that the key and the value refer to. A large value is not kept.
func (c *Cache[K, V]) Put(key K, value V, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries.Remove(key)
	if bytes += entryBytes; bytes > c.limit/entryShare {
		return
	}
	c.entries.Add(key, sized[V]{value, bytes})
	for c.bytes += bytes; c.bytes > c.limit; {
		c.entries.RemoveOldest()
	}
}
