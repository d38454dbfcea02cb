package host

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/jsonrpc"
	"github.com/runlog/runlog/host/translation"
)

// turn is one piece of the agent's work: from a session/prompt to its response, or what the agent does without a prompt.
// It writes to one run, and to one more run for each interrupt that is resumed during the turn. This file begins a turn, sends the
// prompt, writes the end of the turn, and stops it.
type turn struct {
	h      *Host
	s      *session
	agent  *process
	native string          // the agent's own id for the session
	over   context.Context // ends with the turn
	close  context.CancelFunc
	// stuck is closed if the agent has ignored a stop, and other turns still need its process.
	stuck chan struct{}
	// releaseAgent says that this turn no longer needs the agent's process.
	releaseAgent func()

	mu          requestLock
	run         *heldRun           // the newest run
	openRequest *permissionRequest // the permission request that the client sees; nil: none
	stopped     bool               // the agent was asked to end the turn
	invalid     error              // a client's decision was invalid, so the turn was stopped; nil: none was
	ending      bool               // the agent has finished, so the turn raises no more interrupts
	done        bool               // the turn takes no more runs
	resumed     chan struct{}      // signals that a decision has brought the next run, or that the turn was given up
}

// task is what the host knows about a run's work.
type task struct {
	// prompt is the complete prompt. The log may have only a part of it. If it is nil, the prompt in the log
	// is complete.
	prompt json.RawMessage
	// record is the record of the session, if it was read already.
	record *record
	// orderly means that the run is new, and that the turn before it has left nothing unfinished.
	orderly bool
	// handed means that an earlier host has given the run's input to the agent.
	handed bool
}

