package read

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// LeaseReader returns the holders of leases and locks, as in this node's state. HTTP requests use it, and so does the lessor,
// which is the leader's loop that expires leases and assigns runs. It can be called from any goroutine.
type LeaseReader struct {
	state   *state.State
	watches *state.Watches
}

// NewLeaseReader returns a reader of the leases and locks in s.
func NewLeaseReader(s *state.State, w *state.Watches) LeaseReader { return LeaseReader{s, w} }

// Leases returns all that a new lessor must know, as one list of views. If agents have settings, such as a pause, the first view
// has those and no lease. Then come all locks, and all open runs for which the lessor may have to act. If a run's head cannot be
// read, it is reported in unreadable and does not affect the others.
//
// There can be many runs, so the results are not all from the same moment. Changes in the meantime are also reported to
// fsm.Machine.OnLease.
func (rd *LeaseReader) Leases() (views []command.LeaseView, unreadable []error) {
	rd.state.Mu.RLock()
	open := slices.Clone(rd.state.OpenRuns.Order)
	if a := rd.state.Agents.Load(); a.Paused || len(a.Named) > 0 {
		views = append(views, state.AgentsView(rd.state))
	}
	for name, l := range rd.state.Locks {
		views = append(views, stored.LockView(name, l))
	}
	rd.state.Mu.RUnlock()
	for _, o := range open {
		v, err := rd.leaseOf(o)
		switch {
		case errors.Is(err, state.ErrClosed):
			return views, unreadable
		case err != nil:
			unreadable = append(unreadable, fmt.Errorf("run %s: %w", o.ID, err))
		// The lessor must watch this run, because it may have to expire, assign or end it.
		case v.Judged():
			views = append(views, v)
		}
	}
	return views, unreadable
}

// leaseOf returns the lease of an open run. If the run has ended, it returns the zero view.
func (rd *LeaseReader) leaseOf(o *stored.OpenRun) (v command.LeaseView, err error) {
	// Lookup calls the function under the state's read lock. It calls it again if data must first be loaded from the disk.
	err = rd.state.Lookup(func() error {
		if o.Gone {
			return nil
		}
		r, err := rd.state.RunOf(o.SID)
		if err == nil {
			v = state.LeaseView(r)
		}
		return err
	})
	return v, err
}

// ClosingBytes returns how many bytes the cluster would write to end the run now. It reads the run, so an unreadable
// run is found before its end is proposed.
func (rd *LeaseReader) ClosingBytes(ctx context.Context, id event.RunID, status event.Status) (uint64, error) {
	s, err := rd.state.ReadRun(id)
	if err != nil {
		return 0, err
	}
	defer s.Close()
	return s.Run.ClosingBytes(status, rd.state.Level()), nil
}

// Lock returns the holder of a lock. If there is none, ok is false.
func (rd *LeaseReader) Lock(name event.LockName) (view command.LeaseView, ok bool) {
	rd.state.Mu.RLock()
	defer rd.state.Mu.RUnlock()
	l := rd.state.Locks[name]
	if l == nil {
		return command.LeaseView{}, false
	}
	return stored.LockView(name, l), true
}

// WatchLock returns a watch that wakes when the lock is taken or freed.
func (rd *LeaseReader) WatchLock(name event.LockName) *state.Watch {
	return rd.watches.Watch(state.WatchedLock(name))
}

// HolderRuns returns the open runs of a holder whose leases were not released.
func (rd *LeaseReader) HolderRuns(holder event.HolderID) ([]command.LeaseView, error) {
	return rd.holderRuns(holder, func(o *stored.OpenRuns) []*stored.OpenRun { return o.Matching(&event.RunQuery{Holder: holder}, nil) })
}

// CancelledRuns is [LeaseReader.HolderRuns] for the runs with a requested cancel.
func (rd *LeaseReader) CancelledRuns(holder event.HolderID) ([]command.LeaseView, error) {
	return rd.holderRuns(holder, func(o *stored.OpenRuns) []*stored.OpenRun { return o.Cancelled(holder) })
}

// WatchCancels returns a watch that wakes when the cancel of a holder's run is requested.
func (rd *LeaseReader) WatchCancels(holder event.HolderID) *state.Watch {
	return rd.watches.Watch(state.WatchedHolder(holder))
}

func (rd *LeaseReader) holderRuns(holder event.HolderID, find func(*stored.OpenRuns) []*stored.OpenRun) (runs []command.LeaseView, err error) {
	var open []*stored.OpenRun
	err = rd.state.Lookup(func() error {
		open = find(&rd.state.OpenRuns)
		return nil
	})
	for _, o := range open {
		v, err := rd.leaseOf(o)
		if err != nil {
			return runs, rd.state.StopIfDamaged(fmt.Errorf("run %s: %w", o.ID, err))
		}
		// The lease can have changed since the list was made. HasSlot is true for a lease that is held or expired, but not released.
		if v.Holder == holder && v.State.HasSlot() {
			runs = append(runs, v)
		}
	}
	return runs, err
}
