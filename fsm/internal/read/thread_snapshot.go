package read

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// ThreadSnapshot is a thread at one moment, from which its runs and interrupts can be read without the state's lock. It has
// copies of the thread's changes that are only in memory (in the overlays), and a view of Badger that was opened under the same
// lock. Each lookup tries the copies first. The caller closes the snapshot.
//
// The runs of a thread are numbered in order of creation. This number is a run's position, or ordinal.
// A head is the stored state of a thread or of a run. Keys contain fp, the hash of the thread's id.
type ThreadSnapshot struct {
	state      *state.State // the current state, which can be newer
	cache      *state.Cache // of the view's store
	id         event.ThreadID
	fp         stored.Fingerprint
	head       stored.ThreadHead
	runs       map[stored.StreamID]*stored.Run        // copies; nil if deleted
	chunks     map[stored.StreamID]state.MemoryChunks // the records of those runs that are in memory
	positions  map[event.Ordinal]stored.Occupant
	interrupts map[stored.Fingerprint]*stored.Interrupt
	isProven   bool              // see [ThreadSnapshot.proveInterrupts]
	reopened   *state.Reopenings // see [reopeningsAfter]
	open       []*stored.OpenRun // in order of creation
	queued     []stored.StreamID // those of them that wait for the thread; thread.go lists them separately
	timeOfDay  event.Time        // the time of the snapshot, which decides whether an interrupt has expired
	flushed    uint64            // the index of the last entry that the view has
	archive    state.ArchiveAccess
	wanted     *wantedEvents // events that are read after the view is closed; a caller of want sets it first
	*stored.View
}

// NewThreadSnapshot opens a thread as it is now. The caller must not hold the state's lock.
func NewThreadSnapshot(s *state.State, id event.ThreadID) (*ThreadSnapshot, error) {
	t := &ThreadSnapshot{state: s, id: id, fp: stored.FingerprintOf(id), runs: make(map[stored.StreamID]*stored.Run), chunks: make(map[stored.StreamID]state.MemoryChunks),
		positions: make(map[event.Ordinal]stored.Occupant), interrupts: make(map[stored.Fingerprint]*stored.Interrupt)}
	// Lookup holds the state's shared lock. It calls the function again if FindThread needs data from the disk.
	err := s.Lookup(func() (err error) {
		if t.head, err = s.FindThread(id); err != nil {
			return err
		}
		overlays := s.Overlays()
		for _, overlay := range slices.Backward(overlays) {
			t.applyOverlay(overlay)
		}
		for sid, r := range t.runs {
			if r != nil {
				t.chunks[sid] = s.ChunksOf(sid)
			}
		}
		t.open = slices.Clone(s.OpenRuns.InThread(id))
		for _, o := range t.open {
			if o.Queued() {
				t.queued = append(t.queued, o.SID)
			}
		}
		t.flushed, t.cache = s.Flushed, s.Cache
		t.View, t.archive, t.timeOfDay = s.View(), s.ArchiveAccess(), s.ClockLocked().TimeOfDay()
		return nil
	})
	if err != nil {
		return nil, err
	}
	return t, nil
}

// applyOverlay copies the thread's changes from an overlay. They replace those of older overlays.
func (t *ThreadSnapshot) applyOverlay(o *stored.Overlay) {
	for s, r := range o.Runs {
		switch {
		case r == nil:
			t.runs[s] = nil
		case r.Thread == t.id:
			copied := *r
			t.runs[s] = &copied
		}
	}
	for at, p := range o.Positions {
		if at.Thread == t.fp {
			t.positions[at.Ordinal] = p
		}
	}
	maps.Copy(t.interrupts, o.Interrupts[t.fp])
}

// at returns the run at a position, nil if it was deleted.
func (t *ThreadSnapshot) at(n event.Ordinal) (*stored.Run, error) {
	// The positions before First are forgotten.
	if n < t.head.First {
		return nil, nil
	}
	p, ok := t.positions[n]
	if !ok {
		var err error
		if p, err = stored.GetOccupant(t.Txn, stored.Position{Thread: t.fp, Ordinal: n}); err != nil {
			return nil, err
		}
	}
	if p.Gone() {
		return nil, nil
	}
	return t.run(p.SID)
}

