package acphost

import (
	"encoding/json"
	"errors"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// This file creates the run for a prompt or a decision, with a lease for this host, and starts the work on it.

// headStart is how long [Host.markEarly] delays its append, so that the creation of the run reaches the log first.
const headStart = 1500 * time.Microsecond

// start creates a run and works on it. If the run exists already, the same request was sent again, and the
// client joins the run.
func (h *Host) start(n client.NewRun, job task) (joined bool, err error) {
	if h.stopping.Load() {
		return false, errStopped
	}
	in, err := translation.InputOf(wrapInput(n.Input))
	if err != nil {
		return false, err
	}
	entry, free := h.activeRuns.reserve(n.RunID)
	if !free {
		return true, entry.wait(h.ctx)
	}
	n.Holder, n.LeaseMs, n.TakeoverMs = h.cfg.Name, h.cfg.LeaseMs, &h.cfg.TakeoverMs
	marked := h.markEarly(n, job)
	handle, err := h.cfg.Client.Start(h.ctx, n)
	if errors.Is(err, event.ErrRunEnded) {
		h.activeRuns.remove(entry, nil)
		return true, nil
	}
	if err != nil {
		h.activeRuns.remove(entry, err)
		return false, err
	}
	if handle.Epoch().Leases() > 1 { // this is not the run's first lease, so an earlier host had the run
		h.spawn(func() { h.resume(entry, handle) })
		return true, nil
	}
	// Epochs are counted in cycles, and a run's first epoch is cycle*EpochsPerCycle + 1. Remember the cluster's cycle, so that
	// markEarly can predict that epoch for the next new run.
	h.cycle.Store(uint64(handle.Epoch() / event.EpochsPerCycle))
	run := h.newHeldRun(entry, handle, in)
	run.marked = marked
	h.activeRuns.setAcquired(entry, run)
	h.spawn(func() { h.begin(run, job) })
	return false, nil
}

// markEarly avoids the wait for a second Raft commit. Before the agent gets a run's input, the host must write the mark (the
// event acp.handed), which tells a later host that the agent may have acted. If the agent is ready, markEarly sends this mark
// directly after the request that creates the run, so that the log writes both together. It must guess the run's first epoch for
// that. If the append arrives before the creation or has the wrong epoch, it is rejected, and the mark is written later.
//
// The returned channel gets the result of the append. It is nil if no mark is sent.
func (h *Host) markEarly(n client.NewRun, job task) <-chan error {
	s := h.sessions.getOrCreate(n.ThreadID)
	// The agent is not ready if the last turn needs cleaning up, if it must first be told the conversation, if a turn is running,
	// or if it must first load the session.
	if !job.needsNoCleanup || job.record.NeedsHistory {
		return nil
	}
	if !s.turnLock.isFree() || !s.isCurrentIn(h.agent.running(), *job.record, h.cfg.Name) {
		return nil
	}
	marked := make(chan error, 1)
	first := event.Epoch(h.cycle.Load())*event.EpochsPerCycle + 1
	h.spawn(func() {
		time.Sleep(headStart)
		_, err := h.cfg.Client.Append(h.ctx, event.Batch{
			Run: n.RunID, Epoch: &first, Producer: &event.Producer{ID: event.ProducerID(n.Holder), Epoch: uint64(first)},
			Events: []event.Event{translation.Handed(job.record.Native)},
		})
		marked <- err
	})
	return marked
}

// wrapInput returns an input in the form that it has in RUN_STARTED.
func wrapInput(in json.RawMessage) json.RawMessage {
	return append(append([]byte(`{"input":`), in...), '}')
}
