package fsm

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

func leaseView(r *stored.Run) event.LeaseView {
	v := event.LeaseView{
		Run: r.ID, Ended: r.Ended(), Epoch: r.Epoch, Tail: r.Tail, Holder: r.Holder, LeaseMs: r.LeaseMs, State: r.Lease,
		TakeoverMs: r.TakeoverMs, CancelRequested: r.CancelRequested, CancelWithinMs: r.CancelWithinMs,
	}
	if r.WindowMs != nil && r.Lease == event.LeaseStateReleased {
		v.TakeoverMs = r.WindowMs
	}
	switch {
	case r.Dispatch.Unheard():
		v.TakeoverMs = nil // there is nothing to decide before its turn
	case r.Offered():
		v.Offer = event.Offer{Thread: r.Thread, Order: r.ClaimOrder(), Since: r.UpdatedAt, Key: r.LeaseKey(), Dispatch: r.Dispatch}
		if r.Dispatch != nil && r.Dispatch.KeepWaiting {
			v.TakeoverMs = nil
		}
	}
	return v
}

func agentsView(a *event.Agents) event.LeaseView { return event.LeaseView{Ended: true, Agents: a} }

// LeaseReader returns the holders of leases and locks, as in this node's state. The lessor and HTTP requests use it. It
// can be called from any goroutine.
type LeaseReader struct {
	state   *state
	watches *watches
}

// Leases returns the settings of agents if there are any, all locks, and all open runs for which the lessor may have to act. If
// a run's head cannot be read, it is reported in unreadable and does not affect the others.
//
// There can be many runs, so the results are not all from the same moment. Changes in the meantime are also reported to
// [Machine.OnLease].
func (rd *LeaseReader) Leases() (views []event.LeaseView, unreadable []error) {
	rd.state.mu.RLock()
	open := slices.Clone(rd.state.openRuns.Order)
	if a := rd.state.agents.Load(); a.Paused || len(a.Named) > 0 {
		views = append(views, agentsView(a))
	}
	for name, l := range rd.state.locks {
		views = append(views, stored.LockView(name, l))
	}
	rd.state.mu.RUnlock()
	for _, o := range open {
		v, err := rd.leaseOf(o)
		switch {
		case errors.Is(err, errClosed):
			return views, unreadable
		case err != nil:
			unreadable = append(unreadable, fmt.Errorf("run %s: %w", o.ID, err))
		case v.Judged():
			views = append(views, v)
		}
	}
	return views, unreadable
}

// leaseOf returns the lease of an open run. If the run has ended, it returns the zero view.
func (rd *LeaseReader) leaseOf(o *stored.OpenRun) (v event.LeaseView, err error) {
	err = rd.state.look(func() error {
		if o.Gone {
			return nil
		}
		r, err := rd.state.findRun(o.SID)
		if err == nil {
			v = leaseView(r)
		}
		return err
	})
	return v, err
}

// ClosingBytes returns how many bytes the cluster would write to end the run now. It reads the run, so an unreadable
// run is found before its end is proposed.
func (rd *LeaseReader) ClosingBytes(ctx context.Context, id event.RunID, status event.Status) (uint64, error) {
	s, err := rd.state.read(id)
	if err != nil {
		return 0, err
	}
	defer s.release()
	return s.run.ClosingBytes(status, rd.state.level()), nil
}

// Lock returns the holder of a lock. If there is none, ok is false.
func (rd *LeaseReader) Lock(name event.LockName) (view event.LeaseView, ok bool) {
	rd.state.mu.RLock()
	defer rd.state.mu.RUnlock()
	l := rd.state.locks[name]
	if l == nil {
		return event.LeaseView{}, false
	}
	return stored.LockView(name, l), true
}

// WatchLock returns a watch that wakes when the lock is taken or freed.
func (rd *LeaseReader) WatchLock(name event.LockName) *Watch {
	return rd.watches.watch(watchedLock(name))
}

// HolderRuns returns the open runs of a holder whose leases were not released.
func (rd *LeaseReader) HolderRuns(holder event.HolderID) ([]event.LeaseView, error) {
	return rd.holderRuns(holder, func(o *stored.OpenRuns) []*stored.OpenRun { return o.Matching(&event.RunQuery{Holder: holder}, nil) })
}

// CancelledRuns is [LeaseReader.HolderRuns] for the runs with a requested cancel.
func (rd *LeaseReader) CancelledRuns(holder event.HolderID) ([]event.LeaseView, error) {
	return rd.holderRuns(holder, func(o *stored.OpenRuns) []*stored.OpenRun { return o.Cancelled(holder) })
}

// WatchCancels returns a watch that wakes when the cancel of a holder's run is requested.
func (rd *LeaseReader) WatchCancels(holder event.HolderID) *Watch {
	return rd.watches.watch(watchedHolder(holder))
}

func (rd *LeaseReader) holderRuns(holder event.HolderID, find func(*stored.OpenRuns) []*stored.OpenRun) (runs []event.LeaseView, err error) {
	var open []*stored.OpenRun
	err = rd.state.look(func() error {
		open = find(&rd.state.openRuns)
		return nil
	})
	for _, o := range open {
		v, err := rd.leaseOf(o)
		if err != nil {
			return runs, rd.state.noteDamage(fmt.Errorf("run %s: %w", o.ID, err))
		}
		if v.Holder == holder && v.State.Placed() {
			runs = append(runs, v)
		}
	}
	return runs, err
}

// errClosers returns the error for closing events that a run does not accept. This is a fault in runlog.
func errClosers(r *stored.Run, reason string) error {
	return fmt.Errorf("run %s cannot be closed: %s", r.SID, reason)
}
