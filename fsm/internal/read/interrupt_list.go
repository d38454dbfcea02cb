package read

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The list of interrupts across threads, such as all approvals that are pending for the agent "support". The stored interrupts give
// the candidates, and the events of the runs give their content. Of a stored interrupt, RaisingRun is the id of the run that has raised
// it, and RaisedBy the stream id of that run. Index is its position among that run's interrupts.

// Interrupts returns a page of the interrupts of those threads that visible accepts. It does not set their ToolCall. The page
// is full at the limit, or after [reads.MaxInterruptPageBytes]. It has one further interrupt if more follow. cursors has the cursor
// after each interrupt. If q.Cursor is not one of these, the error is [reads.ErrBadCursor].
func (rd *ThreadReader) Interrupts(ctx context.Context, q event.InterruptQuery, visible func(event.ThreadID) bool) (page []event.ListedInterrupt, cursors []string, err error) {
	after, err := parseInterruptCursor(q.Cursor)
	if err != nil {
		return nil, nil, err
	}
	status := cmp.Or(q.Status, event.InterruptPending)
	candidates, err := interruptsWithStatus(rd.state, q.ThreadID, status, after)
	if err != nil {
		return nil, nil, rd.state.StopIfDamaged(err)
	}
	limit := min(cmp.Or(q.Limit, event.DefaultRunLimit), event.MaxRunLimit)
	var interrupted *stored.Run // of the last candidate; nil if it was deleted a moment ago
	size := 0
	for n, i := range candidates {
		// The candidates are sorted by their runs, so each run is read only once.
		if n == 0 || candidates[n-1].RaisedBy != i.RaisedBy {
			interrupted, err = headUnlessDeleted(rd.state, i.RaisingRun)
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			break
		}
		if interrupted == nil || !matchesInterruptedRun(interrupted, &q) || !visible(interrupted.Thread) {
			continue
		}
		var v *event.ListedInterrupt
		// An interrupt from before LevelRetries is stored without its expiry, which only its event has. So the status is checked
		// again after that event was read.
		if v, err = listedInterrupt(ctx, rd.state, interrupted, i); err != nil {
			break
		}
		if v == nil || v.Status != status {
			continue
		}
		page, cursors = append(page, *v), append(cursors, interruptCursor(i))
		if len(page) > limit || size > reads.MaxInterruptPageBytes {
			break
		}
		size += v.Size()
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

func headUnlessDeleted(s *state.State, id event.RunID) (*stored.Run, error) {
	read, err := UnlessDeleted(s, id)
	if read == nil {
		return nil, err
	}
	defer read.Close()
	return read.Run, nil
}

// matchesInterruptedRun reports whether the run that has raised an interrupt passes the filters of a query.
func matchesInterruptedRun(r *stored.Run, q *event.InterruptQuery) bool {
	return strings.HasPrefix(string(r.Thread), q.Prefix) && (q.Agent == "" || q.Agent == r.Agent())
}

// listedInterrupt returns an interrupt as a list shows it, with the content and the decision that only the runs' events have.
// It returns nil if the interrupted run was deleted a moment ago.
func listedInterrupt(ctx context.Context, s *state.State, interrupted *stored.Run, i *stored.Interrupt) (*event.ListedInterrupt, error) {
	v := &event.ListedInterrupt{ThreadID: interrupted.Thread, Agent: interrupted.Agent(), AskedAt: interrupted.EndedAt}
	// viewInterrupt reads the events that this node has, and queues those that are only in the archive.
	var downloads wantedEvents
	defer downloads.release()
	t, err := NewThreadSnapshot(s, interrupted.Thread)
	if err != nil {
		return nil, err
	}
	t.wanted = &downloads
	err = t.viewInterrupt(ctx, i, &v.Interrupt)
	t.Close() // a download must not hold a view of Badger
	if err != nil {
		return nil, err
	}
	if err := downloads.finish(ctx); err != nil || v.Interrupt.Interrupt == nil {
		return nil, err
	}
	return v, nil
}

func interruptCursor(i *stored.Interrupt) string { return fmt.Sprintf("%s.%d", i.RaisedBy, i.Index) }

// parseInterruptCursor returns an interrupt that has only the fields by which the list is sorted, or nil for the first page.
func parseInterruptCursor(cursor string) (*stored.Interrupt, error) {
	if cursor == "" {
		return nil, nil
	}
	run, number, _ := strings.Cut(cursor, ".")
	sid, sidErr := stored.ParseStreamID(run)
	index, err := strconv.ParseUint(number, 10, 64)
	if sidErr != nil || err != nil {
		return nil, reads.ErrBadCursor
	}
	return &stored.Interrupt{RaisedBy: sid, Index: index}, nil
}
