package state

import (
	"runtime"
	"testing"
	"weak"

	"github.com/runlog/runlog/fsm/stored"
)

// TestRecentChunksFreeTheirMemory: the limit also holds if many runs have a few chunks each.
func TestRecentChunksFreeTheirMemory(t *testing.T) {
	const limit, size = 1 << 20, 4 << 10
	for _, runs := range []int{1, 10, 100} {
		recent := &recentChunks{limit: limit}
		var added []weak.Pointer[stored.Chunk]
		for i := range 1000 {
			c := &stored.Chunk{Buf: make([]byte, size)}
			recent.add(stored.StreamID{byte(i % runs)}, c)
			added = append(added, weak.Make(c))
		}
		runtime.GC()
		kept := 0
		for _, c := range added {
			if c.Value() != nil {
				kept += size
			}
		}
		if kept < limit*7/8 || kept > limit*9/8 {
			t.Errorf("%d runs keep %d bytes, and the limit is %d", runs, kept, limit)
		}
		runtime.KeepAlive(recent)
	}
}
