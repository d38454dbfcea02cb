package read

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The lists of interrupts: across threads, in the view of one thread, and as a count for each run.
//
// The fields of a stored interrupt have older names. Asked is the id of the run that has raised it, and AskedBy the stream id of
// that run. Answered is the stream id of the run that has resumed it. Stream ids grow in order of creation.

// Interrupts returns a page of the interrupts of those threads that visible accepts. It does not set their ToolCall. The page
// has one interrupt more than the limit if more follow. cursors has the cursor after each interrupt. If q.Cursor is not one
// of these, the error is [event.ErrBadCursor].
func (rd *ThreadReader) Interrupts(ctx context.Context, q event.InterruptQuery, visible func(event.ThreadID) bool) (page []event.ListedInterrupt, cursors []string, err error) {
	after, err := parseInterruptCursor(q.Cursor)
	if err != nil {
		return nil, nil, err
	}
	status := cmp.Or(q.Status, event.InterruptPending)
	candidates, err := interruptsWithStatus(rd.state, q.ThreadID, status, after)
	limit := min(cmp.Or(q.Limit, event.DefaultRunLimit), event.MaxRunLimit)
	var interrupted *stored.Run // of the last candidate; nil if it was deleted a moment ago
	for n, i := range candidates {
		// The candidates are sorted by their runs, so each run is read only once.
		if err == nil && (n == 0 || candidates[n-1].AskedBy != i.AskedBy) {
			interrupted, err = headUnlessDeleted(rd.state, i.Asked)
		}
		if err = cmp.Or(err, ctx.Err()); err != nil || len(page) > limit {
			break
		}
		if interrupted == nil || !matchesInterruptedRun(interrupted, &q) || !visible(interrupted.Thread) {
			continue
		}
		var v *event.ListedInterrupt
		// An interrupt from before LevelRetries is stored without its expiry, which only its event has. So the status is checked
		// again after that event was read.
		if v, err = listedInterrupt(ctx, rd.state, interrupted, i); v != nil && v.Status == status {
			page, cursors = append(page, *v), append(cursors, fmt.Sprintf("%s.%d", i.AskedBy, i.Index))
		}
	}
	return page, cursors, rd.state.StopIfDamaged(err)
}

// interruptsWithStatus returns the interrupts that have a status now, and come after the cursor. after can be nil.
func interruptsWithStatus(s *state.State, thread event.ThreadID, status event.InterruptStatus, after *stored.Interrupt) ([]*stored.Interrupt, error) {
	now := s.Clock().TimeOfDay()
	// An expired interrupt is stored as pending. Only the time tells the two apart.
	onlyPending := status == event.InterruptPending || status == event.InterruptExpired
	return storedInterrupts(s, thread, onlyPending, func(i *stored.Interrupt) bool {
		return state.StatusAt(i, now) == status && (after == nil || state.CompareInterrupts(after, i) < 0)
	})
}

// matchesInterruptedRun reports whether the run that has raised an interrupt passes the filters of a query.
func matchesInterruptedRun(r *stored.Run, q *event.InterruptQuery) bool {
	return strings.HasPrefix(string(r.Thread), q.Prefix) && (q.Agent == "" || q.Agent == r.Agent())
}

func headUnlessDeleted(s *state.State, id event.RunID) (*stored.Run, error) {
	read, err := UnlessDeleted(s, id)
	if read == nil {
		return nil, err
	}
	defer read.Close()
	return read.Run, nil
}

func parseInterruptCursor(cursor string) (*stored.Interrupt, error) {
	if cursor == "" {
		return nil, nil
	}
	run, number, _ := strings.Cut(cursor, ".")
	sid, sidErr := stored.ParseStreamID(run)
	index, err := strconv.ParseUint(number, 10, 64)
	if sidErr != nil || err != nil {
		return nil, event.ErrBadCursor
	}
	return &stored.Interrupt{AskedBy: sid, Index: index}, nil
}

