package acphost

import (
	"errors"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// This file takes over a run that has no host, which takeover_watcher.go has found. The host acquires the run's lease, and then
// either continues the run or ends it.

// maxEpochs is how many hosts can try a run before it ends with an error. The run's request may be what kills them.
const maxEpochs = 10

// takeOver acquires a run and works on it, unless another host has it.
func (h *Host) takeOver(id event.RunID) {
	if h.stopping.Load() || !mayTakeOver(h, id) {
		return
	}
	entry := h.reserveAfterOthers(id)
	if entry == nil {
		return
	}
	// A run can be the retry of a failed run. This agent cannot continue a retry, but only the holder of its lease can end it. So
	// Retries lets this host acquire it, and resume ends it.
	handle, err := h.cfg.Client.Takeover(h.ctx, id, client.Takeover{Holder: h.cfg.Name, LeaseMs: h.cfg.LeaseMs, Retries: true})
	if err != nil {
		h.activeRuns.remove(entry, err)
		if !errors.Is(err, event.ErrLeaseHeld) && !errors.Is(err, event.ErrRunEnded) && !errors.Is(err, event.ErrNotReady) {
			h.log.Warn("a run was not taken over", "run", id, "error", err)
		}
		return
	}
	h.resume(entry, handle)
}

// mayTakeOver reads a run, and reports whether it needs a host and this host may work on it.
func mayTakeOver(h *Host, id event.RunID) bool {
	// viewNow makes the read linearizable.
	run, err := h.cfg.Client.Run(h.ctx, id, viewNow)
	// An error of the read is handled below, after these two checks.
	if run.Agent != "" {
		return false // it is for the hosts that claim that name
	}
	if run.Wait != nil && run.Wait.For != event.WaitHost {
		return false // it is queued, for example; the change feed reports when it is ready
	}
	if err == nil && !run.Ended {
		err = h.mayExecute(run)
	}
	if err != nil && h.ctx.Err() == nil {
		h.log.Warn("a run is not taken over", "run", id, "error", err)
	}
	return err == nil && !run.Ended
}

// reserveAfterOthers enters a run into activeRuns, so that only one goroutine of this host tries to acquire it. If another one is
// trying already, it waits until that attempt has failed. Such an attempt may have found the lease still held, a moment before it
// expired. The result is nil if another attempt has succeeded, or if the host stops.
func (h *Host) reserveAfterOthers(id event.RunID) *activeRun {
	for !h.stopping.Load() && h.ctx.Err() == nil {
		entry, free := h.activeRuns.reserve(id)
		if free {
			return entry
		}
		if entry.wait(h.ctx) == nil { // the other attempt has acquired the run
			break
		}
	}
	return nil
}

var errOtherClientsRun = errors.New("another client has created the run; --accept-runs allows the agent to answer it")

// errRetry ends the retry of a run. An agent that speaks ACP has no steps, so the same prompt would repeat its effects.
var errRetry = errors.New("this agent cannot continue a failed run; send it a new message")

// mayExecute returns nil if the agent may work on a run. Without AcceptRuns, a host must have created the run. A session is a
// conversation with the agent, stored as one thread.
func (h *Host) mayExecute(run event.Run) error {
	threadSession := h.sessions.getOrCreate(run.ThreadID)
	// Load the stored record of the thread's ACP session. fromHost checks the run's signature with the session's key.
	if _, err := h.records.load(h.ctx, threadSession); err != nil || h.cfg.AcceptRuns {
		return err
	}
	in, err := inputOf(h.ctx, h.cfg.Client, run.RunID)
	if err == nil && !threadSession.fromHost(run, in) {
		err = errOtherClientsRun
	}
	return err
}

// resume works on a run that existed before this host acquired it. It either continues the run, or ends it.
func (h *Host) resume(entry *activeRun, handle *client.Handle) {
	run := handle.Run()
	// The run's first events have its input, and show whether the agent of an earlier host has got it.
	runProgress, err := progressOf(h.ctx, h.cfg.Client, run)
	held := h.newHeldRun(entry, handle, runProgress.input)
	h.activeRuns.setAcquired(entry, held)
	if run.RetryOf != "" {
		if err := held.fail(event.CodeNotRetryable, errRetry); err != nil && h.ctx.Err() == nil {
			h.log.Warn("a retry could not be ended", "run", run.RunID, "error", err)
		}
		return
	}
	if err == nil {
		// Check the creator, because not all runs come from takeOver. When the host creates the run for a prompt and finds that
		// it exists already, it calls resume, too. Another client can have created a run with that id.
		err = h.mayExecute(run)
	}
	// A background run has what the agent did without a prompt, so there is no request to finish. The exception is a run that
	// brings the decision on an interrupt (Resumes).
	background := isBackgroundRun(run) && !runProgress.input.Resumes()
	if err == nil && !background && !givesUp(&h.cfg, run, runProgress) {
		h.log.Info("a run is continued", "run", run.RunID, "epoch", run.Epoch, "interrupted", runProgress.agentGotInput)
		h.begin(held, task{agentGotInput: runProgress.agentGotInput})
		return
	}
	h.log.Info("a run whose host died is ended", "run", run.RunID, "epoch", run.Epoch, "error", err)
	if err := h.abandon(held, background); err != nil && h.ctx.Err() == nil {
		h.log.Warn("a run whose host died could not be ended", "run", run.RunID, "error", err)
	}
}

// givesUp reports whether a run must fail, because the agent of an earlier host has got its input, and either the configuration
// forbids another attempt or too many hosts have tried.
func givesUp(cfg *Config, run event.Run, runProgress progress) bool {
	return runProgress.agentGotInput && (cfg.Interrupted == Fail || run.Epoch.Leases() >= maxEpochs)
}

// abandon ends a run whose host died. It does not release the run to let the cluster end it: a released run is free,
// and the next host would take it over before the cluster can end it.
func (h *Host) abandon(run *heldRun, background bool) error {
	err := closeUnfinishedWork(h.ctx, h.cfg.Client, run)
	switch {
	case err != nil:
		h.log.Warn("the calls of a run that ends are not marked as interrupted", "run", run.id(), "error", err)
	case run.ctx.Err() != nil: // the run was cancelled, or another host has it
		run.endAfterStop()
		return nil
	case background && run.scribe.CutOff() == "":
		// No tool call that may have had an effect was cut off, and nobody waits for a response. So the run counts as completed.
		return run.finish(func(s *translation.Scribe) []event.Event { return s.Finish(run.thread(), nil) })
	}
	return run.fail(event.CodeHostLost, errors.New("the host of this run died"))
}
