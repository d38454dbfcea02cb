package attachment

import (
	"context"
	"errors"
	"hash/maphash"
	"math"
	"slices"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/memory"
)

// An attachment is a long base64 text in an event, such as an image. A frontend can read events with a digest (a hash) instead of
// each attachment, and then requests the attachments that it lacks. This file finds them in the events of the thread.

const (
	// A search reads no further event once the found attachments have this size.
	maxFoundBytes = 32 << 20
	// A node caches this many positions of attachments, and this many runs. Together they take about 10 MB.
	cacheEntries = 1 << 15
	// The limits of one read.
	pageRecords, pageBytes = 1000, 256 << 10
)

// Runs reads a node's own state.
type Runs interface {
	RunHead(ctx context.Context, id event.RunID) (event.Run, error)
	Records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
}

// Threads lists the runs of a thread, the oldest first.
type Threads interface {
	ThreadRuns(ctx context.Context, id event.ThreadID) ([]event.RunID, error)
}

// Finder finds the attachments of a thread by their digests. A reader of events requests one after the other, so the Finder
// caches the positions of all attachments that a search passes. The cache only decides where a search looks first. So it
// can be out of date, and a deletion need not change it.
type Finder struct {
	runs      Runs
	threads   Threads
	seed      maphash.Seed
	positions simplelru.LRUCache[uint64, position]          // by the hash of thread and digest
	searched  simplelru.LRUCache[event.RunID, event.Offset] // the first event that no search has read
}

// position names an event.
type position struct {
	run    event.RunID
	offset event.Offset
}

// NewFinder returns a Finder with an empty cache.
func NewFinder(runs Runs, threads Threads) *Finder {
	positions, _ := lru.New[uint64, position](cacheEntries) // fails only without a size
	searched, _ := lru.New[event.RunID, event.Offset](cacheEntries)
	return &Finder{runs, threads, maphash.MakeSeed(), positions, searched}
}

// Find calls found once for each of the attachments that the thread has. If they are large, it finds only some.
func (f *Finder) Find(ctx context.Context, thread event.ThreadID, digests []string, found func(digest string, attachment []byte)) error {
	s := search{finder: f, thread: thread, wanted: make(map[string]bool), found: found}
	for _, digest := range digests {
		s.wanted[digest] = true
	}
	if err := s.atCachedPositions(ctx, digests); err != nil || s.over() {
		return err
	}
	return s.inAllRuns(ctx)
}

// search is one call of Find.
type search struct {
	finder *Finder
	thread event.ThreadID
	wanted map[string]bool // the digests that were not found yet
	found  func(digest string, attachment []byte)
	bytes  int // that were found
}

func (s *search) over() bool { return len(s.wanted) == 0 || s.bytes >= maxFoundBytes }

func (s *search) keyOf(digest string) uint64 {
	return maphash.Comparable(s.finder.seed, [2]string{string(s.thread), digest})
}

func (s *search) atCachedPositions(ctx context.Context, digests []string) error {
	for _, digest := range digests {
		at, known := s.finder.positions.Get(s.keyOf(digest))
		if !known || !s.wanted[digest] {
			continue
		}
		run, err := s.finder.runs.RunHead(ctx, at.run)
		if err == nil && run.ThreadID == s.thread { // another thread can have the id of a purged run
			_, err = s.inRun(ctx, at.run, at.offset, at.offset+1)
		}
		if err != nil && !isGone(err) {
			return err
		}
	}
	return nil
}

// inAllRuns searches the whole thread in two passes. The first pass reads the events that no search has read. The second pass
// reads the others, because the cache can have dropped the position of an attachment in them.
func (s *search) inAllRuns(ctx context.Context) error {
	runs, err := s.finder.threads.ThreadRuns(ctx, s.thread)
	slices.Reverse(runs) // a frontend usually lacks only the newest attachments
	// skipped has for each run the offset at which the first pass has begun.
	skipped := make([]event.Offset, len(runs))
	for i := 0; i < len(runs) && err == nil && !s.over(); i++ {
		var next event.Offset
		skipped[i], _ = s.finder.searched.Get(runs[i])
		next, err = s.inRun(ctx, runs[i], skipped[i], math.MaxInt64)
		s.finder.searched.Add(runs[i], next)
	}
	for i := 0; i < len(runs) && err == nil; i++ {
		_, err = s.inRun(ctx, runs[i], 0, skipped[i])
	}
	return err
}

// inRun reads the events between two offsets until the search is over. It returns the first offset that it has not read, or 0
// if the run is gone, because another run can get its id.
func (s *search) inRun(ctx context.Context, id event.RunID, from, to event.Offset) (event.Offset, error) {
	for from < to && !s.over() {
		page, err := s.finder.runs.Records(ctx, id, from, int(min(to-from, pageRecords)), pageBytes)
		if isGone(err) {
			return 0, nil
		}
		if err != nil || len(page.Records) == 0 {
			return from, err
		}
		for _, r := range page.Records {
			// The node's memory budget multiplies Bytes by the number of copies that a transcript needs. This response needs half
			// as many copies, so it gives half the size. Remote says that the request may wait for the archive while it holds
			// the memory.
			if err := memory.Reserve(ctx, memory.Need{Bytes: int64(s.bytes+len(r.Raw)) / 2, Remote: true}); err != nil {
				return from, err
			}
			s.inEvent(position{id, r.Offset}, r.Raw)
		}
		from, to = from+event.Offset(len(page.Records)), min(to, page.Tail)
	}
	return from, nil
}

func (s *search) inEvent(at position, raw []byte) {
	for attachment := range In(raw) {
		digest := Digest(attachment)
		s.finder.positions.Add(s.keyOf(digest), at)
		if s.wanted[digest] {
			delete(s.wanted, digest)
			s.bytes += len(attachment)
			s.found(digest, attachment)
		}
	}
}

// isGone reports whether a run was deleted. A shorter run can have its id by now.
func isGone(err error) bool {
	return errors.Is(err, event.ErrRunNotFound) || errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrOffsetOutOfRange)
}
