package host

import (
	"cmp"
	"errors"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/translation"
	"github.com/runlog/runlog/internal/sleep"
)

// This file finds the open runs of this agent that have no host, and takes them over. It follows the change feed, and
// also lists the runs periodically. The change feed also brings the cancels and the ends of runs, which are handled here too.

// maxEpochs is how many hosts can try a run before it ends with an error. The run's request may be what kills them.
const maxEpochs = 10

// recover works on runs that have no host: those that this host left when it died, those whose host was lost,
// and those that clients created without a host.
func (h *Host) recover() {
	for h.ctx.Err() == nil {
		if err := h.watch(); h.ctx.Err() == nil {
			h.log.Warn("the search for open runs begins again", "error", err)
		}
		_ = sleep.For(h.ctx, retryPause) // the loop ends with the context
	}
}

const (
	// attemptsInWindow is how often a host at least looks for a run without a host before the cluster ends it.
	attemptsInWindow = 3
	// maxAttemptPause limits the time between two attempts if the window is long, because a user waits for the run.
	maxAttemptPause = 20 * time.Second
)

// recoverPeriodically takes over the runs that still have no host. The change feed is not enough for that. It reports
// each lost host only once, and the attempt that follows can fail. It does not report a free concurrency slot of an
// agent, and does not report all runs after a pause.
func (h *Host) recoverPeriodically() {
	// The window is how long a run waits for a host. If this host gives its own runs none, the default window of released runs
	// decides, because those and the runs of other hosts still wait.
	window := time.Duration(cmp.Or(h.cfg.TakeoverMs, event.DefaultReleaseWindowMs)) * time.Millisecond
	every := min(max(window/attemptsInWindow, time.Second), maxAttemptPause)
	for sleep.For(h.ctx, every) == nil {
		for _, state := range []event.LeaseState{event.LeaseStateLapsed, event.LeaseStateReleased} {
			for run, err := range h.cfg.Client.Runs(h.ctx, event.RunQuery{Status: event.StatusRunning, Lease: state, Prefix: h.cfg.Prefix}) {
				if err == nil { // otherwise recover reports that the cluster does not respond
					h.handleOpenRun(run)
				}
			}
		}
		if !h.cfg.AcceptRuns {
			continue
		}
		// Runs that other clients have created, and that wait for their first host. A run with an Agent is for the hosts that claim
		// that name.
		for run, err := range h.cfg.Client.Runs(h.ctx, event.RunQuery{Status: event.StatusRunning, Wait: event.WaitHost, Prefix: h.cfg.Prefix}) {
			if err == nil && run.Agent == "" && run.Lease == nil {
				h.handleOpenRun(run)
			}
		}
	}
}

// watch first reads the tail of the changes, then lists the runs, then follows the changes from that tail. So
// it misses nothing.
func (h *Host) watch() error {
	tail, err := h.cfg.Client.ChangesTail(h.ctx)
	if err != nil {
		return err
	}
	for run, err := range h.cfg.Client.Runs(h.ctx, event.RunQuery{Status: event.StatusRunning}) {
		if err != nil {
			return err
		}
		h.handleOpenRun(run)
	}
	for change, err := range h.cfg.Client.Changes(h.ctx, client.ChangesFrom{Offset: tail}) {
		if err != nil {
			return err
		}
		if h.sessions.ours(change.ThreadID) {
			h.handleChange(change.Change)
		}
	}
	return h.ctx.Err()
}

