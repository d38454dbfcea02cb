package read

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/state"
)

// WaitReader returns what runs wait for, as in this node's state: their inboxes and their calls. It can be called from any
// goroutine.
type WaitReader struct {
	state   *state.State
	watches *state.Watches
}

// NewWaitReader returns a reader of the inboxes and calls in s.
func NewWaitReader(s *state.State, w *state.Watches) WaitReader { return WaitReader{s, w} }

// Inbox returns the inbox of a run, the oldest entry first. A message that arrives while a run works becomes a queued run of its
// thread. The working run can take such a message and handle it itself. Its inbox has the queued runs for which that is possible.
func (rd *WaitReader) Inbox(_ context.Context, id event.RunID) (runs []reads.InboxRun, err error) {
	err = rd.state.Lookup(func() error {
		r, err := rd.state.FindRun(id)
		if err != nil {
			return err
		}
		for _, o := range rd.state.OpenRuns.Inbox(r.SID, rd.state.Active.Meta.Now) {
			runs = append(runs, reads.InboxRun{RunID: o.ID, Ordinal: o.Ordinal})
		}
		return nil
	})
	return runs, rd.state.StopIfDamaged(err)
}

// Called returns the run whose outcome is the result of a call. A call is how one run creates a child, and thread is the child's
// thread. That run is the child itself, or a later run that resumes or retries it. id is empty if that run is deleted or was
// never created. The call counts as ended then.
func (rd *WaitReader) Called(_ context.Context, thread event.ThreadID) (id event.RunID, ended bool, err error) {
	err = rd.state.Lookup(func() error {
		r, over, err := state.FindCall(rd.state, thread)
		if ended = over; r != nil && err == nil {
			id = r.ID
		}
		return err
	})
	return id, ended, rd.state.StopIfDamaged(err)
}

// FirstOfWork returns the first run of the work to which a run belongs. A work is one run together with the runs that resume or
// retry it. first is empty if that run is deleted, or if the work began before [command.LevelEndings].
func (rd *WaitReader) FirstOfWork(_ context.Context, id event.RunID) (first event.RunID, err error) {
	err = rd.state.Lookup(func() error {
		r, err := rd.state.FindRun(id)
		if err != nil {
			return err
		}
		candidate, err := rd.state.FindRun(r.Work())
		if errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrRunNotFound) {
			return nil
		}
		// The candidate is not the first run in two cases. It has resumed an interrupt itself (Resumes > 0), so the work began
		// earlier. Or it was created after r (SID.Order grows with each run), so it only reuses the id of a forgotten run.
		if err == nil && candidate.Resumes == 0 && candidate.SID.Order() <= r.SID.Order() {
			first = candidate.ID
		}
		return err
	})
	return first, rd.state.StopIfDamaged(err)
}

// WatchWaits returns a watch that wakes when the thread's queue changes, or when a call from it ends.
func (rd *WaitReader) WatchWaits(thread event.ThreadID) *state.Watch {
	return rd.watches.Watch(state.WatchedWaits(thread))
}
