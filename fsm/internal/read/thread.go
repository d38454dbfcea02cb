package read

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
)

// ThreadReader returns the state of threads, lists them, and reads their events run by run. Each result shows this
// node's state at one moment, which can be behind the committed state. An unknown thread is returned as an empty one.
// ThreadReader can be called from any goroutine.
type ThreadReader struct {
	state   *state.State
	watches *state.Watches
}

// NewThreadReader returns a reader of the threads in s.
func NewThreadReader(s *state.State, w *state.Watches) ThreadReader { return ThreadReader{s, w} }

// WatchThread returns a watch that wakes after an append to a run of the thread, and when a run is created or deleted.
func (rd *ThreadReader) WatchThread(id event.ThreadID) *state.Watch {
	return rd.watches.Watch(state.WatchedThread(id))
}

// ThreadQueue returns the runs that wait for the thread, the oldest first.
func (rd *ThreadReader) ThreadQueue(id event.ThreadID) []event.RunID {
	rd.state.Mu.RLock()
	defer rd.state.Mu.RUnlock()
	return rd.state.OpenRuns.Queued(id)
}

// ThreadRuns returns the thread's runs in order of creation.
func (rd *ThreadReader) ThreadRuns(ctx context.Context, thread event.ThreadID) ([]event.RunID, error) {
	var ids []event.RunID
	err := EachRun(ctx, rd.state, event.RunQuery{ThreadID: thread, Ascending: true}, func(r *stored.Run) bool {
		if r.Thread == thread {
			ids = append(ids, r.ID)
		}
		return true
	})
	return ids, rd.state.StopIfDamaged(err)
}

// Thread returns a thread at one moment; see [reads.ThreadView]. It is no error if the thread has no runs. If q.Head is
// not a run of the thread, the error is [event.ErrRunNotFound] or [event.ErrRunDeleted]. If q.Before does not come from
// a view, it is [reads.ErrBadCursor].
func (rd *ThreadReader) Thread(ctx context.Context, id event.ThreadID, q reads.ThreadQuery) (reads.ThreadView, error) {
	// If a run is deleted or a flush ends during the read, the read can fail with ErrThreadChanged. It then begins again.
	for tries := 0; ; tries++ {
		v, err := rd.threadOnce(ctx, id, q)
		if !errors.Is(err, state.ErrThreadChanged) || tries == state.MaxThreadTries {
			return v, rd.state.StopIfDamaged(err)
		}
	}
}

func (rd *ThreadReader) threadOnce(ctx context.Context, id event.ThreadID, q reads.ThreadQuery) (reads.ThreadView, error) {
	var wanted wantedEvents
	defer wanted.release()
	v, err := rd.viewThread(ctx, id, q, &wanted)
	if err == nil {
		err = wanted.finish(ctx)
	}
	return v, err
}

// viewThread returns the thread's view. Some of its fields come from events that are only in the archive, and stay empty for
// now: viewThread adds these events to wanted. When the snapshot is closed, wanted.finish reads them and sets the fields.
func (rd *ThreadReader) viewThread(ctx context.Context, id event.ThreadID, q reads.ThreadQuery, wanted *wantedEvents) (v reads.ThreadView, err error) {
	v.ThreadID = id
	// The cursor of a page is the position of the last run of the page before. The first page has no such limit.
	before := uint64(1<<64 - 1)
	if q.Before != "" {
		if before, err = strconv.ParseUint(q.Before, 10, 64); err != nil {
			return v, reads.ErrBadCursor
		}
	}
	t, err := NewThreadSnapshot(rd.state, id)
	if err != nil {
		return v, err
	}
	defer t.Close()
	// From here on, t.want collects archived events in wanted.
	if t.wanted = wanted; t.head.Metadata != "" {
		v.Metadata = []byte(t.head.Metadata)
	}
	if v.Cursor, err = t.cursor(); err != nil {
		return v, err
	}
	// The active run is the newest open run that is not queued.
	for _, o := range slices.Backward(t.open) {
		if !slices.Contains(t.queued, o.SID) {
			v.ActiveRun, err = t.active(o.SID)
			break
		}
	}
	if err == nil {
		v.Queued, err = t.viewQueue(ctx)
	}
	if err != nil {
		return v, err
	}
	page, chainRuns, err := t.page(ctx, &q, before)
	if err != nil {
		return v, err
	}
	v.NextCursor = page.next
	interrupts, err := t.AllInterrupts()
	if err != nil {
		return v, err
	}
	if v.Runs, err = t.viewRuns(ctx, page.runs, countPending(interrupts, t.timeOfDay)); err != nil {
		return v, err
	}
	err = t.viewInterrupts(ctx, interrupts, chainRuns, &v)
	return v, err
}