// begin starts the work on a run. If the run has the decision for which the session's turn waits, that turn gets it. Otherwise the
// run gets a new turn.
func (h *Host) begin(run *heldRun, job task) {
	if t := run.session.currentTurn(); t != nil {
		if run.input.Answers() && t.applyDecision(run) {
			return
		}
		// The cluster has cancelled the open interrupt in order to start this run. The waiting turn will get no decision, so it ends.
		if t.cancelledFor(run) {
			t.leave()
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
func (h *Host) work(run *heldRun, job task) (err error) {
	s := run.session
	defer h.reserveSession(s)()
	// Wait for the end of the previous turn: s.idle holds a token while no turn is running. If the agent ignores the stop of that
	// turn (stuck), this run fails instead of waiting for ever.
	var stuck <-chan struct{}
	if t := s.currentTurn(); t != nil {
		stuck = t.stuck
	}
	select {
	case <-s.idle:
		defer func() { s.idle <- struct{}{} }()
		if job.orderly {
			run.scribe = s.nextScribe(run.id(), run.handle.Epoch())
		}
	case <-stuck:
		return run.fail(codeAgentUnavailable, errStuck)
	case <-run.ctx.Done():
	}
	// Earlier runs may have left messages or tool calls unfinished. recall reads them from the log, and closes them.
	if !job.orderly {
		err = recall(h.ctx, h.cfg.Client, run)
	}
	var agent *process
	var prompt json.RawMessage
	if err == nil && run.ctx.Err() == nil {
		agent, prompt, err = h.prepare(run, job)
	}
	if errors.Is(err, client.ErrCancelRequested) {
		run.stop(err)
	}
	if err != nil && run.ctx.Err() == nil {
		h.log.Warn("the agent cannot work on a run", "run", run.id(), "error", err)
		code := codeAgentUnavailable
		if f, ok := errors.AsType[*failure](err); ok {
			code = f.code
		}
		return run.fail(code, err)
	}
	// markHanded records in the log that the agent is about to get the input, so that a later host does not send it again. The run
	// can be cancelled or lost during that write, so its context is checked before and after.
	if run.ctx.Err() != nil || run.markHanded(s.nativeID()) != nil || run.ctx.Err() != nil {
		run.endAfterStop()
		return nil
	}
	return h.prompt(agent, run, prompt)
}

// prompt sends a prompt to the agent, and writes the agent's output to the run.
func (h *Host) prompt(agent *process, run *heldRun, prompt json.RawMessage) error {
	s := run.session
	t := h.newTurn(agent, run)
	defer t.end()
	var last atomic.Pointer[heldRun] // the run that was open when the response came; later updates belong to the next turn
	response, err := agent.Call(h.ctx, "session/prompt", map[string]any{"sessionId": t.native, "prompt": prompt}, func(json.RawMessage) { last.Store(s.detach()) })
	// The prompt has brought the agent the earlier conversation, so later prompts need not.
	if err == nil && run.bringsHistory && !t.isStopped() {
		if _, err := h.records.change(h.ctx, s, func(r *record) { r.NeedsHistory = false }); err != nil {
			h.log.Warn("the agent will get the conversation again", "session", s.id, "error", err)
		}
	}
	return t.conclude(last.Load(), response, err)
}

// newTurn begins a turn with its first run. The caller has taken the token from s.idle, and must end the turn.
func (h *Host) newTurn(agent *process, run *heldRun) *turn {
	t := &turn{h: h, s: run.session, agent: agent, native: run.session.nativeID(), mu: newRequestLock(), resumed: make(chan struct{}, 1)}
	t.over, t.close = context.WithCancel(h.ctx)
	h.runningTurns.Add(1)
	h.unstuckTurns.Add(1)
	t.stuck, t.releaseAgent = make(chan struct{}), sync.OnceFunc(func() { h.unstuckTurns.Add(-1) })
	t.mu.Lock()
	defer t.mu.Unlock()
	t.s.setTurn(t)
	t.attachRun(run)
	t.raiseInterrupt()
	return t
}

// attachRun sends the updates to a run from now on, and watches the run's lease. The caller holds t.mu.
func (t *turn) attachRun(run *heldRun) {
	t.run = run
	context.AfterFunc(run.ctx, func() {
		switch cause := context.Cause(run.ctx); {
		case errors.Is(cause, client.ErrCancelRequested):
			t.stop()
		case errors.Is(cause, context.Canceled): // the run ended normally
		default:
			run.writer.stop(cause) // the run belongs to another host, or has ended
			t.stop()
		}
	})
	if t.stopped {
		run.write(markStop)
	}
	t.s.flush(run, true)
}

// conclude ends the turn's last run with the agent's response. run is nil if no run was open when the response came.
func (t *turn) conclude(run *heldRun, response json.RawMessage, err error) error {
	if t.h.ctx.Err() != nil {
		return nil // the run was released
	}
	if run == nil {
		if run = t.withdrawInterrupt(err); run == nil {
			return nil
		}
	}
	t.mu.Lock()
	t.done = true
	stopped, invalid := t.stopped, t.invalid
	t.mu.Unlock()
	cause := context.Cause(run.ctx)
	switch {
	case cause != nil && !errors.Is(cause, client.ErrCancelRequested):
		// The host has lost the lease, or the cluster has ended the run. Nothing more is written.
		run.endAfterStop()
		return cause
	case invalid != nil:
		return run.fail(codeInvalidDecision, invalid)
	case stopped || cause != nil:
		// The turn was stopped. It ends as cancelled below, whatever the agent has responded.
		run.write(markStop)
	case errors.Is(err, jsonrpc.ErrClosed):
		return run.fail("agent_failed", errors.New("the agent ended before it had answered: "+err.Error()))
	case err != nil:
		return run.fail("agent_failed", err)
	}
	return run.finish(func(s *translation.Scribe) []event.Event { return s.Finish(run.thread(), response) })
}

// end detaches the turn, so that nobody can reach it any more.
func (t *turn) end() {
	t.mu.Lock()
	t.done = true
	if t.stopped {
		t.dismiss()
	}
	t.mu.Unlock()
	t.s.setTurn(nil)
	t.close()
	t.releaseAgent()
	t.h.runningTurns.Add(-1)
}

// cancelTimeout is how long the agent can take to end a stopped turn. Later, the cluster ends the run.
const cancelTimeout = 10 * time.Second

var errStuck = errors.New("the agent has not ended the stopped turn of this session. It restarts when the turns of the other sessions have ended")

// markStop tells a run's scribe, which translates the agent's updates, that the turn was stopped. It writes no event.
func markStop(s *translation.Scribe) []event.Event {
	s.Stop()
	return nil
}

// stop asks the agent to end the turn.
func (t *turn) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopLocked()
}

func (t *turn) stopLocked() {
	if t.stopped || t.done {
		return
	}
	t.stopped = true
	t.run.write(markStop)
	t.h.spawn(t.repeatCancel)
}

// repeatCancel sends session/cancel until the turn ends. An agent ignores one that overtakes the prompt. If the turn does not
// end, the agent's process is stopped as soon as no other turn needs it. Until then, the session's prompts fail.
func (t *turn) repeatCancel() {
	reportStuck := sync.OnceFunc(func() { close(t.stuck) })
	for began := time.Now(); ; {
		_ = t.agent.Notify("session/cancel", map[string]string{"sessionId": t.native}) // the agent may have ended
		t.mu.Lock()
		t.dismiss() // after the cancel, so that the agent does not take the responses for rejections
		t.mu.Unlock()
		t.s.signalActivity()
		select {
		case <-t.over.Done():
			return
		case <-time.After(time.Second):
		}
		if time.Since(began) <= cancelTimeout || t.isEnding() {
			continue
		}
		// The agent ignores the stop. All sessions share its process, so it is killed only when no turn is left that still works.
		t.releaseAgent()
		if t.h.unstuckTurns.Load() == 0 {
			t.h.log.Warn("the agent did not end a cancelled turn, so its process is stopped", "session", t.s.id)
			t.agent.kill()
			return
		}
		reportStuck()
	}
}

func (t *turn) isStopped() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stopped
}

func (t *turn) isEnding() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ending || t.done
}
