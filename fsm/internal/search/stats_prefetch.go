package search

import (
	"context"

	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A page of statistics cannot end within a millisecond, and one batch can create thousands of runs in it. While no index has their
// rows, each costs a request to the archive. One after the other, these would take longer than a client waits. So a page that has
// used its requests reads the rest of its millisecond in parallel.

// One prefetch looks at this many runs, and reads about this many bytes.
const (
	prefetchRuns  = 64
	prefetchBytes = 4 << 20
)

// prefetch brings the next runs of r's millisecond into the node's cache of blocks, if the page has to read them although it has
// used its requests. It ignores errors, which the reads of these runs report.
func (c *statsRequest) prefetch(ctx context.Context, r *foundRun) {
	if c.prefetched > 0 {
		c.prefetched--
	}
	if c.prefetched > 0 || !c.archive.spent() || c.archive.down || !c.lacksRow(r) {
		return
	}
	var blocks []stored.Block
	blocks, c.prefetched = c.blocksAfter(ctx, r)
	var st *stored.Store
	if err := c.finder.state.Locked(func() error { st = c.finder.state.Store; return nil }); err == nil {
		_, _ = c.finder.state.ReadBlocks(ctx, st, blocks)
	}
}

// blocksAfter returns the first block of those runs after r that only the archive has, and the number of runs that it has looked at.
func (c *statsRequest) blocksAfter(ctx context.Context, r *foundRun) (blocks []stored.Block, runs int) {
	var bytes int64
	for next, err := range c.siftedRuns(ctx, c.may, c.walked, c.inherited, r.sid) {
		if err != nil || next.startedAt != r.startedAt || runs == prefetchRuns || bytes > prefetchBytes {
			break
		}
		if runs++; !c.lacksRow(next) {
			continue
		}
		if b, isArchived := firstBlock(c.finder.state, next); isArchived {
			blocks, bytes = append(blocks, b), bytes+b.Size
		}
	}
	return blocks, runs
}

// lacksRow reports whether neither this node's index nor the last catalog from the archive has the row of a run.
func (sc *scan) lacksRow(r *foundRun) bool {
	if r.cat != nil {
		return false
	}
	_, isInPack := rowInPack(sc.archive.last, r)
	return !isInPack
}

func firstBlock(s *state.State, r *foundRun) (b stored.Block, isArchived bool) {
	pointer, _ := pointerWithoutCopy(s, r)
	if pointer == nil {
		return b, false
	}
	b, _, _ = pointer.BlockAt(0)
	return b, true
}
