package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules that create a run. Two other runs can take part, and each is nil if there is none:
//
//	caller    the run that starts the new run as its child
//	retried   the failed run that the new run continues
//
// position is the index of the command in its log entry. It becomes a part of the run's internal id.

// createRun creates a run. If the run already exists in the same thread, the result is that run, and a named holder
// acquires it. If it exists in another thread, the command is refused.
func createRun(tx *transaction, position int, c *command.CreateRun) (command.Result, error) {
	r, err := findRun(tx, c.Run)
	switch {
	case errors.Is(err, event.ErrRunNotFound):
		return createNewRun(tx, position, c, nil)
	case errors.Is(err, event.ErrRunDeleted):
		return refuse(err), nil
	case err != nil:
		return command.Result{}, err
	case r.Thread != c.Thread:
		existing := r.View()
		existing.Open = nil // the refusal shows the run without its open messages and calls
		return refuse(&event.RunExists{Run: existing}), nil
	// The request that has created the run is repeated, with the same idempotency key. It gets the same result.
	case c.Key != event.IdempotencyKey{} && c.Key == r.CreateKey:
		result := repeatedResult(r, r.CreateEpoch)
		result.Created = result.Refusal == nil
		result.Appended.Duplicate = result.Created && tx.level >= command.LevelSafeDefaults // the gateway then compares the inputs
		return result, nil
	case c.Holder == "":
		return command.Result{Run: r.View()}, nil
	}
	return acquireExistingRun(tx, r, c)
}

// acquireExistingRun gives the lease of r to the command's holder. A new lease also takes the command's takeover window.
func acquireExistingRun(tx *transaction, r *stored.Run, c *command.CreateRun) (command.Result, error) {
	_, isRepeated := r.AcquiredBy(c.Key)
	result, err := grantLease(tx, r, &command.AcquireLease{Holder: c.Holder, LeaseMs: c.LeaseMs, Key: c.Key, KnowsRetries: c.KnowsRetries})
	if isRepeated || c.TakeoverMs == nil || result.Refusal != nil || err != nil {
		return result, err
	}
	r = tx.changes.Runs[r.SID] // the copy that has the lease
	r.TakeoverMs = c.TakeoverMs
	runChanged(tx, r)
	tx.reportLease(r, withRenewal)
	result.Run = r.View()
	return result, nil
}

// createNewRun creates a run whose id was never used, unless its sender, its thread or its caller rules that out.
func createNewRun(tx *transaction, position int, c *command.CreateRun, retried *stored.Run) (command.Result, error) {
	if refusal, err := checkCreator(tx, c, retried); refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	if c.RejectBusy {
		if busy, ok := tx.state.OpenRuns.Newest(c.Thread); ok {
			return refuse(&event.ThreadBusy{ActiveRunID: busy}), nil
		}
	}
	if refusal := checkQueue(tx, c); refusal != nil {
		return refuse(refusal), nil
	}
	if len(c.Metadata) > event.MaxMetadataBytes {
		return refuse(&event.TooLarge{What: "metadata bytes", Limit: event.MaxMetadataBytes}), nil
	}
	caller, refusal, err := checkCall(tx, c)
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	// A retry gets copies of the failed run's deferred children: runs that start after their caller's end, such as a cleanup.
	if refusal, err := checkCopies(tx, c, retried); refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	return startNewRun(tx, position, c, caller, retried)
}

