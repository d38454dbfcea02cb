package rules

import (
	"cmp"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// A run's dispatch is what the cluster stores to decide which host gets the run, and when. This file gives a new run its dispatch, and
// updates it after events.

// planRun decides which hosts can get a new run, and what it waits for. The run must not be in the state yet. checkEvents has
// accepted its first events.
func planRun(tx *transaction, r *stored.Run, c *command.CreateRun, events []event.Event) error {
	// A dispatch is for a run that a claim will get: it has no holder, and only its RUN_STARTED.
	if c.Holder != "" || len(events) != 1 {
		return nil
	}
	d := command.Dispatch{Agent: c.Agent, Limit: c.Limit, StartAt: startTime(tx, c), Caller: c.Caller, Job: c.Job}
	if err := inheritDispatch(tx, &d, r.Thread, events[0].Header.Dialogue); err != nil {
		return err
	}
	// With either option, the run starts only after the older runs of its thread have ended.
	isEnqueued := c.Enqueue || c.Interrupt
	d.HoldsQueue = r.Tagged && isEnqueued && d.StartAt != 0
	if isEnqueued && len(runsInLine(tx, r.Thread)) > 0 {
		newest, err := newestInterruptedRun(tx, r.Thread, &events[0])
		if err != nil {
			return err
		}
		// When the run gets its turn, the interrupts of runs that are newer than NewestInterrupted are cancelled.
		d.Turn, d.NewestInterrupted = command.TurnQueued, newest
	} else {
		// The run has its turn at once. It waits only for its start time, if that has not come yet.
		d.Await = d.AwaitStart(tx.now)
	}
	r.SetDispatch(d)
	return nil
}

// inheritDispatch lets a run that resumes an interrupt inherit from the interrupted run. refs.Decisions are its decisions.
func inheritDispatch(tx *transaction, d *command.Dispatch, thread event.ThreadID, refs *event.Dialogue) error {
	if refs == nil || len(refs.Decisions) == 0 {
		return nil
	}
	interrupt, err := pendingInterrupt(tx, thread, refs.Decisions[0].InterruptID)
	// The interrupt is not pending if a retry repeats a decision: see [repeatsDecision]. A retry inherits from the failed run.
	if interrupt == nil || err != nil {
		return err
	}
	interrupted, err := tx.state.RunOf(interrupt.RaisedBy)
	if err == nil {
		inheritFrom(d, interrupted.Dispatch.OrZero())
	}
	return err
}

// inheritFrom copies four parts of another run's dispatch, where d has none of its own: the agent, the concurrency limit, the job
// options (such as the priority), and the caller, which waits for the run as its child.
func inheritFrom(d *command.Dispatch, from command.Dispatch) {
	d.Agent, d.Limit = cmp.Or(d.Agent, from.Agent), cmp.Or(d.Limit, from.Limit)
	d.Job = d.Inheriting(from.Job)
	joinCall(d, from) // the caller, and the other fields of the call
}

// updateDispatchAfterEvents is called after events were added, beginning at offset first. r must come from [writableRun].
func updateDispatchAfterEvents(tx *transaction, r *stored.Run, first event.Offset, events []event.Event) {
	acquiredAfterCreation := r.Epoch > 0 && r.CreateEpoch == 0
	switch {
	// A host has acquired the empty run, and writes its first event. The run belongs to that host, so no claim may get it.
	case first == 0 && acquiredAfterCreation && tx.level >= command.LevelClaims:
		markHosted(tx, r)
	// The run had only its RUN_STARTED, so claims could get it. Now a writer without a lease continues it. The lessor, which
	// assigns runs on the leader, must stop offering it.
	case first == 1 && !concernsLessor(r):
		tx.notifyLessor(r, withoutRenewal)
	// A claim has got the run after the death of a host. The events can be the progress that ends the suspicion against it.
	case r.Dispatch != nil && r.Dispatch.TakenOver:
		recordProgress(tx, r, events)
	}
}

func markHosted(tx *transaction, r *stored.Run) {
	r.ChangeDispatch(func(d *command.Dispatch) { d.Hosted = true })
	runChanged(tx, r)
}