// handleChange handles the change of a run in a session of this agent.
func (h *Host) handleChange(c event.Change) {
	var t *turn
	s := h.sessions.find(c.ThreadID)
	if s != nil {
		t = s.currentTurn()
	}
	switch c.Change {
	case event.ChangeCancelRequested:
		h.activeRuns.stop(c.RunID)
		if t != nil {
			// The cancel can meet a run that an interrupt has just ended. The turn then waits for a decision, and must be stopped too.
			h.spawn(func() {
				if interrupted, _ := interruptedRun(t.openInterrupt()); interrupted == c.RunID {
					t.stop()
				}
			})
		}
	case event.ChangeLapsed, event.ChangeReleased:
		if c.Epoch == 0 { // the run has waited, and is ready for its first host
			h.accept(c.RunID, c.ThreadID)
		} else {
			h.spawn(func() { h.takeOver(c.RunID) })
		}
	case event.ChangeCreated, event.ChangeAcquired:
		// A run without a holder comes from another client, unless it is one that hosts write for themselves (hostRunKind).
		if c.Holder == "" && hostRunKind(c.ThreadID, c.RunID) == "" {
			h.accept(c.RunID, c.ThreadID)
		}
		// Another host works in a session in which this host has a turn. It may have got the decision that this turn waits for.
		if c.Holder != "" && c.Holder != h.cfg.Name && t != nil {
			h.spawn(t.checkInterrupt)
		}
	case event.ChangeEnded:
		// A cancelled turn can leave a pending interrupt, which afterStop closes. afterStop itself writes the cancelled runs of the
		// kind "stopped", so these need nothing more.
		if c.Status == event.StatusCancelled && hostRunKind(c.ThreadID, c.RunID) != "stopped" {
			h.spawn(func() { h.afterStop(h.ctx, h.sessions.get(c.ThreadID)) })
		}
		// The thread is free now, so updates that the agent has sent without a prompt can be written.
		if s != nil {
			h.spawn(func() { h.wakeRecorder(s) })
		}
	}
}

// handleOpenRun handles an open run from a list.
func (h *Host) handleOpenRun(run event.Run) {
	switch {
	case !h.sessions.ours(run.ThreadID), run.RunID == recordRun(run.ThreadID):
		// The run is of another agent, or is the first run of a session, which only stores the session's record.
	case run.Lease == nil:
		h.accept(run.RunID, run.ThreadID)
	case run.Lease.Holder == h.cfg.Name, run.Lease.State != event.LeaseStateHeld:
		// The lease is in this host's name, perhaps from before a restart. Or it has expired or was released.
		h.spawn(func() { h.takeOver(run.RunID) })
	}
}

// accept works on a run that a client created without a host. The host whose agent has the session tries
// first, so that the conversation need not move to another host.
func (h *Host) accept(run event.RunID, thread event.ThreadID) {
	if !h.cfg.AcceptRuns {
		h.log.Warn("a run that another client created is not served; --accept-runs allows it", "run", run)
		return
	}
	h.spawn(func() {
		r, err := h.records.load(h.ctx, h.sessions.get(thread))
		if err != nil {
			h.log.Warn("a run that belongs to no session is not served", "run", run, "error", err)
			return
		}
		if r.Host != h.cfg.Name {
			select {
			case <-time.After(time.Duration(h.cfg.LeaseMs) * time.Millisecond):
			case <-h.ctx.Done():
				return
			}
		}
		h.takeOver(run)
	})
}

