package acphost

import (
	"encoding/json"
	"errors"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// This file begins the work on a run that this host holds. The run either continues the turn that waits for its decision, or
// gets a new turn as soon as the previous one has ended.
//
// A turn is the agent's work from a prompt to its response. A session has one turn at a time. If the agent requests a permission,
// the run ends with an interrupt, but the turn waits. The next run brings the decision, and the same turn goes on in that run.

// task is what the host knows about a run's work.
type task struct {
	// prompt is the complete prompt. The log may have only a part of it. If it is nil, the prompt in the log
	// is complete.
	prompt json.RawMessage
	// record has what is needed to open the session in the agent. It is nil if it was not read yet.
	record *record
	// needsNoCleanup means that the run is new, and that the turn before it has left nothing unfinished.
	needsNoCleanup bool
	// agentGotInput means that an earlier host has given the run's input to the agent.
	agentGotInput bool
}

// begin starts the work on a run. If the run has the decision for which the session's turn waits, that turn gets it. Otherwise the
// run gets a new turn.
func (h *Host) begin(run *heldRun, job task) {
	if t := run.session.currentTurn(); t != nil {
		// Resumes says that the input has only a decision, and no new prompt.
		if run.input.Resumes() && t.applyDecision(run) {
			return
		}
		// The cluster has cancelled the open interrupt in order to start this run. The waiting turn will get no decision, so it ends.
		if t.cancelledFor(run) {
			t.giveUp()
		}
		if t.openInterrupt() != "" { // the turn ends only after somebody has decided
			_ = run.fail(event.CodeThreadBusy, errors.New("the session waits for a decision on an interrupt")) // if this fails, the run no longer belongs to this host
			return
		}
	}
	if err := h.work(run, job); err != nil && h.ctx.Err() == nil {
		h.log.Warn("a run no longer belongs to this host", "run", run.id(), "error", err)
	}
}

// work lets the agent carry out a run's request, until the turn ends.
func (h *Host) work(run *heldRun, job task) error {
	s := run.session
	// Between prompts, a background turn can record what the agent sends. The reservation ends that turn, and prevents a new one.
	defer h.reserveSession(s)()
	// Wait for the end of the previous turn. Receiving from turnLock.free takes the lock.
	select {
	case <-s.turnLock.free:
		defer s.turnLock.unlock()
		// The scribe translates the agent's updates into events. After a clean turn, it can go on from the session's last scribe.
		if job.needsNoCleanup {
			run.scribe = s.nextScribe(run.id(), run.handle.Epoch())
		}
	case <-s.turnIsStuck():
		return run.fail(codeAgentUnavailable, errStuck)
	case <-run.ctx.Done():
		// The run was cancelled or lost during the wait. It goes on without the lock, but the agent gets no prompt.
	}
	agent, prompt, err := h.prepare(run, job)
	if errors.Is(err, client.ErrCancelRequested) {
		run.stop(err)
	}
	if err != nil && run.ctx.Err() == nil {
		h.log.Warn("the agent cannot work on a run", "run", run.id(), "error", err)
		return run.fail(failureCode(err), err)
	}
	// A run that was stopped, also during prepare, ends here.
	if !announceInput(run) {
		run.endAfterStop()
		return nil
	}
	return h.prompt(agent, run, prompt)
}

// turnIsStuck returns a channel that is closed if the agent ignores the stop of the current turn. Without a turn, it is nil.
func (s *session) turnIsStuck() <-chan struct{} {
	if t := s.currentTurn(); t != nil {
		return t.stuck
	}
	return nil
}

// announceInput records in the log that the agent is about to get the run's input, so that a later host does not send it again.
// It reports whether the agent may get the input. The run can be cancelled or lost before or during that write.
func announceInput(run *heldRun) bool {
	if run.ctx.Err() != nil {
		return false
	}
	err := run.markHanded(run.session.nativeID())
	return err == nil && run.ctx.Err() == nil
}
