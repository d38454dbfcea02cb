package rules

import (
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules that create runs, and delete runs and threads.
//
// A new run can have a caller, which makes it a child. It can also be the retry of a failed run, which is called retried here.
// position is the index of the command in its log entry. It becomes a part of the run's internal id.

// createRun creates a run. If the run already exists in the same thread, the result is that run, and a named holder
// acquires it. If it exists in another thread, the command is refused.
func createRun(tx *transaction, position int, c *event.CreateRun) (event.Result, error) {
	r, err := findRun(tx, c.Run)
	switch {
	case errors.Is(err, event.ErrRunNotFound):
		return createNewRun(tx, position, c, nil)
	case errors.Is(err, event.ErrRunDeleted):
		return refuse(err), nil
	case err != nil:
		return event.Result{}, err
	case r.Thread != c.Thread:
		v := r.View()
		v.Open = nil // the refusal shows the run without its open messages and calls
		return refuse(&event.RunExists{Run: v}), nil
	// The request that has created the run is repeated, with the same idempotency key. It gets the same result.
	case c.Key != event.IdempotencyKey{} && c.Key == r.CreateKey:
		result := repeatedResult(r, r.CreateEpoch)
		result.Created = result.Refusal == nil
		return result, nil
	case c.Holder == "":
		return event.Result{Run: r.View()}, nil
	}
	// The holder acquires the existing run. If it gets a new lease, the request's takeover window replaces the old one.
	_, isRepeated := r.AcquiredBy(c.Key)
	result, err := grantLease(tx, r, &event.AcquireLease{Holder: c.Holder, LeaseMs: c.LeaseMs, Key: c.Key, KnowsRetries: c.KnowsRetries})
	if isRepeated || c.TakeoverMs == nil || result.Refusal != nil || err != nil {
		return result, err
	}
	r = tx.changes.Runs[r.SID] // the copy that has the lease
	r.TakeoverMs = c.TakeoverMs
	runChanged(tx, r)
	tx.reportLease(r, true)
	result.Run = r.View()
	return result, nil
}

// createNewRun creates a run whose id was never used. retried is nil unless the run is a retry.
func createNewRun(tx *transaction, position int, c *event.CreateRun, retried *stored.Run) (event.Result, error) {
	if refusal, err := checkCreator(tx, c, retried); refusal != nil || err != nil {
		return event.Result{Refusal: refusal}, err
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
	if refusal == nil && err == nil {
		// A retry can also be refused because of the failed run's deferred children, of which it gets copies.
		refusal, err = checkCopies(tx, c, retried)
	}
	if refusal != nil || err != nil {
		return event.Result{Refusal: refusal}, err
	}
	return startNewRun(tx, position, c, caller, retried)
}

// startNewRun adds a run to the state, unless its RUN_STARTED is refused. caller and retried can be nil.
func startNewRun(tx *transaction, position int, c *event.CreateRun, caller, retried *stored.Run) (_ event.Result, err error) {
	r := newRun(tx, position, c.Run, c.Thread, c.Parent, c.Grammar != event.GrammarLenient)
	r.SetOrigin(c.Sender, retried)
	// If the command has a RUN_STARTED, check it before anything changes. walk is the state of the run's grammar after that
	// event, and stays nil without one.
	var events []event.Event
	var walk *event.Walk
	if c.Started != nil {
		events = []event.Event{*c.Started}
		var refusal event.Refusal
		if walk, refusal, err = checkEvents(tx, r, events, c.Sender); refusal != nil || err != nil {
			return event.Result{Refusal: refusal}, err
		}
	}
	// Decide which hosts get the run and when, and add it to the state. Nothing is refused after this.
	if err := planRun(tx, r, c, events); err != nil {
		return event.Result{}, err
	}
	planEnding(tx, r, c, retried)
	// A child gets the queue options of its caller, such as the priority.
	if caller != nil {
		inheritJob(tx, r, caller)
	}
	if err := addRun(tx, r); err != nil {
		return event.Result{}, err
	}
	r.CreateKey = c.Key
	r.TakeoverMs = c.TakeoverMs
	r.RetainMs = c.RetainMs
	if c.Holder != "" {
		r.CreateEpoch = nextEpoch(tx, r)
		holdRun(tx, r, c.Holder, c.LeaseMs, c.Key)
	}
	setMetadata(tx, r, c.Metadata)
	// Append the checked RUN_STARTED at offset 0, and update the run from it. "Bare" means sent without a record around it.
	if walk != nil {
		addBareEvent(tx, r, c.Started.Raw)
		if err := concludeEvents(tx, r, 0, events, walk); err != nil {
			return event.Result{}, err
		}
	}
	leaseChanged(tx, r, true) // true: a lease of the run counts as just renewed
	// c.Waits says that the command has options for a claim, such as an agent. Announce the run if a host can get it at once.
	if c.Waits() && checkReady(tx, r, r.Agent()) == nil && !paused(tx, r) {
		tx.announce(event.ChangeReady, r)
	}
	switch {
	// This option cancels the older runs of the thread. It has nothing to do with interrupts that wait for a decision.
	case c.Interrupt:
		err = interruptThread(tx, r)
	// A run of the thread can be waiting for this message.
	case c.Enqueue:
		err = queueChanged(tx, r.Thread)
	case caller != nil:
		err = recordCall(tx, caller, r)
	}
	// A retry continues the children of the failed run, and gets copies of its deferred children.
	if retried != nil && err == nil {
		callChanged(tx, r.Thread) // matters only if the retried run is itself a child
		if err = takeOverCalls(tx, r); err == nil {
			err = createDeferredCopies(tx, r, retried, c.Deferred)
		}
	}
	return event.Result{Created: true, Run: r.View()}, err
}

// planEnding gives a new run what it inherits as a retry, and its timeouts. A deferred child (DeferOn) also gets its wait for
// the end of its caller.
func planEnding(tx *transaction, r *stored.Run, c *event.CreateRun, retried *stored.Run) {
	if retried == nil && c.TimeoutMs == 0 && c.DeferOn == 0 {
		return
	}
	r.ChangeDispatch(func(d *event.Dispatch) {
		if retried != nil {
			from := retried.Dispatch.OrZero()
			inheritFrom(d, from)
			// Work is the run with which the chain of retries and resumes began.
			d.Work, d.Forced = from.Work, c.Force
		} else if c.DeferOn != 0 {
			d.DeferOn, d.Await = c.DeferOn, event.Await{Caller: true}
		}
		planTimeouts(tx, d, c, retried)
	})
}

// deleteRun deletes an ended run. Its id stays used. The flusher removes its keys later. Until then, nothing refers to
// them.
func deleteRun(tx *transaction, c *event.DeleteRun) (event.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	switch {
	case refusal != nil || err != nil:
		return event.Result{Refusal: refusal}, err
	case !r.Ended():
		return refuse(&event.RunActive{ActiveRunID: r.ID}), nil
	}
	// An open retry can still need the step records of this run.
	if retry := tx.state.OpenRuns.RetryAfter(r); retry != nil {
		return refuse(&event.RunActive{ActiveRunID: retry.ID}), nil
	}
	switch protects, err := state.ProtectsApproval(tx.state, r, tx.state.InterruptsOf); {
	case err != nil:
		return event.Result{}, err
	// r has raised an interrupt for a tool call, and the run with the approval still waits in the thread's queue. Without r's
	// interrupt, the approved tool call could be replaced meanwhile. The refusal names the thread's oldest open run.
	case protects:
		return refuse(&event.RunActive{ActiveRunID: tx.state.OpenRuns.InThread(r.Thread)[0].ID}), nil
	}
	// The run's records can be the only proof that an approved tool has run. So the interrupts with those approvals are cancelled
	// before the run goes. false: a user deletes the run. It is no purge at the end of its retention time.
	return cancelInterruptsAndDropRun(tx, r, false)
}

// deleteThread deletes all runs of a thread in the same way as deleteRun.
func deleteThread(tx *transaction, c *event.DeleteThread) (event.Result, error) {
	if open, busy := tx.state.OpenRuns.Newest(c.Thread); busy {
		return refuse(&event.RunActive{ActiveRunID: open}), nil
	}
	t, err := tx.state.FindThread(c.Thread)
	if err != nil {
		return event.Result{}, err
	}
	runs, err := newestRuns(tx, &t, t.Live)
	if err != nil {
		return event.Result{}, err
	}
	for _, sid := range slices.Backward(runs) {
		r, err := tx.state.RunOf(sid)
		if err == nil {
			err = dropRun(tx, r, false) // false: no purge, as in deleteRun
		}
		if err != nil && !errors.Is(err, event.ErrRunDeleted) {
			return event.Result{}, err
		}
	}
	return event.Result{}, nil
}
