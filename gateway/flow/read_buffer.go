package flow

import "sync"

// How much of a run is read at once. It is large enough for cheap reads, and small enough for hundreds of
// readers at the same time.
const (
	ChunkRecords = 4096
	ChunkBytes   = 256 << 10
	// SmallChunkBytes is how much a tail reads at once if slow readers have used up the memory budget: see [Live.Piece].
	SmallChunkBytes = 16 << 10
)

var chunks = sync.Pool{New: func() any { b := make([]byte, 0, 16<<10); return &b }}

// NewChunk returns an empty buffer for a part of a response. FreeChunk returns it to the pool.
func NewChunk() *[]byte { return chunks.Get().(*[]byte) }

// FreeChunk returns a buffer to the pool, unless one large event made it large.
func FreeChunk(b *[]byte) {
	if cap(*b) <= 2*ChunkBytes {
		*b = (*b)[:0]
		chunks.Put(b)
	}
}
