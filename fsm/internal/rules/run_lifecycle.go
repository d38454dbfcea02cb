package rules

import (
	"bytes"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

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
		v.Open = nil
		return refuse(&event.RunExists{Run: v}), nil
	case c.Key != event.IdempotencyKey{} && c.Key == r.CreateKey:
		result := repeated(r, r.CreateEpoch)
		result.Created = result.Refusal == nil
		return result, nil
	case c.Holder == "":
		return event.Result{Run: r.View()}, nil
	}
	_, again := r.AcquiredBy(c.Key)
	result, err := grantLease(tx, r, &event.AcquireLease{Holder: c.Holder, LeaseMs: c.LeaseMs, Key: c.Key, KnowsRetries: c.KnowsRetries})
	if again || c.TakeoverMs == nil || result.Refusal != nil || err != nil {
		return result, err
	}
	r = tx.changes.Runs[r.SID] // the copy that has the lease
	r.TakeoverMs = c.TakeoverMs
	runChanged(tx, r)
	tx.noteLease(r, true)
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
	var events []event.Event
	var walk *event.Walk
	if c.Started != nil {
		events = []event.Event{*c.Started}
		var refusal event.Refusal
		if walk, refusal, err = checkEvents(tx, r, events, c.Sender); refusal != nil || err != nil {
			return event.Result{Refusal: refusal}, err
		}
	}
	if err := planRun(tx, r, c, events); err != nil {
		return event.Result{}, err
	}
	planEnding(tx, r, c, retried)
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
		r.CreateEpoch = r.Epoch + 1
		holdRun(tx, r, c.Holder, c.LeaseMs, c.Key)
	}
	setMetadata(tx, r, c.Metadata)
	if walk != nil {
		addBareEvent(tx, r, c.Started.Raw)
		if err := concludeEvents(tx, r, 0, events, walk); err != nil {
			return event.Result{}, err
		}
	}
	leaseChanged(tx, r, true)
	if c.Waits() && checkReady(tx, r, r.Agent()) == nil && !paused(tx, r) {
		tx.announce(event.ChangeReady, r)
	}
	switch {
	case c.Interrupt:
		err = interruptThread(tx, r)
	case c.Enqueue:
		err = queueChanged(tx, r.Thread)
	case caller != nil:
		err = noteCall(tx, caller, r)
	}
	if retried != nil && err == nil {
		callChanged(tx, r.Thread)
		if err = takeOverCalls(tx, r); err == nil {
			err = deferAgain(tx, r, retried, c.Deferred)
		}
	}
	return event.Result{Created: true, Run: r.View()}, err
}

// planEnding gives a new run what it inherits as a retry, its timeouts, and its wait for the caller.
func planEnding(tx *transaction, r *stored.Run, c *event.CreateRun, retried *stored.Run) {
	if retried == nil && c.TimeoutMs == 0 && c.DeferOn == 0 {
		return
	}
	r.ChangeDispatch(func(d *event.Dispatch) {
		if retried != nil {
			from := retried.Dispatch.OrZero()
			inheritFrom(d, from)
			d.Work, d.Forced = from.Work, c.Force
		} else if c.DeferOn != 0 {
			d.DeferOn, d.Await = c.DeferOn, event.Await{Caller: true}
		}
		planTimeouts(tx, d, c, retried)
	})
}

// patchRun merges a JSON merge patch (RFC 7396) into the run's metadata, changes how long it is kept, or both.
func patchRun(tx *transaction, c *event.PatchRun) (event.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal != nil || err != nil {
		return event.Result{Refusal: refusal}, err
	}
	if c.Epoch != nil && *c.Epoch != r.Epoch {
		return refuse(&event.Fenced{Epoch: *c.Epoch, CurrentEpoch: r.Epoch}), nil
	}
	merged := r.Metadata
	if len(c.Patch) > 0 || c.Retain == nil {
		if merged, refusal = mergeMetadata(r.Metadata, c.Patch); refusal != nil {
			return refuse(refusal), nil
		}
	}
	if !bytes.Equal(merged, r.Metadata) {
		if err := archivedRunPatched(tx, r); err != nil {
			return event.Result{}, err
		}
	}
	r = writableRun(tx, r)
	setMetadata(tx, r, merged)
	if c.Retain != nil {
		retainRun(tx, r, c.Retain.Ms)
	}
	r.UpdatedAt = tx.now
	runChanged(tx, r)
	return event.Result{Run: r.View()}, nil
}

// patchThread merges a JSON merge patch into the metadata of a thread.
func patchThread(tx *transaction, c *event.PatchThread) (event.Result, error) {
	head, err := tx.state.FindThread(c.Thread)
	if err != nil || head.Live == 0 {
		return refuse(event.ErrThreadNotFound), err
	}
	merged, refusal := mergeMetadata([]byte(head.Metadata), c.Patch)
	if refusal != nil {
		return refuse(refusal), nil
	}
	t, err := writableThread(tx, c.Thread)
	if err != nil {
		return event.Result{}, err
	}
	t.Metadata = string(merged)
	tx.changes.Grow(len(merged))
	tx.changes.GrowByLabels(merged)
	tx.effects.WriteString(string(c.Thread))
	tx.effects.Write(merged)
	return event.Result{Metadata: t.Metadata}, nil
}

func mergeMetadata(metadata, patch []byte) ([]byte, event.Refusal) {
	merged, err := projection.MergePatch(metadata, patch)
	switch {
	case err != nil: // the gateway has checked the patch, so this one came into the log in another way
		return nil, &event.InvalidEvent{Reason: "metadata is not a JSON merge patch"}
	case len(merged) > event.MaxMetadataBytes:
		return nil, &event.TooLarge{What: "metadata bytes", Limit: event.MaxMetadataBytes}
	}
	return merged, nil
}

// deleteRun deletes an ended run. Its id stays used. The flusher removes its keys later. Until then, nothing refers to
// them.
func deleteRun(tx *transaction, c *event.DeleteRun) (event.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	switch {
	case refusal != nil || err != nil:
		return event.Result{Refusal: refusal}, err
	case !r.Ended(), tx.state.OpenRuns.MayContinue(r):
		return refuse(&event.RunActive{}), nil
	}
	return dropEvidence(tx, r, false)
}

// deleteThread deletes all runs of a thread in the same way as deleteRun.
func deleteThread(tx *transaction, c *event.DeleteThread) (event.Result, error) {
	if _, busy := tx.state.OpenRuns.Newest(c.Thread); busy {
		return refuse(&event.RunActive{}), nil
	}
	t, err := tx.state.FindThread(c.Thread)
	if err != nil {
		return event.Result{}, err
	}
	// Retention purges the oldest runs, so there can be many places without a run at the start. The search begins at
	// the newest run.
	runs := make([]stored.StreamID, 0, t.Live)
	for n := t.Next; n > 0 && len(runs) < cap(runs); n-- {
		p, err := tx.state.FindPlace(stored.Place{Thread: stored.FingerprintOf(c.Thread), Ordinal: n - 1})
		if err != nil {
			return event.Result{}, err
		}
		if !p.Gone() {
			runs = append(runs, p.SID)
		}
	}
	for _, sid := range slices.Backward(runs) {
		r, err := tx.state.RunOf(sid)
		if err == nil {
			err = dropRun(tx, r, false)
		}
		if err != nil && !errors.Is(err, event.ErrRunDeleted) {
			return event.Result{}, err
		}
	}
	return event.Result{}, nil
}
