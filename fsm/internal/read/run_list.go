package read

import (
	"cmp"
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
)

// This file serves the pages of the list of runs, and checks the filters of a query. A [lister] gives the candidates in order of
// creation, and [matches] decides which of them are listed.

// Runs lists runs in order of creation, the newest first if q does not say otherwise. A page shows one moment. If a run
// is created between two pages, it may be missing, but no run is listed twice.
//
// Filters for a holder or a lease apply only to open runs, unless q.Status is an end status, because the lease of an
// ended run has no meaning. Only the leader can evaluate q.ExpiresWithinMs: see [RunReader.RunsAmong].
//
// next is the cursor of the next page. It is empty on the last page. If a cursor does not come from a list, the error
// is [reads.ErrBadCursor].
func (rd *RunReader) Runs(ctx context.Context, q event.RunQuery) (runs []event.Run, next string, err error) {
	return listPage(ctx, rd.state, q, nil, nil)
}

// RunsAmong is [RunReader.Runs] for the given runs only, and only if they still have the given epochs. What the leader
// said about their leases is true only for these epochs.
func (rd *RunReader) RunsAmong(ctx context.Context, q event.RunQuery, among map[event.RunID]event.Epoch) (runs []event.Run, next string, err error) {
	// For listPage, nil would mean all runs. Here it means none.
	if among == nil {
		among = map[event.RunID]event.Epoch{}
	}
	q.ExpiresWithinMs = nil
	return listPage(ctx, rd.state, q, among, nil)
}

// Selects is a further filter of a list.
type Selects func(ListedRun) (bool, error)

// RunsWhere is [RunReader.Runs] for only those runs that also pass selects.
func RunsWhere(ctx context.Context, s *state.State, q event.RunQuery, selects Selects) (runs []event.Run, next string, err error) {
	return listPage(ctx, s, q, nil, selects)
}

// listPage reads one page. If among is not nil, it lists only these runs, and only at these epochs. selects can be nil.
func listPage(ctx context.Context, s *state.State, q event.RunQuery, among map[event.RunID]event.Epoch, selects Selects) (runs []event.Run, next string, err error) {
	limit := q.Limit
	if limit <= 0 {
		limit = event.DefaultRunLimit
	}
	limit = min(limit, event.MaxRunLimit)
	var after stored.StreamID
	if q.Cursor != "" {
		if after, err = stored.ParseStreamID(q.Cursor); err != nil {
			return nil, "", reads.ErrBadCursor
		}
	}
	l, err := newLister(s, &q, after, among)
	if err != nil {
		return nil, "", s.StopIfDamaged(err)
	}
	defer l.Close()
	var last stored.StreamID
	var failure error
	err = l.each(ctx, func(r *stored.Run) bool {
		if !matches(r, &q) || among != nil && among[r.ID] != r.Epoch {
			return true
		}
		if selects != nil {
			var isSelected bool
			if isSelected, failure = selects(ListedRun{Run: r}); !isSelected {
				return failure == nil
			}
		}
		v := viewOf(s, r)
		// What a run waits for is known only in its view, so matches has only checked that it waits.
		if q.Wait != "" && v.Wait.For != q.Wait {
			return true
		}
		if len(runs) == limit {
			next = last.String()
			return false
		}
		v.Open = nil // lists omit this field
		if r.Error != nil {
			v.Error = new(*r.Error)
		}
		runs = append(runs, *v)
		// Count the metadata in the request's memory budget. If the budget has no room, the request fails.
		last, failure = r.SID, memory.Keep(ctx, len(v.Metadata))
		return failure == nil
	})
	if err = cmp.Or(err, failure); err == nil {
		err = showPending(s, runs) // adds the pending interrupts
	}
	return runs, next, s.StopIfDamaged(err)
}

// matches reports whether a run passes the filters of a query. Each line of the case is a reason to reject it. No run matches
// ExpiresWithinMs here, because only the leader knows when leases expire.
func matches(r *stored.Run, q *event.RunQuery) bool {
	switch {
	case q.Status != "" && r.Status != q.Status,
		openOnly(q) && r.Ended(),
		q.Holder != "" && r.Holder != q.Holder,
		q.ThreadID != "" && r.Thread != q.ThreadID,
		q.ParentRunID != "" && r.Parent != q.ParentRunID,
		!q.HasPrefixes(r.ID, r.Thread),
		!stored.MatchesLease(r.Lease, q.Lease),
		q.Agent != "" && r.Agent() != q.Agent,
		q.Caller != "" && r.Dispatch.OrZero().Caller != q.Caller,
		q.Wait != "" && !r.Waits(),
		!reads.InPeriod(r.Recorded.Start(r.StartedAt), q.Since, q.Until),
		q.MinDurationMs > 0 && !hasLasted(r, q.MinDurationMs),
		q.OnlyFailedChildren && isUnfailedChild(r),
		!q.Metadata.Match(r.Metadata),
		q.ExpiresWithinMs != nil:
		return false
	}
	return true
}

func hasLasted(r *stored.Run, minMs int64) bool {
	ms, isKnown := r.Recorded.Duration(int64(cmp.Or(r.EndedAt, r.UpdatedAt) - r.StartedAt))
	return isKnown && ms >= minMs
}

// isUnfailedChild reports whether a run is a child that has not failed.
func isUnfailedChild(r *stored.Run) bool { return r.Dispatch.OrZero().Caller != "" && !r.Failed() }

// openOnly reports whether a query can match only open runs.
func openOnly(q *event.RunQuery) bool {
	return q.Status == event.StatusRunning || q.Status == "" && (q.Holder != "" || q.Lease != "" || q.Wait != "")
}