// threadPage is a page of a thread's runs or of a chain of parents, the newest first.
type threadPage struct {
	runs []*stored.Run
	next string // where the next page begins; empty on the last page
}

// page collects the runs that come after the one at position before. If q.Head names a run, page lists only the chain that
// ends there: that run, its parent, and so on. The result chain then has all runs of the chain, also those of other pages,
// because the view shows only their interrupts. Without q.Head, chain is nil, and the view shows all interrupts.
func (t *ThreadSnapshot) page(ctx context.Context, q *reads.ThreadQuery, before uint64) (p threadPage, chain map[stored.StreamID]bool, err error) {
	limit := min(q.Limit, event.MaxRunLimit)
	if limit <= 0 {
		limit = event.DefaultRunLimit
	}
	if q.Head != "" {
		chain = make(map[stored.StreamID]bool)
	}
	pastCursor := q.Before == ""
	err = t.Each(ctx, q.Head, func(r *stored.Run) bool {
		if chain != nil {
			chain[r.SID] = true
		}
		// Skip the runs of earlier pages. In the whole thread, these have the higher positions. A chain of parents need not be
		// sorted by position, so there all runs are skipped until the run of the cursor has passed.
		if chain == nil && uint64(r.Ordinal) >= before {
			return true
		}
		if chain != nil && !pastCursor {
			pastCursor = uint64(r.Ordinal) == before
			return true
		}
		if len(p.runs) == limit {
			p.next = strconv.FormatUint(uint64(p.runs[limit-1].Ordinal), 10)
			// The page is full. A chain is still followed to its end, because the caller needs all its runs.
			return chain != nil
		}
		p.runs = append(p.runs, r)
		return true
	})
	return p, chain, err
}

// viewRuns returns runs as a page lists them: with the values from their terminal events, but without their open
// messages and calls.
func (t *ThreadSnapshot) viewRuns(ctx context.Context, runs []*stored.Run, pending pendingCounts) (views []event.Run, err error) {
	views = slices.Grow(views, len(runs))[:len(runs)]
	for i, r := range runs {
		v := &views[i]
		*v = *viewOf(t.state, r)
		v.Open = nil
		// Keep counts the bytes against the request's memory budget.
		if err := memory.Keep(ctx, len(v.Metadata)); err != nil {
			return nil, err
		}
		// show sets v.PendingInterrupts.
		if pending.show(v); v.Ended {
			if err := t.wantTerminal(ctx, r, v); err != nil {
				return nil, err
			}
		}
	}
	return views, nil
}

// cachedTerminal is the largest terminal event that is cached. To read a larger one costs little more than to send it.
const cachedTerminal = 16 << 10

// wantTerminal adds the values of a run's last event to v, now or when the wanted events are read. Terminal events are cached.
// Otherwise each run of a page would cost the read of a whole segment, which is a stored group of records.
func (t *ThreadSnapshot) wantTerminal(ctx context.Context, r *stored.Run, v *event.Run) error {
	if raw, ok := t.cache.Terminals.Get(r.SID); ok {
		fillTerminal(v, raw)
		return memory.Keep(ctx, len(raw))
	}
	return t.want(ctx, r.SID, r.Terminal, func(raw []byte) {
		if len(raw) <= cachedTerminal {
			raw = slices.Clone(raw) // otherwise it keeps its segment in memory
			t.cache.Terminals.Put(r.SID, raw, cap(raw))
		}
		fillTerminal(v, raw)
	})
}

// viewQueue returns the runs that wait for the thread.
func (t *ThreadSnapshot) viewQueue(ctx context.Context) (views []reads.QueuedRun, err error) {
	views = slices.Grow(views, len(t.queued))[:len(t.queued)]
	for i, sid := range t.queued {
		r, err := t.run(sid)
		if err != nil {
			return nil, err
		}
		v := &views[i]
		v.Run, v.Messages = *r.View(), []byte("[]")
		v.Open = nil
		// The event at offset 0 is the RUN_STARTED, which has the run's input.
		err = t.want(ctx, sid, 0, func(raw []byte) {
			if messages := gjson.GetBytes(raw, "input.messages"); messages.IsArray() {
				v.Messages = []byte(messages.Raw)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return views, nil
}
