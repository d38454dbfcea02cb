package acphost

import (
	"cmp"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/sleep"
)

// runWatcher finds the open runs of this agent that have no host: those that this host left when it died, those whose host was
// lost, and those that clients created without a host. It follows the change feed, and lists the runs periodically. It passes the
// other news of the feed, such as cancels, on to the sessions. A session is a conversation with the agent, stored as one thread.
// A turn is the agent's work on one prompt.
type runWatcher struct{ *Host }

const (
	// attemptsInWindow is the least number of times that a host looks for a run while that run waits for a takeover.
	attemptsInWindow = 3
	// maxAttemptPause limits the time between two attempts if the window is long, because a user waits for the run.
	maxAttemptPause = 20 * time.Second
)

// followChanges watches the change feed until the host ends.
func (w runWatcher) followChanges() {
	for w.ctx.Err() == nil {
		if err := w.watch(); w.ctx.Err() == nil {
			w.log.Warn("the search for open runs begins again", "error", err)
		}
		_ = sleep.For(w.ctx, retryPause) // the loop ends with the context
	}
}

// watch first reads the tail of the changes, then lists the runs, then follows the changes from that tail. So
// it misses nothing.
func (w runWatcher) watch() error {
	tail, err := w.cfg.Client.ChangesTail(w.ctx)
	if err != nil {
		return err
	}
	for run, err := range w.cfg.Client.Runs(w.ctx, event.RunQuery{Status: event.StatusRunning}) {
		if err != nil {
			return err
		}
		w.handleOpenRun(run)
	}
	for change, err := range w.cfg.Client.Changes(w.ctx, client.ChangesFrom{Offset: tail}) {
		if err != nil {
			return err
		}
		if w.sessions.ours(change.ThreadID) {
			w.handleChange(change.Change)
		}
	}
	return w.ctx.Err()
}

// handleChange handles the change of a run in a session of this agent.
func (w runWatcher) handleChange(c event.Change) {
	var localTurn *turn
	s := w.sessions.find(c.ThreadID)
	if s != nil {
		localTurn = s.currentTurn()
	}
	switch c.Change {
	case event.ChangeCancelRequested:
		w.onCancelRequested(c.RunID, localTurn)
	case event.ChangeLapsed, event.ChangeReleased:
		w.onHostNeeded(c)
	case event.ChangeCreated, event.ChangeAcquired:
		w.onBegun(c, localTurn)
	case event.ChangeEnded:
		w.onEnded(c, s)
	}
}

func (w runWatcher) onCancelRequested(run event.RunID, localTurn *turn) {
	// If this host works on the run, or is about to acquire it, pass the cancel on to that work.
	w.activeRuns.stop(run)
	if localTurn == nil {
		return
	}
	// The cancel can meet a run that an interrupt has just ended. The turn then waits for a decision, and must be stopped too.
	w.spawn(func() {
		if interrupted, _ := interruptedRun(localTurn.openInterrupt()); interrupted == run {
			localTurn.stop()
		}
	})
}

func (w runWatcher) onHostNeeded(c event.Change) {
	if c.Epoch == 0 { // no host has had the run yet: it has waited, and is now ready for its first one
		w.accept(c.RunID, c.ThreadID)
	} else {
		w.spawn(func() { w.takeOver(c.RunID) })
	}
}

// onBegun handles a run that was created, or that a host has acquired.
func (w runWatcher) onBegun(c event.Change, localTurn *turn) {
	// Hosts also create runs of their own without a lease, such as a session's first run. Only such runs have a hostRunKind.
	isFromOtherClient := c.Holder == "" && hostRunKind(c.ThreadID, c.RunID) == ""
	if isFromOtherClient {
		w.accept(c.RunID, c.ThreadID)
	}
	isOnOtherHost := c.Holder != "" && c.Holder != w.cfg.Name
	if isOnOtherHost && localTurn != nil {
		w.spawn(localTurn.giveUpIfResumedElsewhere) // that host may have got the decision for which this turn waits
	}
}

