package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A run is ready if a host may get it now. Before that, it can wait for its turn in its thread, a time, a message, a child, or a slot
// in its concurrency limit. These rules check that, and announce in the change feed when a run becomes ready.

// checkReady refuses to give a run to a host for that agent, if the run is for another one or still waits.
func checkReady(tx *transaction, r *stored.Run, agent event.AgentName) event.Refusal {
	if refusal := checkWaiting(r); refusal != nil {
		return refusal
	}
	switch d := r.Dispatch; {
	case agent != r.Agent():
		return &event.NotReady{Agent: r.Agent()}
	case d.Limited() && !hasFreeSlot(tx, r):
		return &event.NotReady{Wait: &event.Wait{For: event.WaitLimit}, Agent: d.Agent}
	}
	return nil
}

// checkWaiting refuses to work on a run that waits for its thread, a time, a message or a call. [command.Dispatch.Deferred]
// reports all these waits.
func checkWaiting(r *stored.Run) event.Refusal {
	if !r.Dispatch.Deferred() {
		return nil
	}
	return &event.NotReady{Wait: new(r.Dispatch.Wait()), Agent: r.Dispatch.Agent}
}

// startRun ends the wait of a run whose time has come.
func startRun(tx *transaction, c *command.StartRun) (command.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal != nil || err != nil || r.Ended() {
		return refuse(event.ErrStaleVerdict), err
	}
	// Since the leader decided, the run can have stopped waiting for a time, or begun to wait for a later one.
	if until := r.Dispatch.OrZero().Await.Until; until == 0 || until > tx.now {
		return refuse(event.ErrStaleVerdict), nil
	}
	shortenWait(tx, r, command.Await{})
	return command.Result{}, nil
}

// advanceDispatch stores the dispatch d, in which the run has one reason less to wait. If the run is ready now, it announces that.
// r must come from [writableRun].
func advanceDispatch(tx *transaction, r *stored.Run, d command.Dispatch) {
	r.SetDispatch(d)
	r.UpdatedAt = tx.now
	leaseChanged(tx, r, withoutRenewal)
	if checkReady(tx, r, d.Agent) == nil && !paused(tx, r) {
		announceReady(tx, r)
	}
}

// announceReady reports in the change feed that a run has become ready. Hosts that are older than claims follow only the
// change "released", and know no names of agents. So a run without an agent gets that change, too.
func announceReady(tx *transaction, r *stored.Run) {
	tx.announce(event.ChangeReady, r)
	if r.Agent() == "" {
		tx.announce(event.ChangeReleased, r)
	}
}