// takeOver acquires a run and works on it, unless another host has it.
func (h *Host) takeOver(id event.RunID) {
	if h.stopping.Load() {
		return
	}
	run, err := h.cfg.Client.Run(h.ctx, id, viewNow)
	// Leave a run with an Agent to the hosts that claim that name. Also leave a run that waits for something else than a host, such
	// as its turn in the queue. The change feed reports when it is ready.
	if run.Agent != "" || run.Wait != nil && run.Wait.For != event.WaitHost {
		return
	}
	if err == nil && !run.Ended {
		err = h.mayExecute(run)
	}
	if err != nil && h.ctx.Err() == nil {
		h.log.Warn("a run is not taken over", "run", id, "error", err)
	}
	if err != nil || run.Ended {
		return
	}
	entry := h.reserveAfterOthers(id)
	if entry == nil {
		return
	}
	// Retries also acquires the retry of a failed run. This agent cannot continue one, but resume must hold it to end it.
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

// reserveAfterOthers reserves a run as soon as the other attempts of this host have failed. Such an attempt may have
// found the lease still held, a moment before it expired. The result is nil if one has succeeded, or if the host stops.
func (h *Host) reserveAfterOthers(id event.RunID) *activeRun {
	for !h.stopping.Load() && h.ctx.Err() == nil {
		entry, free := h.activeRuns.reserve(id)
		if free {
			return entry
		}
		if entry.wait(h.ctx) == nil {
			break
		}
	}
	return nil
}

var errOtherClientsRun = errors.New("another client has created the run; --accept-runs allows the agent to answer it")

// errRetry ends the retry of a run. An agent that speaks ACP has no steps, so the same prompt would repeat its effects.
var errRetry = errors.New("this agent cannot continue a failed run; send it a new message")

// mayExecute returns nil if the agent may work on a run. Without AcceptRuns, a host must have created the run.
func (h *Host) mayExecute(run event.Run) error {
	s := h.sessions.get(run.ThreadID)
	if _, err := h.records.load(h.ctx, s); err != nil || h.cfg.AcceptRuns {
		return err
	}
	in, err := inputOf(h.ctx, h.cfg.Client, run.RunID)
	if err == nil && !s.fromHost(run, in) {
		err = errOtherClientsRun
	}
	return err
}

// resume works on a run that existed before this host acquired it. It either continues the run, or ends it.
func (h *Host) resume(entry *activeRun, handle *client.Handle) {
	run := handle.Run()
	reached, err := progressOf(h.ctx, h.cfg.Client, run)
	held := h.newHeldRun(entry, handle, reached.input)
	h.activeRuns.setAcquired(entry, held)
	if run.RetryOf != "" {
		if err := held.fail(event.CodeNotRetryable, errRetry); err != nil && h.ctx.Err() == nil {
			h.log.Warn("a retry could not be ended", "run", run.RunID, "error", err)
		}
		return
	}
	if err == nil {
		// Check the creator again. A prompt comes here without takeOver if its run exists already, and another client can have
		// created a run with the id that this prompt gets.
		err = h.mayExecute(run)
	}
	// Two kinds of runs are not continued. A background run has what the agent did without a prompt, so there is no request to
	// finish. And if the agent has got the input already (handed), the host gives up when it is configured to, or when too many
	// hosts have tried.
	background := isBackgroundRun(run) && !reached.input.Answers()
	givesUp := reached.handed && (h.cfg.Interrupted == Fail || run.Epoch.Leases() >= maxEpochs)
	if err == nil && !background && !givesUp {
		h.log.Info("a run is continued", "run", run.RunID, "epoch", run.Epoch, "interrupted", reached.handed)
		h.begin(held, task{handed: reached.handed})
		return
	}
	h.log.Info("a run whose host died is ended", "run", run.RunID, "epoch", run.Epoch, "error", err)
	if err := h.abandon(held, background); err != nil && h.ctx.Err() == nil {
		h.log.Warn("a run whose host died could not be ended", "run", run.RunID, "error", err)
	}
}

// abandon ends a run whose host died. It does not release the run to let the cluster end it: a released run is free,
// and the next host would take it over before the cluster can end it.
func (h *Host) abandon(run *heldRun, background bool) error {
	// recall reads the turn's events, and marks its unfinished tool calls as interrupted.
	err := recall(h.ctx, h.cfg.Client, run)
	switch {
	case err != nil:
		h.log.Warn("the calls of a run that ends are not marked as interrupted", "run", run.id(), "error", err)
	case run.ctx.Err() != nil:
		run.endAfterStop()
		return nil
	case background && run.scribe.CutOff() == "":
		// No tool call that may have had an effect was cut off, and nobody waits for a response. So the run counts as completed.
		return run.finish(func(s *translation.Scribe) []event.Event { return s.Finish(run.thread(), nil) })
	}
	return run.fail(event.CodeHostLost, errors.New("the host of this run died"))
}