// threadInterrupts returns the wanted interrupts of one thread, sorted.
func threadInterrupts(s *state.State, thread event.ThreadID, wanted func(*stored.Interrupt) bool) ([]*stored.Interrupt, error) {
	var all map[stored.Fingerprint]*stored.Interrupt
	err := s.Lookup(func() error {
		head, err := s.FindThread(thread)
		if err == nil {
			all, err = s.LoadInterrupts(&head, thread)
		}
		return err
	})
	return slices.DeleteFunc(slices.SortedFunc(maps.Values(all), state.CompareInterrupts), func(i *stored.Interrupt) bool { return !wanted(i) }), err
}

// storedInterrupts returns the wanted interrupts of a thread at one moment, sorted. Without a thread, it returns those of all.
// It reads no runs. onlyPending says that no interrupt with a decision is wanted.
func storedInterrupts(s *state.State, thread event.ThreadID, onlyPending bool, wanted func(*stored.Interrupt) bool) ([]*stored.Interrupt, error) {
	if thread != "" {
		return threadInterrupts(s, thread, wanted)
	}
	// The overlays have the changes that are not in Badger yet. They replace what the scan of Badger finds. A nil interrupt
	// was removed.
	changed := make(map[stored.InterruptKey]*stored.Interrupt)
	var view *stored.View
	scan := stored.ScanAllInterrupts
	err := s.Lookup(func() error {
		for _, o := range slices.Backward(s.Overlays()) {
			for thread, of := range o.Interrupts {
				for id, i := range of {
					changed[stored.InterruptKey{Thread: thread, ID: id}] = i
				}
			}
		}
		if view = s.View(); onlyPending {
			scan = pendingScan(&s.Cache.Pending)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	list := slices.DeleteFunc(slices.Collect(maps.Values(changed)), func(i *stored.Interrupt) bool { return i == nil || !wanted(i) })
	err = scan(view.Txn, func(key stored.InterruptKey, i *stored.Interrupt) {
		if _, outdated := changed[key]; !outdated && wanted(i) {
			list = append(list, i)
		}
	})
	slices.SortFunc(list, state.CompareInterrupts)
	return list, err
}

// pendingScan returns a function like [stored.ScanAllInterrupts] that yields only pending interrupts, from the cache if that is
// filled. The caller must hold the state's lock, so that the cache matches its view of Badger. It must then call the function,
// because it may have got the duty to fill the cache.
func pendingScan(cache *state.PendingInterrupts) func(*badger.Txn, func(stored.InterruptKey, *stored.Interrupt)) error {
	// pending is nil if the cache is not filled. Then Badger is scanned, and fill says whether this caller must fill the cache.
	pending, fill := cache.All()
	return func(txn *badger.Txn, each func(stored.InterruptKey, *stored.Interrupt)) (err error) {
		if pending == nil {
			pending = make(state.Interrupts)
			err = stored.ScanAllInterrupts(txn, func(key stored.InterruptKey, i *stored.Interrupt) {
				if i.Status == event.InterruptPending {
					pending[key] = i
				}
			})
		}
		if fill {
			cache.Fill(pending, err)
		}
		for key, i := range pending {
			each(key, i)
		}
		return err
	}
}

// listedInterrupt returns an interrupt as a list shows it, with the content and the decision that only the runs' events have.
// It returns nil if the interrupted run was deleted a moment ago.
func listedInterrupt(ctx context.Context, s *state.State, interrupted *stored.Run, i *stored.Interrupt) (*event.ListedInterrupt, error) {
	v := &event.ListedInterrupt{ThreadID: interrupted.Thread, Agent: interrupted.Agent(), AskedAt: interrupted.EndedAt}
	// viewInterrupt reads the events that this node has at once, and queues those that are only in the archive. finish downloads
	// these into v. It must not hold a view of Badger, so the snapshot is closed first.
	var events wantedEvents
	defer events.release()
	t, err := NewThreadSnapshot(s, interrupted.Thread)
	if err != nil {
		return nil, err
	}
	t.wanted = &events
	err = t.viewInterrupt(ctx, i, &v.Interrupt)
	if t.Close(); err == nil {
		err = events.finish(ctx)
	}
	if err != nil || v.Interrupt.Interrupt == nil {
		return nil, err
	}
	return v, nil
}

// viewInterrupts adds interrupts to the view of a thread, in the order in which they were raised. chain has the stream ids of
// the runs whose interrupts are wanted. If it is nil, all are added.
func (t *ThreadSnapshot) viewInterrupts(ctx context.Context, all map[stored.Fingerprint]*stored.Interrupt, chain map[stored.StreamID]bool, v *event.ThreadView) error {
	list := make([]*stored.Interrupt, 0, len(all))
	for _, i := range all {
		if chain == nil || chain[i.AskedBy] {
			list = append(list, i)
		}
	}
	slices.SortFunc(list, func(a, b *stored.Interrupt) int {
		return cmp.Or(slices.Compare(a.AskedBy[:], b.AskedBy[:]), cmp.Compare(a.Index, b.Index))
	})
	v.Interrupts, v.NamedAt = make([]event.Interrupt, len(list)), namedAt(list, t.open)
	for n, i := range list {
		if err := t.viewInterrupt(ctx, i, &v.Interrupts[n]); err != nil {
			return err
		}
		if isResumed(i, t.open) {
			v.Resumed = append(v.Resumed, n)
		}
	}
	return nil
}

// isResumed reports whether one of the open runs has resolved an interrupt.
//
// Normally, an interrupt opens again if the run with the decision fails. Apply sets i.Stays if it must remain resolved instead,
// because its tool may have run. A retry of the failed run can repeat the decision. So with i.Stays, any open retry counts, too.
func isResumed(i *stored.Interrupt, open []*stored.OpenRun) bool {
	return i.Status == event.InterruptResolved &&
		slices.ContainsFunc(open, func(o *stored.OpenRun) bool { return o.SID == i.Answered || o.Retry && i.Stays })
}

// namedAt returns [event.ThreadView.NamedAt], which says in which transcript to look up the tool call of an interrupt. That is
// usually the thread's current transcript, and the interrupt then gets no entry. But if runs of the thread have overlapped, the
// call may not be there. The entry, under the interrupt's id, then names a run up to which the transcript does have the call.
// list must be in the order of the interrupted runs.
func namedAt(list []*stored.Interrupt, open []*stored.OpenRun) map[string]event.RunID {
	at := make(map[string]event.RunID)
	for _, i := range list {
		switch {
		// The interrupt is about a tool call (i.Call). A newer run (FormerAsker) has ended first, with an interrupt of the same id.
		// A transcript keeps only the last call for an id, so it must end with this interrupt's own run.
		case i.Call != "" && slices.Compare(i.AskedBy[:], i.FormerAsker[:]) < 0:
			at[i.ID] = i.Asked
		// The interrupted run is newer than the thread's first open run. The current transcript ends in that open run, so it lacks
		// the call. The transcript up to the last interrupted run has it.
		case len(open) > 0 && slices.Compare(open[0].SID[:], i.AskedBy[:]) < 0:
			at[i.ID] = list[len(list)-1].Asked
		}
	}
	return at
}

// pendingCounts has the number of pending interrupts of each run of a thread.
type pendingCounts map[event.RunID]int

func countPending(all map[stored.Fingerprint]*stored.Interrupt, now event.Time) pendingCounts {
	counts := make(pendingCounts)
	for _, i := range all {
		if state.StatusAt(i, now) == event.InterruptPending {
			counts[i.Asked]++
		}
	}
	return counts
}

// show sets PendingInterrupts of a run that has ended with interrupts.
func (c pendingCounts) show(v *event.Run) {
	if v.Status == event.StatusWaiting {
		v.PendingInterrupts = new(c[v.RunID])
	}
}

// showPending sets PendingInterrupts of the runs that have ended with interrupts. The caller must not hold the lock.
func showPending(s *state.State, runs []event.Run) error {
	threads := make(map[event.ThreadID]pendingCounts)
	for i := range runs {
		v := &runs[i]
		if v.Status == event.StatusWaiting && threads[v.ThreadID] == nil {
			err := s.Lookup(func() error {
				head, err := s.FindThread(v.ThreadID)
				if err != nil {
					return err
				}
				all, err := s.LoadInterrupts(&head, v.ThreadID)
				threads[v.ThreadID] = countPending(all, s.ClockLocked().TimeOfDay())
				return err
			})
			if err != nil {
				return err
			}
		}
		threads[v.ThreadID].show(v)
	}
	return nil
}
