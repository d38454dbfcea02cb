package acphost

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
)

// turn is one piece of the agent's work: from a session/prompt to its response, or what the agent does without a prompt.
// It writes to one run, and to one more run for each interrupt that is resumed during the turn. This file has its life from
// the prompt to the last event.
//
// When the agent requests a permission, the turn ends its run with an interrupt. The client's decision begins the next run. A
// scribe ([translation.Scribe]) translates the agent's updates into the events of one run.
type turn struct {
	host      *Host
	session   *session
	agent     *process
	nativeID  string          // the agent's own id for the session
	ctx       context.Context // ends with the turn
	cancelCtx context.CancelFunc
	// stuck is closed if the agent has ignored a stop, and its process cannot be killed because other turns still need it. The
	// session's next prompts then fail instead of waiting for ever.
	stuck chan struct{}
	// releaseAgent says that this turn no longer needs the agent's process, because it has ended or is stuck. It takes the turn
	// out of Host.unstuckTurns. A stuck turn kills the process only if that count is 0.
	releaseAgent func()

	mu              channelMutex
	run             *heldRun           // the newest run
	openRequest     *permissionRequest // the permission request that the client sees; nil: none
	stopped         bool               // the agent was asked to end the turn
	invalidDecision error              // a client's decision was invalid, so the turn was stopped; nil: none was
	agentFinished   bool               // the agent has finished, so the turn raises no more interrupts
	closed          bool               // the turn takes no more runs
	resumed         chan struct{}      // signals that a decision has brought the next run, or that the turn was given up
}

// prompt sends a prompt to the agent, and writes the agent's output to the run.
func (h *Host) prompt(agent *process, run *heldRun, prompt json.RawMessage) error {
	s := run.session
	t := h.newTurn(agent, run)
	defer t.end()
	// The updates that follow the response belong to the next turn, so the run is detached before the next message is read.
	// detach stops the session's updates to its open run, and returns that run, or nil.
	var runAtResponse atomic.Pointer[heldRun]
	onResponse := func(json.RawMessage) { runAtResponse.Store(s.detach()) }
	response, err := agent.Call(h.ctx, "session/prompt", map[string]any{"sessionId": t.nativeID, "prompt": prompt}, onResponse)
	// The prompt has brought the agent the earlier conversation, so later prompts need not.
	if err == nil && run.bringsHistory && !t.isStopped() {
		if _, err := h.records.change(h.ctx, s, func(r *record) { r.NeedsHistory = false }); err != nil {
			h.log.Warn("the agent will get the conversation again", "session", s.id, "error", err)
		}
	}
	return t.conclude(runAtResponse.Load(), response, err)
}

// newTurn begins a turn with its first run. The caller holds the session's turnLock, and must end the turn.
func (h *Host) newTurn(agent *process, run *heldRun) *turn {
	t := &turn{
		host:         h,
		session:      run.session,
		agent:        agent,
		nativeID:     run.session.nativeID(),
		stuck:        make(chan struct{}),
		releaseAgent: sync.OnceFunc(func() { h.unstuckTurns.Add(-1) }),
		mu:           newChannelMutex(),
		resumed:      make(chan struct{}, 1),
	}
	t.ctx, t.cancelCtx = context.WithCancel(h.ctx)
	h.runningTurns.Add(1)
	h.unstuckTurns.Add(1)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.session.setTurn(t)
	t.attachRun(run)
	t.raiseInterrupt() // only if a permission request is waiting already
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
		run.write(markStop) // this writes no event. It tells the run's scribe that the turn was stopped
	}
	t.session.attach(run)
}

// conclude ends the turn's last run with the agent's response. run is nil if no run was open when the response came.
func (t *turn) conclude(run *heldRun, response json.RawMessage, err error) error {
	if t.host.ctx.Err() != nil {
		return nil // the run was released
	}
	if run == nil {
		// Usually an interrupt is pending. Cancelling it creates one more run, which can take the end of the turn.
		run = t.withdrawInterrupt(err)
	}
	if run == nil {
		return nil
	}
	return t.endLastRun(run, response, err)
}

// endLastRun writes the outcome of the turn to its last run.
func (t *turn) endLastRun(run *heldRun, response json.RawMessage, err error) error {
	t.mu.Lock()
	t.closed = true
	stopped, invalid := t.stopped, t.invalidDecision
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
	t.closed = true
	if t.stopped {
		t.cancelPermissionRequests()
	}
	t.mu.Unlock()
	t.session.setTurn(nil)
	t.cancelCtx()
	t.releaseAgent()
	t.host.runningTurns.Add(-1)
}