// startNewRun adds a run to the state, unless its RUN_STARTED is refused.
func startNewRun(tx *transaction, position int, c *command.CreateRun, caller, retried *stored.Run) (_ command.Result, err error) {
	r := newRun(tx, position, c.Run, c.Thread, c.Parent, c.Grammar != event.GrammarLenient)
	r.SetOrigin(c.Sender, retried)
	// The gateway has rejected a start in the future, but its clock can be ahead. Lists rely on this order of the two starts.
	r.Recorded = event.RecordedTimes{StartedAt: min(c.Recorded.StartedAt, tx.now), DurationMs: c.Recorded.DurationMs}
	// Check the RUN_STARTED before anything changes. If the command has none, both variables stay nil.
	var events []event.Event
	var grammar *grammar.Walk // the state of the run's grammar after events
	if c.Started != nil {
		events = []event.Event{*c.Started}
		var refusal event.Refusal
		if grammar, refusal, err = checkEvents(tx, r, events, c.Sender); refusal != nil || err != nil {
			return command.Result{Refusal: refusal}, err
		}
		if refusal, err = checkInheritance(tx, r, c.Metadata, events, c.Sender); refusal != nil || err != nil {
			return command.Result{Refusal: refusal}, err
		}
		r.Independent = r.Tagged && interrupts.IsIndependent(c.Started.Raw)
	}

	// Nothing is refused from here on. Decide which hosts get the run and when, and store it.
	if err := planRun(tx, r, c, events); err != nil {
		return command.Result{}, err
	}
	completeDispatch(tx, r, c, retried)
	if caller != nil {
		inheritJob(tx, r, caller) // the caller's queue options, such as the priority
	}
	if err := addRun(tx, r); err != nil {
		return command.Result{}, err
	}
	r.CreateKey = c.Key
	r.TakeoverMs = c.TakeoverMs
	r.RetainMs = c.RetainMs
	if c.Holder != "" {
		r.CreateEpoch = nextEpoch(tx, r)
		holdRun(tx, r, c.Holder, c.LeaseMs, c.Key)
	}
	setMetadata(tx, r, c.Metadata)
	if grammar != nil {
		// Store the RUN_STARTED at offset 0. Then apply what it means for the run, and for the interrupts that it resumes.
		addBareEvent(tx, r, c.Started.Raw)
		if err := concludeEvents(tx, r, 0, events, grammar, c.Sender); err != nil {
			return command.Result{}, err
		}
	}
	leaseChanged(tx, r, withRenewal)

	isForClaims := c.Waits()
	if isForClaims && checkReady(tx, r, r.Agent()) == nil && !paused(tx, r) {
		tx.announce(event.ChangeReady, r)
	}
	err = tellThreadOrCaller(tx, r, c, caller)
	if retried != nil && err == nil {
		err = continueChildrenOfRetried(tx, r, retried, c)
	}
	return command.Result{Created: true, Run: r.View()}, err
}

// completeDispatch adds to a new run's dispatch what it inherits as a retry, its wait as a deferred child, and its timeouts.
func completeDispatch(tx *transaction, r *stored.Run, c *command.CreateRun, retried *stored.Run) {
	if retried == nil && c.TimeoutMs == 0 && c.DeferOn == 0 {
		return
	}
	r.ChangeDispatch(func(d *command.Dispatch) {
		if retried != nil {
			from := retried.Dispatch.OrZero()
			inheritFrom(d, from)
			d.Work = from.Work // the run with which the chain of retries and resumes began
			d.Forced = c.Force
		} else if c.DeferOn != 0 {
			d.DeferOn, d.Await = c.DeferOn, command.Await{Caller: true} // it waits for the end of its caller
		}
		planTimeouts(tx, d, c, retried)
	})
}

// tellThreadOrCaller applies what the new run r means for the other runs of its thread, or for its caller.
func tellThreadOrCaller(tx *transaction, r *stored.Run, c *command.CreateRun, caller *stored.Run) error {
	switch {
	case c.Interrupt: // the option that cancels the thread's older runs, not an interrupt that waits for a decision
		return interruptThread(tx, r)
	case c.Enqueue: // a run of the thread can be waiting for this message
		return queueChanged(tx, r.Thread)
	case caller != nil:
		return recordCall(tx, caller, r)
	}
	return nil
}

// continueChildrenOfRetried makes the retry r the caller of the failed run's children, and gives it copies of the deferred ones.
func continueChildrenOfRetried(tx *transaction, r, retried *stored.Run, c *command.CreateRun) error {
	callChanged(tx, r.Thread) // if the failed run is itself a child, r now decides the result for its caller
	if err := takeOverCalls(tx, r); err != nil {
		return err
	}
	return createDeferredCopies(tx, r, retried, c.Deferred)
}
