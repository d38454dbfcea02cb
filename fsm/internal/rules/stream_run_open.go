package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/stored"
)

// The rule for PUT on a run in the Durable Streams protocol. It creates the run, perhaps with its first events, or acquires an
// existing one. The protocol calls an ended run "closed", and events "messages". A run's "framing" says whether its events come
// bare or inside numbered records.

// openRunStream creates a run or finds the existing one. If the request names a holder, it also acquires the lease. position is
// that of the command in its log entry, and becomes part of a new run's internal id.
func openRunStream(tx *transaction, position int, c *command.OpenRunStream) (command.Result, error) {
	r, err := findRun(tx, c.Run)
	switch {
	case errors.Is(err, event.ErrRunNotFound):
		return openNewRunStream(tx, position, c)
	case errors.Is(err, event.ErrRunDeleted):
		return refuse(err), nil
	case err != nil:
		return command.Result{}, err
	// The request that has created the run is repeated, with the same idempotency key. It gets the same result.
	case c.Key != event.IdempotencyKey{} && c.Key == r.CreateKey:
		result := repeatedResult(r, r.CreateEpoch)
		result.Created = result.Refusal == nil
		return result, nil
	}
	// A repeated acquisition has raised the epoch itself, so its expected epoch no longer matches.
	_, isRepeated := r.AcquiredBy(c.Key)
	switch {
	case c.Epoch != nil && *c.Epoch != r.Epoch && !isRepeated:
		return refuse(&event.Fenced{Epoch: *c.Epoch, CurrentEpoch: r.Epoch}), nil
	case c.Thread != "" && c.Thread != r.Thread:
		return refuse(&event.StreamExists{What: "thread"}), nil
	case c.Closed != r.Ended():
		return refuse(&event.StreamExists{What: "closed state"}), nil
	case c.Holder == "" || r.Ended():
		return command.Result{Run: r.View()}, nil
	}
	return leaseRunStream(tx, r, c, isRepeated)
}

// leaseRunStream acquires the lease of an existing run. Only a new lease takes the settings of the request.
func leaseRunStream(tx *transaction, r *stored.Run, c *command.OpenRunStream, isRepeated bool) (command.Result, error) {
	result, err := grantLease(tx, r, &command.AcquireLease{Holder: c.Holder, LeaseMs: c.LeaseMs, Key: c.Key})
	leased := tx.changes.Runs[r.SID] // the copy of the run that has the new lease
	if isRepeated || result.Refusal != nil || err != nil || leased == nil {
		return result, err
	}
	leased.Opened(c) // sets the takeover window, and the framing of a run without events
	runChanged(tx, leased)
	tx.reportLease(leased, withRenewal)
	result.Run = leased.View()
	return result, nil
}

// openNewRunStream creates a run whose id was never used.
func openNewRunStream(tx *transaction, position int, c *command.OpenRunStream) (command.Result, error) {
	if c.Epoch != nil && *c.Epoch > 0 {
		return refuse(&event.Fenced{Epoch: *c.Epoch}), nil
	}
	thread, parent := threadAndParentOf(c)
	const strictGrammar = false
	r := newRun(tx, position, c.Run, thread, parent, strictGrammar)
	r.SetOrigin(c.Sender, nil)
	grammar, refusal, err := checkMessages(tx, r, &c.Messages)
	switch {
	case refusal != nil || err != nil:
		return command.Result{Refusal: refusal}, err
	case c.Closed && (grammar == nil || !grammar.Ended()):
		return refuse(&event.InvalidEvent{Reason: "a run is closed by its terminal event, which is not there"}), nil
	}
	if refusal, err := checkInterruptRefs(tx, r, c.Messages.Events, c.Sender); refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	// checkCreator and planRun take a CreateRun, so they get one with the fields that they need.
	if events := c.Messages.Events; len(events) > 0 {
		if refusal, err := checkCreator(tx, &command.CreateRun{Thread: thread, Started: &events[0], Sender: c.Sender}, nil); refusal != nil || err != nil {
			return command.Result{Refusal: refusal}, err
		}
	}
	return addRunStream(tx, r, c, grammar)
}

// threadAndParentOf returns the thread and the parent of a new run. The thread is that of the request, or else that of RUN_STARTED, or
// else one with the run's own id.
func threadAndParentOf(c *command.OpenRunStream) (event.ThreadID, event.RunID) {
	thread, parent := event.ThreadID(c.Run), event.RunID("")
	if events := c.Messages.Events; len(events) > 0 && events[0].Header.Type == event.TypeRunStarted {
		h := &events[0].Header
		if event.CheckID("threadId", string(h.ThreadID)) == nil {
			thread = h.ThreadID
		}
		if event.CheckID("parentRunId", string(h.ParentRunID)) == nil {
			parent = h.ParentRunID
		}
	}
	if c.Thread != "" {
		thread = c.Thread
	}
	return thread, parent
}

// addRunStream stores a new run that has passed all checks. grammar is the state of its grammar, or nil if it has no events.
func addRunStream(tx *transaction, r *stored.Run, c *command.OpenRunStream, grammar *grammar.Walk) (command.Result, error) {
	// planRun decides which hosts can claim the run, and what it waits for.
	if err := planRun(tx, r, &command.CreateRun{Holder: c.Holder}, c.Messages.Events); err != nil {
		return command.Result{}, err
	}
	if err := addRun(tx, r); err != nil {
		return command.Result{}, err
	}
	r.CreateKey = c.Key
	r.Opened(c) // sets the takeover window and the framing
	if c.Holder != "" {
		r.CreateEpoch = nextEpoch(tx, r)
		holdRun(tx, r, c.Holder, c.LeaseMs, c.Key)
	}
	if grammar != nil {
		addMessages(tx, r, &c.Messages)
		if err := concludeEvents(tx, r, 0, c.Messages.Events, grammar, c.Sender); err != nil {
			return command.Result{}, err
		}
	}
	leaseChanged(tx, r, withRenewal)
	return command.Result{Created: true, Run: r.View()}, nil
}
