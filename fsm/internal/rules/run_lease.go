package rules

import (
	"cmp"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for the lease of a run: how it is acquired, renewed and released, and how it expires. This file also has
// cancels, and the end that the cluster writes when no host does.
//
// The lessor is the loop on the leader that watches the time of leases, and proposes verdicts. "Lapsed" means expired. A
// request that is repeated has the same idempotency key (c.Key). "The active overlay's copy" of a run comes from [writableRun].
//
// The "takeover window" is how long a run can be without a live lease before the cluster ends it as lost. "Closing events" end
// the messages and tool calls that a run has left open.

// acquireLease gives a run's lease to the holder that requests it. A steal succeeds even if another holder's lease is
// live.
func acquireLease(tx *transaction, c *event.AcquireLease) (event.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal != nil || err != nil {
		return event.Result{Refusal: refusal}, err
	}
	// A repeated request has raised the epoch itself, so its expected epoch no longer matches.
	_, again := r.AcquiredBy(c.Key)
	if c.IfEpoch != nil && *c.IfEpoch != r.Epoch && !again {
		return refuse(&event.Fenced{Epoch: *c.IfEpoch, CurrentEpoch: r.Epoch}), nil
	}
	return grantLease(tx, r, c)
}

// grantLease gives a run's lease to a holder with a new epoch, unless another holder's lease is live or the run is not
// ready. A repeated request gets the same epoch as the first time. So an epoch is never given to two requests, and a
// request never gets two epochs.
func grantLease(tx *transaction, r *stored.Run, c *event.AcquireLease) (event.Result, error) {
	if epoch, ok := r.AcquiredBy(c.Key); ok {
		return repeatedResult(r, epoch), nil
	}
	switch {
	case r.Ended():
		return refuse(&event.RunEnded{TerminalOffset: r.Terminal}), nil
	case r.Lease == event.LeaseStateHeld && r.Holder != c.Holder && !c.Steal:
		return refuse(&event.LeaseHeld{Holder: r.Holder}), nil
	// The run is a retry, and the host is too old to know retries. It would run all steps again.
	case r.RetryOf() != "" && !c.KnowsRetries:
		return refuse(&event.NotReady{RetryOf: r.RetryOf(), Agent: r.Agent()}), nil
	}
	if refusal := cmp.Or(checkReady(tx, r, c.Agent), checkPause(tx, r, c.Holder), checkConcurrency(tx, r)); refusal != nil {
		return refuse(refusal), nil
	}
	r = writableRun(tx, r)
	holdRun(tx, r, c.Holder, c.LeaseMs, c.Key)
	leaseChanged(tx, r, true)
	return event.Result{Run: r.View()}, nil
}

// repeatedResult returns the result for a repeated request that already got an epoch. If another host has acquired the run since
// then, the result is Fenced, because the run's current epoch belongs to that host.
// The epoch 0 means that the request has created the run without a lease. Such a request is never fenced.
func repeatedResult(r *stored.Run, epoch event.Epoch) event.Result {
	if epoch != 0 && epoch != r.Epoch {
		return refuse(&event.Fenced{Epoch: epoch, CurrentEpoch: r.Epoch})
	}
	return event.Result{Run: r.View()}
}

// holdRun makes holder the run's holder, with the next epoch.
func holdRun(tx *transaction, r *stored.Run, holder event.HolderID, leaseMs int64, key event.IdempotencyKey) {
	// Record the previous holder, and keep the last MaxEarlier ones. The list is copied, because older copies of the run share it.
	if r.Epoch > 0 && tx.level >= event.LevelAccess {
		keep := r.Earlier[max(0, len(r.Earlier)-stored.MaxEarlier+1):]
		r.Earlier = append(append([]event.EpochHolder(nil), keep...), event.EpochHolder{Epoch: r.Epoch, Holder: r.Holder})
	}
	r.Epoch = nextEpoch(tx, r)
	r.Holder, r.LeaseMs, r.Lease = holder, leaseMs, event.LeaseStateHeld
	// Record the idempotency key in the same way, so that a repeated request gets this epoch.
	if key != (event.IdempotencyKey{}) {
		keep := r.Acquired[max(0, len(r.Acquired)-stored.MaxAcquisitions+1):]
		r.Acquired = append(append([]stored.Acquisition(nil), keep...), stored.Acquisition{Key: key, Epoch: r.Epoch})
	}
	// A takeover window from a release counts only until the next host. That host also takes the run's concurrency slot.
	r.WindowMs = nil
	if r.Dispatch != nil && r.Dispatch.Place != event.PlaceTaken {
		r.ChangeDispatch(func(d *event.Dispatch) { d.Place = event.PlaceTaken })
	}
	r.UpdatedAt = tx.now
	// Without a takeover window, the cluster would never end the run. A run with a lease gets at least the window 0.
	if r.TakeoverMs == nil {
		r.TakeoverMs = new(int64)
	}
	beginTimeout(tx, r)
	tx.announce(event.ChangeAcquired, r)
}

// nextEpoch returns the epoch of a run's next lease. Usually this is the present epoch plus 1. But epochs are divided into
// cycles, which are a billion apart, and two cases move to a higher cycle.
func nextEpoch(tx *transaction, r *stored.Run) event.Epoch {
	next := r.Epoch + 1
	// A forgotten run can have had the same id. The first lease begins in the present cycle, above all epochs of that run.
	if r.Epoch == 0 {
		next = next.InCycle(tx.changes.Meta.Forgetting.Cycle)
	}
	// The run is older than the last restore. Its epochs must be above those that hosts got after the backup was made.
	if era := tx.state.Roster.Load().Era(); era.Began != 0 && r.SID.Index() < era.Index {
		next = max(next, next.InCycle(era.CycleOf(r.StartedAt)))
	}
	return next
}

// leaseChanged adds a change of a run's lease to the state hash, and notifies the lessor and the run's watches. renewed says that
// the time of the lease begins again.
func leaseChanged(tx *transaction, r *stored.Run, renewed bool) {
	runChanged(tx, r)
	tx.touchRun(r)
	tx.reportLease(r, renewed)
}

// reviveLease makes an expired lease live again or changes its length, because the holder has renewed it.
func reviveLease(tx *transaction, c *event.ReviveLease) (event.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	switch {
	case refusal != nil || err != nil:
		return event.Result{Refusal: refusal}, err
	case c.Epoch != r.Epoch:
		return refuse(&event.Fenced{Epoch: c.Epoch, CurrentEpoch: r.Epoch}), nil
	case r.Ended():
		return refuse(&event.RunEnded{TerminalOffset: r.Terminal}), nil
	case r.Lease == event.LeaseStateLapsed || r.Lease == event.LeaseStateHeld && c.LeaseMs > 0 && c.LeaseMs != r.LeaseMs:
		r = writableRun(tx, r)
		r.Lease = event.LeaseStateHeld
		if c.LeaseMs > 0 {
			r.LeaseMs = c.LeaseMs
		}
		leaseChanged(tx, r, true)
	}
	return event.Result{Run: r.View()}, nil
}

// releaseLease gives up a lease. It is no error if the run has ended: then nothing changes. A host that shuts down does
// not need to know which of its runs have ended.
func releaseLease(tx *transaction, c *event.ReleaseLease) (event.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	switch {
	case refusal != nil || err != nil:
		return event.Result{Refusal: refusal}, err
	case c.Epoch != r.Epoch || r.Epoch == 0:
		return refuse(&event.Fenced{Epoch: c.Epoch, CurrentEpoch: r.Epoch}), nil
	case r.Ended() || r.Lease == event.LeaseStateReleased:
		return event.Result{Run: r.View()}, nil
	}
	r = writableRun(tx, r)
	r.UpdatedAt = tx.now
	err = releaseRun(tx, r, c.TakeoverMs)
	leaseChanged(tx, r, false)
	return event.Result{Run: r.View()}, err
}

// releaseRun leaves the run to another host. The takeover window is takeoverMs. If that is nil, it is the run's own window, but
// at least a default time. r must be the active overlay's copy.
func releaseRun(tx *transaction, r *stored.Run, takeoverMs *int64) error {
	return leaveHost(tx, r, takeoverMs, event.ChangeReleased)
}

// leaveHost is releaseRun with a choice of the change that the change feed reports.
func leaveHost(tx *transaction, r *stored.Run, takeoverMs *int64, change event.ChangeKind) error {
	window := max(stored.OrZero(r.TakeoverMs), event.DefaultReleaseWindowMs)
	if takeoverMs != nil {
		window = *takeoverMs
	}
	r.Lease, r.WindowMs = event.LeaseStateReleased, &window
	tx.announce(change, r)
	// Update the run's entry in the index of open runs, before its concurrency slot goes to another run.
	tx.state.OpenRuns.Change(r)
	return passSlotOn(tx, r)
}

// lapseLease lets other hosts acquire a run, because its holder did not renew the lease in time.
func lapseLease(tx *transaction, c *event.LapseLease) (event.Result, error) {
	r, stale, err := findRunOfVerdict(tx, c.Run, c.Epoch, c.Tail)
	if stale || err != nil || r.Lease != event.LeaseStateHeld {
		return refuse(event.ErrStaleVerdict), err
	}
	r = writableRun(tx, r)
	r.Lease = event.LeaseStateLapsed
	tx.announce(event.ChangeLapsed, r)
	err = leaveSlot(tx, r)
	leaseChanged(tx, r, false)
	return event.Result{Run: r.View()}, err
}

// findRunOfVerdict finds the run of a verdict. stale says that the verdict came too late: since the lessor decided, another
// host has acquired the run (another epoch), or the run got events (another tail) or ended.
func findRunOfVerdict(tx *transaction, id event.RunID, epoch event.Epoch, tail event.Offset) (r *stored.Run, stale bool, err error) {
	r, refusal, err := existingRun(tx, id)
	if refusal != nil || err != nil {
		return nil, true, err
	}
	return r, r.Epoch != epoch || r.Tail != tail || r.Ended(), nil
}

// expireRun ends a run whose host is gone and that no other host has acquired.
func expireRun(tx *transaction, c *event.ExpireRun) (event.Result, error) {
	r, stale, err := findRunOfVerdict(tx, c.Run, c.Epoch, c.Tail)
	if stale || err != nil {
		return refuse(event.ErrStaleVerdict), err
	}
	// Since the lessor decided, the run's agent has been paused, or has got the setting keepWaiting, with which its runs wait for a
	// host without a limit. So only the lease expires, and the run stays open.
	if keepsWaiting(tx, r) {
		return lapseLease(tx, &event.LapseLease{Run: c.Run, Epoch: c.Epoch, Tail: c.Tail})
	}
	return endByCluster(tx, r, event.StatusLost, c.MaxBytes)
}

// cancelRun records a request to end a run. If the holder does not end the run, the lessor does.
func cancelRun(tx *transaction, c *event.CancelRun) (event.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	switch {
	case refusal != nil || err != nil:
		return event.Result{Refusal: refusal}, err
	case r.Ended():
		return refuse(&event.RunEnded{TerminalOffset: r.Terminal}), nil
	}
	if r, err = requestCancel(tx, r, c.WithinMs); err != nil {
		return event.Result{}, err
	}
	return event.Result{Run: r.View()}, nil
}

// requestCancel cancels an open run and its descendants, and returns it.
func requestCancel(tx *transaction, r *stored.Run, withinMs int64) (*stored.Run, error) {
	return requestStop(tx, r, event.StopNone, withinMs)
}

// requestStop is requestCancel with a reason, which is StopNone for a plain cancel. The first request decides. A run that waits
// has no host to notify, so it ends at once. Otherwise the host has withinMs to end it.
func requestStop(tx *transaction, r *stored.Run, why event.Stop, withinMs int64) (*stored.Run, error) {
	if r.CancelRequested {
		return r, nil
	}
	r = writableRun(tx, r)
	r.CancelRequested, r.CancelWithinMs = true, withinMs
	r.UpdatedAt = tx.now
	if why != event.StopNone {
		r.ChangeDispatch(func(d *event.Dispatch) { d.Stop = why })
	}
	// The run is queued behind another run of its thread (Unheard), or is a deferred child that waits for its caller. No host has
	// seen it, so it is skipped: it never gets its turn to run. NewestAsker only says which interrupts that turn would cancel.
	if r.Dispatch.Unheard() || r.Dispatch.OrZero().Await.Caller {
		d := *r.Dispatch
		d.Turn, d.NewestAsker = event.TurnSkipped, stored.StreamID{}
		r.SetDispatch(d) // OpenRuns is not told, so the run never competes for a concurrency slot
	} else {
		leaseChanged(tx, r, false)
	}
	tx.announce(event.ChangeCancelRequested, r)
	// Wake the requests with which the holder waits for cancels of its runs.
	tx.touch(state.WatchedHolder(r.Holder))
	if tx.level >= event.LevelClaims && r.Waits() {
		if _, err := endByCluster(tx, r, event.StatusCancelled, event.MaxClosingAtOnce); err != nil {
			return nil, err
		}
	}
	// The run still waits for something (Deferred), because its closing events were too large to end it above. End the wait, so
	// that the lessor ends the run.
	if r.Dispatch.Deferred() && !r.Ended() {
		r.ChangeDispatch(func(d *event.Dispatch) { d.Await = event.Await{} })
		leaseChanged(tx, r, false)
	}
	return r, cancelChildren(tx, r, withinMs)
}

// enforceCancel ends a run whose holder did not follow a cancel. Events that were written after the verdict do not stop
// it: a host that continues to write has not followed the cancel.
func enforceCancel(tx *transaction, c *event.EnforceCancel) (event.Result, error) {
	r, refusal, err := existingRun(tx, c.Run)
	if refusal != nil || err != nil || r.Epoch != c.Epoch || r.Ended() || !r.CancelRequested {
		return refuse(event.ErrStaleVerdict), err
	}
	return endByCluster(tx, r, event.StatusCancelled, c.MaxBytes)
}

// endByCluster writes the closing events and the terminal event. The size of one entry is limited, so a verdict allows maxBytes
// for them. If they need more, because the run has begun further messages or calls since then, the verdict is refused.
func endByCluster(tx *transaction, r *stored.Run, status event.Status, maxBytes uint64) (event.Result, error) {
	if r.ClosingBytes(status, tx.level) > maxBytes {
		return refuse(event.ErrStaleVerdict), nil
	}
	r = writableRun(tx, r)
	first := r.Tail
	// The walk checks each event against the grammar, and tracks what is still open.
	walk := event.NewWalk(r.Progress(), event.Rules{})
	closers, status := r.Closers(status, tx.level)
	for _, e := range closers {
		if reason := walk.Take(&e.Header); reason != "" {
			return event.Result{}, errClosers(r, reason)
		}
		addEvent(tx, r, e.Raw)
	}
	// The terminal event alone does not give the status: a lost and a failed run both end with RUN_ERROR.
	walk.End = status
	r.UpdatedAt = tx.now
	if r.Lease == event.LeaseStateHeld {
		r.Lease = event.LeaseStateLapsed
	}
	if err := advanceRun(tx, r, walk); err != nil {
		return event.Result{}, err
	}
	runChanged(tx, r)
	tx.touchRun(r)
	tx.notifyLessor(r, false) // it learns of every run that the cluster ends
	// Complete the notice that notifyLessor has just added. A node without a lessor has none.
	if n := len(tx.leaseViews); n > 0 {
		v := &tx.leaseViews[n-1]
		v.EndedBy, v.Offer.Dispatch = status, r.Dispatch // the dispatch says whether it has timed out
	}
	return event.Result{Appended: event.Appended{FirstOffset: first, Tail: r.Tail}, Run: r.View()}, nil
}

// errClosers returns the error for closing events that a run does not accept. This is a fault in runlog.
func errClosers(r *stored.Run, reason string) error {
	return fmt.Errorf("run %s cannot be closed: %s", r.SID, reason)
}
