package memory

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// This file adapts GOGC while the node runs: a busy node collects garbage less often, and an idle node keeps its heap small.

const (
	// paceEvery is how often the pace of the garbage collector is adapted.
	paceEvery = time.Second
	// minGrowth and maxGrowth limit by how much the heap can grow between two collections.
	minGrowth = 16 << 20
	maxGrowth = 128 << 20
	// growthLoss is how much smaller the growth becomes in a second without a collection.
	growthLoss = 2 << 20
	// largeHeapBytes is the size that the heap should stay below. The whole process needs about 60 MiB more. If the live data
	// leave no room for that, the heap still grows by minGrowth, or by as much as the collector has to read. So the time for
	// collections stays in proportion to the data.
	largeHeapBytes = 240 << 20
	// maxPercent limits the growth of a heap that becomes much larger before the pace is adapted again.
	maxPercent = 400
)

// Pace adapts how often the runtime collects garbage until ctx is done: under load, about once a second. An idle node's heap
// stays small.
//
// A larger heap needs fewer collections, but the kernel must provide its memory first. On a virtual machine, this costs more
// than a collection. So the heap grows only after several seconds of load.
func Pace(ctx context.Context) {
	before := debug.SetGCPercent(100)
	defer debug.SetGCPercent(before)
	tick := time.NewTicker(paceEvery)
	defer tick.Stop()
	p := pace{growth: minGrowth}
	debug.SetGCPercent(p.next(readHeap()))
	collected := nextCollection()
	for {
		select {
		case <-tick.C:
			debug.SetGCPercent(p.next(readHeap()))
		case <-collected:
			// GOGC is a percentage of the live heap, and the collection has just measured that again. While Badger merges tables, it can
			// have doubled. So compute the percentage again, for the same growth in bytes.
			collected = nextCollection()
			debug.SetGCPercent(p.percent(readHeap()))
		case <-ctx.Done():
			return
		}
	}
}

// nextCollection returns a channel that is closed soon after the next garbage collection.
func nextCollection() <-chan struct{} {
	done := make(chan struct{})
	// The next collection frees this unused object, and so runs its cleanup. The object is a pointer, because the runtime packs
	// tiny objects without pointers together, and then may never run their cleanups.
	runtime.AddCleanup(new(*byte), func(done chan struct{}) { close(done) }, done)
	return done
}

// heap is what the runtime knows after a garbage collection.
type heap struct {
	collections uint64 // since the start of the process
	live        int64  // bytes of the objects in use, with stacks and global variables
	read        int64  // of these, the bytes that can contain pointers: the collector reads only them
}

// pace is how much the heap can grow until the next collection.
type pace struct {
	growth      int64
	collections uint64
}

// next adapts the growth to the collections since its last call, and returns the new percentage.
func (p *pace) next(h heap) int {
	switch n := h.collections - p.collections; {
	// More than one collection since the last tick: the node is busy, so allow more growth.
	case n > 1:
		p.growth = min(p.growth*3/2, maxGrowth)
	case n == 0:
		p.growth = max(p.growth-growthLoss, minGrowth)
	}
	p.collections = h.collections
	return p.percent(h)
}

// percent returns the growth as the percentage that [debug.SetGCPercent] needs.
func (p *pace) percent(h heap) int {
	// Limit the growth so that the heap stays below largeHeapBytes. But always allow minGrowth, and as much as a collection reads.
	growth := max(min(p.growth, largeHeapBytes-h.live), minGrowth, h.read)
	return int(min(growth*100/max(h.live, 1<<20)+1, maxPercent))
}

// readHeap asks the runtime. The names are those of runtime/metrics.
func readHeap() heap {
	s := []metrics.Sample{
		{Name: "/gc/cycles/total:gc-cycles"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/scan/stack:bytes"},
		{Name: "/gc/scan/globals:bytes"},
		{Name: "/gc/scan/heap:bytes"},
	}
	metrics.Read(s)
	value := func(i int) int64 { return int64(s[i].Value.Uint64()) }
	others := value(2) + value(3)
	return heap{collections: s[0].Value.Uint64(), live: value(1) + others, read: value(4) + others}
}