func (t *ThreadSnapshot) run(s stored.StreamID) (*stored.Run, error) {
	if r, ok := t.runs[s]; ok {
		return r, nil
	}
	return stored.HeadRun(t.Txn, s)
}

// cursor returns the thread's current cursor. This is the tail of the first open run, because all later events come
// after the end of this run. If no run is open, it is the end of the last run that was not skipped. So a
// reader of the thread's events reaches the cursor. A skipped run has ended before its turn, for example by a cancel.
//
// ordinalOf and futureOrdinal add the era to a position, so that a cursor from before a restore can be recognised.
func (t *ThreadSnapshot) cursor() (event.ThreadCursor, error) {
	if len(t.open) > 0 {
		r, err := t.run(t.open[0].SID)
		if err != nil || r == nil {
			return event.ThreadCursor{}, err
		}
		return event.ThreadCursor{Ordinal: ordinalOf(t.state, r), Offset: r.Tail}, nil
	}
	if t.head.Next == 0 {
		return event.ThreadCursor{}, nil
	}
	// If the last run is deleted, the cursor is the beginning of the run that comes next.
	last := t.head.Next - 1
	r, err := t.at(last)
	if err != nil || r == nil {
		return event.ThreadCursor{Ordinal: futureOrdinal(t.state, t.head.Next)}, err
	}
	end := event.ThreadCursor{Ordinal: ordinalOf(t.state, r), Offset: r.Tail}
	// Go back over the skipped runs. No run is queued, because none is open. If a deleted run comes before the skipped ones,
	// the cursor stays at the thread's end.
	for r.Dispatch.QueuedOrSkipped() && r.Ordinal > 0 {
		if r, err = t.at(r.Ordinal - 1); err != nil || r == nil {
			return end, err
		}
	}
	return event.ThreadCursor{Ordinal: ordinalOf(t.state, r), Offset: r.Tail}, nil
}

// Each calls f with the thread's runs, the newest first, until f returns false. With leaf, it uses only that run and its chain
// of parents. If leaf is not a run of the thread, the error is RunNotFound or RunDeleted.
func (t *ThreadSnapshot) Each(ctx context.Context, leaf event.RunID, f func(*stored.Run) bool) error {
	if leaf != "" {
		return t.chain(ctx, leaf, f)
	}
	// There can be many positions of purged runs before the oldest run. So the loop ends when it has seen all Live runs.
	for n, left := t.head.Next, t.head.Live; n > 0 && left > 0; n-- {
		r, err := t.at(n - 1)
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
		if r == nil {
			continue
		}
		if left--; !f(r) {
			return nil
		}
	}
	return nil
}

func (t *ThreadSnapshot) chain(ctx context.Context, leaf event.RunID, f func(*stored.Run) bool) error {
	seen := make(map[event.RunID]bool)
	for id := leaf; id != "" && !seen[id]; {
		seen[id] = true
		r, err := t.runByID(id)
		if err == nil {
			err = ctx.Err()
		}
		switch {
		case id != leaf && (errors.Is(err, event.ErrRunNotFound) || errors.Is(err, event.ErrRunDeleted)):
			return nil // the chain stops here
		case err != nil:
			return err
		case !f(r):
			return nil
		}
		id = r.Parent
	}
	return nil
}

// runByID returns the thread's run with that id.
func (t *ThreadSnapshot) runByID(id event.RunID) (*stored.Run, error) {
	var n stored.NameEntry
	err := t.state.Lookup(func() (err error) { n, err = t.state.FindName(id); return err })
	if err != nil {
		return nil, err
	}
	r, ok := t.runs[n.SID]
	if !ok {
		// The id was looked up in the current state, but the snapshot is older. So a missing head can have three reasons.
		_, err := t.Txn.Get(stored.LogKey(stored.KeyHead, n.SID))
		if errors.Is(err, badger.ErrKeyNotFound) {
			// The run is deleted, and the state came from an export, which has no heads of deleted runs.
			if n.Deleted {
				return nil, n.Gone()
			}
			// The run was created after the snapshot: a stream id begins with the index of the entry that has created the run.
			// In any other case the head is lost, and HeadRun reports the damage.
			if n.SID.Order() >= stored.NewStreamID(t.flushed+1, 0).Order() {
				return nil, event.ErrRunNotFound
			}
		}
		if r, err = stored.HeadRun(t.Txn, n.SID); err != nil {
			return nil, err
		}
	}
	switch {
	case r == nil:
		return nil, n.Gone()
	case r.Thread != t.id:
		return nil, event.ErrRunNotFound
	}
	return r, nil
}

