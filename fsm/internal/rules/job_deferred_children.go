package rules

import (
	"errors"
	"math"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// A deferred child is a run that another run, its caller, creates to start after the caller's own end, for example to clean up.
// DeferOn lists the end statuses for which the child runs. The command that ends the caller also makes the child ready, or skips it.
// So the child depends on no code in the caller's host, and runs even if that host has died.
//
// A retry of a failed caller gets copies of its deferred children.

// checkDefer limits the number and the size of a run's deferred children, because a retry of the run must copy them all.
func checkDefer(tx *transaction, c *command.CreateRun) event.Refusal {
	// DeferOn is 0 for a run that is not deferred. Started is the new run's RUN_STARTED, which has its input.
	if c.DeferOn == 0 || c.Started == nil {
		return nil
	}
	switch children, bytes := tx.state.OpenRuns.CountDeferred(c.Caller); {
	case children >= event.MaxDeferred:
		return &event.TooLarge{What: "deferred children of one run", Limit: event.MaxDeferred}
	case bytes+uint64(len(c.Started.Raw)) > event.MaxDeferredBytes:
		return &event.TooLarge{What: "bytes in the inputs of a run's deferred children", Limit: event.MaxDeferredBytes}
	}
	return nil
}

// deferWithRecords creates a deferred child, and appends the records of its step to the caller. The producer of the append
// recognises a repetition of the whole command.
func deferWithRecords(tx *transaction, position int, c *command.CreateRun) (command.Result, error) {
	caller, refusal, err := existingRun(tx, c.Caller)
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	c.RetainMs = caller.RetainMs // the gateway has read it without a quorum
	return appendWith(tx, caller, c.Append, func() (event.Refusal, error) {
		created, err := createRun(tx, position, c)
		if errors.Is(created.Refusal, event.ErrRunDeleted) { // it was created, and somebody has deleted it since
			return nil, err
		}
		return created.Refusal, err
	})
}

// startDeferred is called after the run r has ended. It makes each deferred child of r ready or skips it, depending on r's status.
// r must be the active overlay's copy: see [writableRun].
func startDeferred(tx *transaction, r *stored.Run) error {
	started := 0
	for _, o := range tx.state.OpenRuns.Called(r.ID) {
		// Await.Caller is set for a deferred child that still waits for this end. Skip all other children.
		if !o.Await().Caller {
			continue
		}
		child, err := tx.state.RunOf(o.SID)
		if err != nil {
			return err
		}
		child = writableRun(tx, child)
		d := *child.Dispatch
		// Each child records how its caller has ended. If DeferOn has that status, the child waits no longer, and the timeout of
		// its call begins now.
		if d.CallerStatus = r.Status; d.DeferOn.Has(r.Status) {
			d.Await, d.CallTimeout = command.Await{}, d.CallTimeout.Begun(tx.now)
			advanceDispatch(tx, child, d)
			started++
		} else if err := skipDeferred(tx, child, d); err != nil {
			return err
		}
	}
	// Children that start because r has failed, was lost or was cancelled are its "cleanups". They may undo r's work. So once a
	// host has got one of them, a retry of r needs force: see [checkCopies].
	if started > 0 && r.Status != event.StatusCompleted && r.Status != event.StatusWaiting {
		r.ChangeDispatch(func(d *command.Dispatch) { d.Cleanups = started })
		runChanged(tx, r)
	}
	return nil
}

// skipDeferred cancels a deferred child that no host has seen, and stores d as its dispatch. math.MaxUint64 means that the
// events that end the child can have any size.
func skipDeferred(tx *transaction, child *stored.Run, d command.Dispatch) error {
	child = writableRun(tx, child)
	// At is the deadline of the child's call. 0 means that there is none.
	d.Turn, d.CallTimeout.At = command.TurnSkipped, 0
	child.SetDispatch(d)
	_, err := endByCluster(tx, child, event.StatusCancelled, math.MaxUint64)
	return err
}

// checkCopies refuses a retry if the cleanup of the failed run has begun, unless the retry is forced. It also refuses if the id for a
// copy of a deferred child is in use.
func checkCopies(tx *transaction, c *command.CreateRun, retried *stored.Run) (event.Refusal, error) {
	if retried != nil && !c.Force && state.CleanedUp(tx.state, retried) {
		return &event.NotRetryable{Reason: event.RetryCleanedUp}, nil
	}
	for i := range c.Deferred {
		// Only "not found" means that the id is free. The id of a deleted run stays in use.
		if _, refusal, err := existingRun(tx, c.Deferred[i].Run); err != nil || refusal == nil || refusal.Code() != event.CodeRunNotFound {
			return event.ErrRunExists.(event.Refusal), err
		}
	}
	return nil, nil
}

// createDeferredCopies creates the copies of the deferred children for a new retry. It first skips the failed run's deferred children that
// have not started, because they must not clean up while the retry runs.
func createDeferredCopies(tx *transaction, retry, failed *stored.Run, copies []command.DeferredChild) error {
	for _, o := range tx.state.OpenRuns.UnstartedCleanups(failed.ID) {
		child, err := tx.state.RunOf(o.SID)
		if err == nil {
			err = skipDeferred(tx, child, *child.Dispatch)
		}
		if err != nil {
			return err
		}
		failed = writableRun(tx, failed)
		failed.ChangeDispatch(func(d *command.Dispatch) { d.Cleanups-- })
		runChanged(tx, failed)
	}
	for i := range copies {
		c := &copies[i]
		child := command.CreateRun{
			Run: c.Run, Thread: event.ThreadID(c.Run), Started: &c.Started, Agent: c.Agent, Limit: c.Limit, TimeoutMs: c.TimeoutMs, DeferOn: c.On,
			Caller: retry.ID, RetainMs: retry.RetainMs, Sender: &event.Sender{Creator: retry.Author()},
		}
		// There is no refusal, because the same event was accepted for the child of the failed run.
		if _, err := startNewRun(tx, tx.freePosition, &child, retry, nil); err != nil {
			return err
		}
		// A run's internal id contains the position of its command in the log entry. A copy has no command of its own, so each
		// one takes the next position after the entry's commands.
		tx.freePosition++
	}
	return nil
}
