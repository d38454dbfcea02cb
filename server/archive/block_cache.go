package archive

import (
	"math"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/runlog/runlog/fsm"
)

// entryBytes is about the memory that an entry of the cache needs without its data.
const entryBytes = 256

// blockCache is an LRU cache for blocks of packs, the objects in which the bucket stores archived runs. It has a limit in
// bytes. It is not safe for concurrent use.
type blockCache struct {
	blocks       simplelru.LRUCache[fsm.Block, []byte]
	bytes, limit int
}

func newBlockCache(limit int) *blockCache {
	c := &blockCache{limit: limit}
	// The library can limit only the number of entries. So it gets no limit, and add evicts by bytes.
	c.blocks, _ = simplelru.NewLRU(math.MaxInt, func(_ fsm.Block, data []byte) { // it fails only for a size below 1
		c.bytes -= entryBytes + len(data)
	})
	return c
}

func (c *blockCache) get(b fsm.Block) ([]byte, bool) { return c.blocks.Get(b) }

// add adds a block that the cache does not have.
func (c *blockCache) add(b fsm.Block, data []byte) {
	c.blocks.Add(b, data)
	c.bytes += entryBytes + len(data)
	for c.bytes > c.limit && c.blocks.Len() > 0 {
		c.blocks.RemoveOldest()
	}
}
