package read

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
)

// A read of a thread can need many runs that are only in the archive. This file fetches their blocks in parallel. A block is a
// range of an object in the archive that is read with one request. There are three users: [PrefetchRuns] for a list of open
// reads, [ThreadPrefetch] for a reader that goes from run to run, and [wantedEvents] for single events of many runs.
//
// A read holds a view (a transaction) of Badger. It must not keep the view while it waits for the archive, so it pauses first,
// which gives the view up.

// One prefetch reads at most this many blocks, and about this many bytes.
const (
	prefetchBlocks = 128
	prefetchBytes  = 16 << 20
)

// prefetch collects blocks that will be read one after the other, and brings them into the node's cache of blocks in parallel.
// So the archived runs of a thread cost one round trip, not one each.
type prefetch struct {
	blocks []stored.Block
	bytes  int64
}

func (p *prefetch) full() bool { return len(p.blocks) >= prefetchBlocks || p.bytes >= prefetchBytes }

// add adds the block that has the record at this offset of the run that s reads, if the record is only in the archive.
func (p *prefetch) add(s *state.RunRead, at event.Offset) error {
	if archived, err := s.Locate(); !archived || at >= s.Tail {
		return err
	}
	if b, _, _ := s.Pointer.BlockAt(at); !slices.Contains(p.blocks, b) {
		p.blocks, p.bytes = append(p.blocks, b), p.bytes+b.Size
	}
	return nil
}

// fetch pauses s and reads the blocks. Damage is left to the read that needs the block.
func (p *prefetch) fetch(ctx context.Context, s *state.RunRead) error {
	// With a single block, nothing can be done in parallel.
	if len(p.blocks) < 2 {
		return nil
	}
	s.Pause()
	if _, err := s.State.ReadBlocks(ctx, s.Store, p.blocks); !errors.Is(err, event.ErrArchiveDamaged) {
		return err
	}
	return nil
}

// PrefetchRuns prefetches for the first runs of a list. The first run is read from an offset, the others from their
// beginning. It returns for how many runs no other prefetch is needed.
func PrefetchRuns(ctx context.Context, runs []*state.RunRead, from event.Offset) (n int, err error) {
	// A read has no State if the cluster has never used an archive.
	if runs[0].State == nil {
		return len(runs), nil
	}
	var p prefetch
	for ; n < len(runs) && !p.full(); n, from = n+1, 0 {
		if err := p.add(runs[n], from); err != nil {
			return 0, err
		}
	}
	return n, p.fetch(ctx, runs[0])
}

// ThreadPrefetch prefetches for a reader that opens the runs of a thread one after the other.
type ThreadPrefetch struct {
	next event.Ordinal // the first position for which nothing was prefetched
}

// Before is called before s is read from an offset. If s is only in the archive, it prefetches for s and the runs after
// it. It stops at a multiple of prefetchBlocks, so that the next page of the same reader finds its blocks in the cache.
func (t *ThreadPrefetch) Before(ctx context.Context, s *state.RunRead, from event.Offset) error {
	if s.Run.Ordinal < t.next {
		return nil
	}
	var p prefetch
	if err := p.add(s, from); err != nil || len(p.blocks) == 0 {
		return err
	}
	for t.next = s.Run.Ordinal + 1; t.next%prefetchBlocks != 0 && !p.full(); t.next++ {
		later, tombstone, err := s.State.ReadPosition(s.Run.Thread, t.next)
		if later != nil {
			err = p.add(later, 0)
			later.Close()
		}
		if err != nil {
			return err
		}
		// A deleted run has left a tombstone. Without a run and without a tombstone, the thread ends here.
		if later == nil && tombstone == nil {
			break
		}
	}
	return p.fetch(ctx, s)
}

// wantedEvents reads single events of several runs. Those that this node has are read at once. The others are read
// together by finish.
type wantedEvents []wantedEvent

type wantedEvent struct {
	*state.RunRead // paused
	offset         event.Offset
	use            func(raw []byte)
}

// add passes an event of r to use, now or in finish. log has a view that the caller still holds.
func (w *wantedEvents) add(ctx context.Context, r *stored.Run, log state.LogRead, offset event.Offset, use func(raw []byte)) error {
	// The new read shares the caller's view. Hold counts it as a further user, so that it can pause or close by itself.
	log.Hold()
	s := &state.RunRead{Run: r, LogRead: log}
	if archived, err := s.Locate(); err != nil {
		s.Close()
		return err
	} else if archived {
		s.Pause()
		*w = append(*w, wantedEvent{s, offset, use})
		return nil
	}
	defer s.Close()
	return wantedEvent{s, offset, use}.read(ctx)
}

func (e wantedEvent) read(ctx context.Context) error {
	rec, err := e.Record(ctx, e.offset)
	if err == nil {
		// Count the event in the memory budget of the request.
		err = memory.Keep(ctx, len(rec.Raw))
	}
	if err == nil {
		e.use(rec.Raw)
	}
	return err
}

// finish reads the events that are only in the archive. The caller must not hold a view.
func (w wantedEvents) finish(ctx context.Context) error {
	for len(w) > 0 {
		var p prefetch
		n := 0
		for ; n < len(w) && !p.full(); n++ {
			if err := p.add(w[n].RunRead, w[n].offset); err != nil {
				return err
			}
		}
		if err := p.fetch(ctx, w[0].RunRead); err != nil {
			return err
		}
		for _, e := range w[:n] {
			if err := e.read(ctx); err != nil {
				return err
			}
		}
		w = w[n:]
	}
	return nil
}

func (w *wantedEvents) release() {
	for _, e := range *w {
		e.Close()
	}
}
