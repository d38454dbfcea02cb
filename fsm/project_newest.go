package fsm

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// threadTranscripts keeps the transcripts of the threads that were read last. Chat pages read the same thread again and
// again, and between two reads only its newest run changes. So a read processes only the events since the last one.
type threadTranscripts struct {
	mu    sync.Mutex
	byID  *simplelru.LRU[transcriptKey, *threadTranscript]
	bytes int // of all transcripts, as [projection.MemoryOf] estimates them
}

// transcriptKey names the transcript of a whole thread, or that of its newest branch.
type transcriptKey struct {
	thread event.ThreadID
	branch bool
}

const (
	cachedTranscripts     = 1 << 10
	cachedTranscriptBytes = 64 << 20
)

// threadTranscript is the transcript of a thread up to a position.
type threadTranscript struct {
	mu      sync.Mutex         // held while somebody reads or continues the transcript
	fold    projection.Fold    // nil: nobody has computed it yet
	at      event.ThreadCursor // all events before it are in the fold
	begun   bool               // the run at this place has begun in the fold
	deleted uint64             // how many runs of the thread had been deleted
	branch  keptBranch         // only for the transcript of a branch

	// waiting says that the holder of mu can be waiting for the archive. Other readers then compute their own transcript,
	// because their waiting times would add up.
	waiting atomic.Bool

	size int // in threadTranscripts.bytes; protected by its mu
}

func newThreadTranscripts() *threadTranscripts {
	c := new(threadTranscripts)
	c.byID = must(simplelru.NewLRU(cachedTranscripts, func(_ transcriptKey, t *threadTranscript) { c.bytes -= t.size }))
	return c
}

// take returns a thread's transcript, which can be empty, and locks it. It returns nil if that can take long.
func (c *threadTranscripts) take(id transcriptKey) *threadTranscript {
	c.mu.Lock()
	t, ok := c.byID.Get(id)
	if !ok {
		t = new(threadTranscript)
		c.byID.Add(id, t)
	}
	c.mu.Unlock()
	if t.waiting.Load() {
		return nil
	}
	t.mu.Lock()
	return t
}

// giveBack unlocks a transcript. If all transcripts together are too large, it removes those that were not read for the
// longest time.
func (c *threadTranscripts) giveBack(id transcriptKey, t *threadTranscript) {
	size := 0
	if t.fold != nil {
		size = projection.MemoryOf(t.fold)
	}
	t.waiting.Store(false)
	t.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if now, ok := c.byID.Peek(id); !ok || now != t {
		return // it was removed meanwhile
	}
	c.bytes += size - t.size
	if t.size = size; size > cachedTranscriptBytes {
		c.byID.Remove(id) // it would displace all others, and then itself
	}
	for c.bytes > cachedTranscriptBytes && c.byID.Len() > 0 {
		c.byID.RemoveOldest()
	}
}

// ThreadTranscript returns the transcript of a thread's events before a cursor, which must come from a view of the
// thread. The caller must not change the transcript. It calls release when it has read the transcript, because other
// readers of the thread wait for it. If the thread was read before, the cost depends only on the events since then.
//
// If the cursor's run was deleted since the view, the error is [event.ErrRunNotFound].
func (rd *ProjectionReader) ThreadTranscript(ctx context.Context, id event.ThreadID, before event.ThreadCursor) (transcript projection.Fold, release func(), err error) {
	var kept *threadTranscripts
	var archived bool
	if err := rd.state.look(func() error { kept, archived = rd.state.cache.transcripts, rd.state.archive.Packs > 0; return nil }); err != nil {
		return nil, nil, err
	}
	separate := func() (projection.Fold, func(), error) {
		transcript, _, err := rd.foldThreadTo(ctx, id, before)
		return transcript, func() {}, rd.state.noteDamage(err)
	}
	key := transcriptKey{thread: id}
	t := kept.take(key)
	if t == nil {
		return separate()
	}
	deleted, err := rd.deletedRuns(id)
	if err == nil && t.fold != nil && t.deleted == deleted {
		if compareCursors(before, t.at) < 0 { // a newer view was read in between
			kept.giveBack(key, t)
			return separate()
		}
		err = rd.advance(ctx, id, t, before)
	} else if err == nil {
		t.waiting.Store(archived)
		err = rd.startTranscript(ctx, id, t, before, deleted)
	}
	if err != nil {
		t.fold = nil // it can be incomplete
		kept.giveBack(key, t)
		return nil, nil, rd.state.noteDamage(err)
	}
	return t.fold, func() { kept.giveBack(key, t) }, nil
}

func compareCursors(a, b event.ThreadCursor) int {
	return cmp.Or(cmp.Compare(a.Ordinal, b.Ordinal), cmp.Compare(a.Offset, b.Offset))
}