// active returns an open run with its open messages and calls.
func (t *ThreadSnapshot) active(s stored.StreamID) (*event.Run, error) {
	r, err := t.run(s)
	if err != nil || r == nil {
		return nil, err
	}
	// A head from Badger has only the numbers of the open messages and calls. Their content has keys of its own.
	if len(r.OpenSeqs) > 0 {
		copied := *r
		r = &copied
		if err := stored.GetSpans(t.Txn, r); err != nil {
			return nil, err
		}
	}
	return viewOf(t.state, r), nil
}

// want passes one event of a run of the thread to use, unless the run was deleted. If the run is only in the archive,
// this happens later: see [wantedEvents].
func (t *ThreadSnapshot) want(ctx context.Context, sid stored.StreamID, offset event.Offset, use func(raw []byte)) error {
	r, err := t.run(sid)
	if err != nil || r == nil {
		return err
	}
	return t.wanted.add(ctx, r, state.LogRead{LogHead: r.LogHead, Chunks: t.chunks[sid], View: t.View, ArchiveAccess: t.archive}, offset, use)
}

// Interrupt returns the interrupt with an id, or nil if the thread has none. If it exists, no other interrupt is read.
func (t *ThreadSnapshot) Interrupt(id string) (i *stored.Interrupt, err error) {
	key := stored.InterruptKey{Thread: t.fp, ID: stored.FingerprintOf(id)}
	i, isChanged := t.interrupts[key.ID]
	if isChanged {
		return i, nil
	}
	if i, err = stored.FindInterrupt(t.Txn, key); i == nil && err == nil {
		err = t.proveInterrupts()
	}
	return i, err
}

// proveInterrupts checks that no interrupt of the thread is lost. It reads them only once.
func (t *ThreadSnapshot) proveInterrupts() (err error) {
	if !t.isProven {
		_, err = t.AllInterrupts()
		t.isProven = err == nil
	}
	return err
}

// AllInterrupts returns all interrupts that the thread stores, by the hash of their ids.
func (t *ThreadSnapshot) AllInterrupts() (map[stored.Fingerprint]*stored.Interrupt, error) {
	all := make(map[stored.Fingerprint]*stored.Interrupt)
	if t.head.Interrupts > 0 {
		if err := stored.ScanInterrupts(t.Txn, t.fp, all); err != nil {
			return nil, err
		}
	}
	// The changes in memory replace what Badger has. A nil interrupt was removed.
	for id, i := range t.interrupts {
		if all[id] = i; i == nil {
			delete(all, id)
		}
	}
	// The thread's head has the count and a hash of its interrupts. If they do not match, the state is damaged.
	return all, stored.ProveInterrupts(&t.head, all)
}

// CallsReview returns a version of the thread. Before a node proposes an event that lists tool calls, it checks ("reviews")
// that the event changes no approved call. Apply compares the version, to notice an outdated check. See [event.Review].
func (t *ThreadSnapshot) CallsReview() event.Review { return t.head.CallsReview() }

// Review is [ThreadSnapshot.CallsReview] for a review of decisions on interrupts.
func (t *ThreadSnapshot) Review() event.Review { return t.head.Review(len(t.open)) }

// OpenAfter returns the open runs that were created after a run. It returns none if that run is not open.
func (t *ThreadSnapshot) OpenAfter(run event.RunID) []*stored.OpenRun {
	if at := slices.IndexFunc(t.open, func(o *stored.OpenRun) bool { return o.ID == run }); at >= 0 {
		return t.open[at+1:]
	}
	return nil
}