// onEnded handles the end of a run. s is nil if this process has not used the session.
func (w runWatcher) onEnded(c event.Change, s *session) {
	// A cancelled turn can leave a pending interrupt, which afterStop closes. That writes another cancelled run, of the kind
	// "stopped" (run_kinds.go). Its end must not start the cleanup again.
	if c.Status == event.StatusCancelled && hostRunKind(c.ThreadID, c.RunID) != "stopped" {
		w.spawn(func() { w.afterStop(w.ctx, w.sessions.getOrCreate(c.ThreadID)) })
	}
	// The thread is free now, so updates that the agent has sent without a prompt can be written.
	if s != nil {
		w.spawn(func() { w.wakeRecorder(s) })
	}
}

// listPeriodically takes over the runs that still have no host. The change feed is not enough for that. It reports
// each lost host only once, and the attempt that follows can fail. It does not report a free concurrency slot of an
// agent, and does not report all runs after a pause.
func (w runWatcher) listPeriodically() {
	// The takeover window is how long a run waits for a host before the cluster ends it. With TakeoverMs 0, this host gives its
	// own runs no window. But released runs and the runs of other hosts still wait, so the default window of a release is used.
	window := time.Duration(cmp.Or(w.cfg.TakeoverMs, command.DefaultReleaseWindowMs)) * time.Millisecond
	every := min(max(window/attemptsInWindow, time.Second), maxAttemptPause)
	for sleep.For(w.ctx, every) == nil {
		w.handleRunsWithLease(event.LeaseStateLapsed)
		w.handleRunsWithLease(event.LeaseStateReleased)
		if w.cfg.AcceptRuns {
			w.handleRunsWithoutFirstHost()
		}
	}
}

func (w runWatcher) handleRunsWithLease(state event.LeaseState) {
	for run, err := range w.cfg.Client.Runs(w.ctx, event.RunQuery{Status: event.StatusRunning, Lease: state, Prefix: w.cfg.Prefix}) {
		if err == nil { // otherwise followChanges reports that the cluster does not respond
			w.handleOpenRun(run)
		}
	}
}

// handleRunsWithoutFirstHost handles the runs that other clients have created. It leaves a run with an Agent to the hosts that
// claim that name.
func (w runWatcher) handleRunsWithoutFirstHost() {
	for run, err := range w.cfg.Client.Runs(w.ctx, event.RunQuery{Status: event.StatusRunning, Wait: event.WaitHost, Prefix: w.cfg.Prefix}) {
		if err == nil && run.Agent == "" && run.Lease == nil {
			w.handleOpenRun(run)
		}
	}
}

// handleOpenRun handles an open run from a list.
func (w runWatcher) handleOpenRun(run event.Run) {
	switch {
	case !w.sessions.ours(run.ThreadID), run.RunID == recordRun(run.ThreadID):
		// The run is of another agent, or is the first run of a session, which only stores the session's record.
	case run.Lease == nil:
		w.accept(run.RunID, run.ThreadID)
	case run.Lease.Holder == w.cfg.Name, run.Lease.State != event.LeaseStateHeld:
		// The lease is in this host's name, perhaps from before a restart. Or it has expired or was released.
		w.spawn(func() { w.takeOver(run.RunID) })
	}
}

// accept works on a run that a client created without a host. The host whose agent has the session tries
// first, so that the conversation need not move to another host.
func (w runWatcher) accept(run event.RunID, thread event.ThreadID) {
	if !w.cfg.AcceptRuns {
		w.log.Warn("a run that another client created is not served; --accept-runs allows it", "run", run)
		return
	}
	w.spawn(func() {
		sessionRecord, err := w.records.load(w.ctx, w.sessions.getOrCreate(thread))
		if err != nil {
			w.log.Warn("a run that belongs to no session is not served", "run", run, "error", err)
			return
		}
		if sessionRecord.Host != w.cfg.Name {
			select {
			case <-time.After(time.Duration(w.cfg.LeaseMs) * time.Millisecond):
			case <-w.ctx.Done():
				return
			}
		}
		w.takeOver(run)
	})
}