// deletedRuns returns how many runs of the thread were deleted. While this number is the same, the thread's ended runs
// are the same, too.
func (rd *ProjectionReader) deletedRuns(id event.ThreadID) (n uint64, err error) {
	err = rd.state.look(func() error {
		t, err := rd.state.findThread(id)
		n = uint64(t.Next) - t.Live
		return err
	})
	return n, err
}

// startTranscript computes the transcript from the stored checkpoints. deleted is the number of deleted runs before
// that.
func (rd *ProjectionReader) startTranscript(ctx context.Context, id event.ThreadID, t *threadTranscript, before event.ThreadCursor, deleted uint64) (err error) {
	if t.fold, t.begun, err = rd.foldThreadTo(ctx, id, before); err != nil {
		return err
	}
	t.at, t.deleted = before, deleted
	if now, err := rd.deletedRuns(id); err != nil || now != deleted {
		t.deleted = 1<<64 - 1 // it is not known whether the fold has the deleted run, so it serves only this reader
	}
	return nil
}

// foldThreadTo processes the runs of a thread up to a cursor. begun reports whether there is a run at the cursor's
// place.
func (rd *ProjectionReader) foldThreadTo(ctx context.Context, id event.ThreadID, before event.ThreadCursor) (fold projection.Fold, begun bool, err error) {
	for tries := 0; ; tries++ {
		fold, begun, err = rd.foldThreadToOnce(ctx, id, before)
		if !errors.Is(err, errThreadChanged) || tries == maxThreadTries {
			return fold, begun, err
		}
	}
}

func (rd *ProjectionReader) foldThreadToOnce(ctx context.Context, id event.ThreadID, before event.ThreadCursor) (fold projection.Fold, begun bool, err error) {
	all, err := rd.readThread(ctx, id)
	if err != nil {
		return nil, false, err
	}
	defer releaseAll(all)
	runs := all
	for len(runs) > 0 && runs[len(runs)-1].run.Ordinal > before.Ordinal {
		runs = runs[:len(runs)-1]
	}
	if len(runs) == 0 {
		if before.Offset > 0 {
			return nil, false, event.ErrRunNotFound
		}
		return projection.New(projection.KindTranscript), false, nil
	}
	last := runs[len(runs)-1].run
	to := last.Tail
	if begun = last.Ordinal == before.Ordinal; begun {
		to = before.Offset
	}
	switch {
	case !begun && before.Offset > 0:
		return nil, false, event.ErrRunNotFound
	case to > last.Tail:
		return nil, false, &event.OffsetOutOfRange{Offset: to, Tail: last.Tail}
	}
	if runs = heard(runs, ""); len(runs) == 0 {
		return projection.New(projection.KindTranscript), begun, nil
	}
	if last.Dispatch.Unheard() {
		to = runs[len(runs)-1].run.Tail
	}
	fold, err = rd.foldRuns(ctx, runs, projection.KindTranscript, to)
	return fold, begun, err
}

// advance processes the events between the transcript's position and a cursor.
func (rd *ProjectionReader) advance(ctx context.Context, id event.ThreadID, t *threadTranscript, before event.ThreadCursor) error {
	var ahead threadPrefetch
	for {
		last := t.at.Ordinal == before.Ordinal
		s, _, err := rd.state.readPlace(id, t.at.Ordinal)
		if err != nil {
			return err
		}
		if s == nil && (t.begun || last && before.Offset > 0) {
			return event.ErrRunNotFound // deleted a moment ago
		}
		if s != nil {
			to := s.run.Tail
			if last {
				to = before.Offset
			}
			t.announce(s)
			if err = ahead.before(ctx, s, t.at.Offset); err == nil {
				err = t.take(ctx, s, to)
			}
			s.release()
		}
		if err != nil || last {
			return err
		}
		t.at, t.begun = event.ThreadCursor{Ordinal: t.at.Ordinal + 1}, false
	}
}

// announce sets waiting if the rest of the run at the transcript's place is only in the archive. It leaves errors to the read.
func (t *threadTranscript) announce(s *runRead) {
	if t.at.Offset < s.run.Tail {
		if archived, _ := s.locate(); archived {
			t.waiting.Store(true)
		}
	}
}

// take processes the events of the run at the transcript's place, up to an offset.
func (t *threadTranscript) take(ctx context.Context, s *runRead, to event.Offset) error {
	if to > s.run.Tail {
		return &event.OffsetOutOfRange{Offset: to, Tail: s.run.Tail}
	}
	if s.run.Dispatch.Unheard() { // it was skipped, because no cursor comes after a queued run
		t.at.Offset = to
		return nil
	}
	if !t.begun {
		projection.BeginRun(t.fold, s.run.ID)
		projection.NumberRun(t.fold, uint64(s.run.Ordinal)+1)
		t.begun = true
	}
	if t.at.Offset == to {
		return nil
	}
	err := s.each(ctx, t.at.Offset, func(r event.Record) bool {
		t.fold.Apply(r)
		t.at.Offset = r.Offset + 1
		return t.at.Offset < to
	})
	return err
}
