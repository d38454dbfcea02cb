package rules

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The rules for runs that wait for a time, a message or the end of a child run (a "call"). Such a run need not occupy a host. Either its
// host releases it, and it becomes ready again when the wait is over. Or the host keeps it, and yields only its concurrency slot.

// releaseToWait lets a run wait without a host. The wait is the same state as that of a new run before its start time.
func releaseToWait(tx *transaction, c *command.ReleaseToWait) (command.Result, error) {
	r, refusal, err := heldRun(tx, c.Run, c.Epoch)
	switch {
	case refusal != nil || err != nil:
		return command.Result{Refusal: refusal}, err
	case r.Lease == event.LeaseStateReleased: // the command is repeated
		return command.Result{Run: r.View()}, nil
	// The run was not created for a claim, so no host would get it after the wait.
	case !r.Offered():
		return refuse(&event.InvalidEvent{Reason: "no claim gets this run, so its host must keep it"}), nil
	}
	await := command.Await{Until: c.Until, Message: c.Message, Calls: len(c.Calls) > 0}
	over, err := isWaitOver(tx, r, c)
	if err != nil {
		return command.Result{}, err
	}
	// Readers learn of the wait from a CUSTOM event, which the cluster appends. As in any append, walkEvents checks it against the
	// run's grammar, and advanceRun stores the progress that results.
	events := []event.Event{grammar.WaitingEvent(await.Wait())}
	walk, refusal, err := walkEvents(tx, r, events)
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	r = writableRun(tx, r)
	addEvent(tx, r, events[0].Raw)
	if err := advanceRun(tx, r, walk, events); err != nil {
		return command.Result{}, err
	}
	r.UpdatedAt = tx.now
	// If the wait is already over, the run is released for the next host. A cancelled run must not wait either.
	if over || r.CancelRequested {
		err = releaseRun(tx, r, nil)
	} else {
		// A queued message that is due later can end the wait earlier, so afterInbox may shorten it.
		r.ChangeDispatch(func(d *command.Dispatch) { d.Await = afterInbox(tx, r.SID, await) })
		err = leaveHost(tx, r, nil, event.ChangeSleeping)
	}
	leaseChanged(tx, r, false) // false: the lease was not renewed
	// The cancelled run has no host now, so it ends at once. The cluster must then write END events for all that is still open.
	// If these would be too large for this command, the leader ends the run later.
	if r.CancelRequested && err == nil {
		_, err = endByCluster(tx, r, event.StatusCancelled, command.MaxClosingAtOnce)
	}
	return command.Result{Run: r.View()}, err
}

// heldRun returns an open run for a command of the host with that epoch.
func heldRun(tx *transaction, id event.RunID, epoch event.Epoch) (*stored.Run, event.Refusal, error) {
	r, refusal, err := existingRun(tx, id)
	switch {
	case refusal != nil || err != nil:
		return nil, refusal, err
	case epoch != r.Epoch || r.Epoch == 0:
		return nil, &event.Fenced{Epoch: epoch, CurrentEpoch: r.Epoch}, nil
	case r.Ended():
		return nil, &event.RunEnded{TerminalOffset: r.Terminal}, nil
	}
	return r, nil, nil
}

// isWaitOver reports whether something has happened already that would end a wait.
func isWaitOver(tx *transaction, r *stored.Run, c *command.ReleaseToWait) (bool, error) {
	// The time has come, or the command names nothing to wait for.
	if c.Until != 0 && c.Until <= tx.now || c.Until == 0 && !c.Message && len(c.Calls) == 0 {
		return true, nil
	}
	if c.Message && len(tx.state.OpenRuns.Inbox(r.SID, tx.now)) > 0 {
		return true, nil
	}
	// The end of any one child ends the wait. A child runs in a thread whose id is computed from the call.
	for _, call := range c.Calls {
		if _, ended, err := state.FindCall(tx.state, call.Thread(r.Thread)); ended || err != nil {
			return true, err
		}
	}
	return false, nil
}

// shortenWait replaces the wait of a run by what is left of it. If nothing is left, the run wakes.
func shortenWait(tx *transaction, r *stored.Run, left command.Await) {
	d := *r.Dispatch
	d.Await = left
	advanceDispatch(tx, writableRun(tx, r), d)
}

// wakeInThread updates the wait of each open run in a thread. The function left returns what a run still waits for.
// wakeInThread also notifies the hosts that wait in this thread without having released their runs.
func wakeInThread(tx *transaction, thread event.ThreadID, left func(*stored.OpenRun) command.Await) error {
	open := tx.state.OpenRuns.InThread(thread)
	if len(open) == 0 {
		return nil
	}
	tx.touch(state.WatchedWaits(thread))
	for _, o := range open {
		await := left(o)
		if await == o.Await() {
			continue
		}
		r, err := tx.state.RunOf(o.SID)
		if err != nil {
			return err
		}
		shortenWait(tx, r, await)
	}
	return nil
}

// setSlot lets a run give up its slot in a concurrency limit while its host keeps the run, and take the slot back later.
// Otherwise a run that waits for a child with the same limit could wait for ever.
func setSlot(tx *transaction, c *command.SetSlot) (command.Result, error) {
	r, refusal, err := heldRun(tx, c.Run, c.Epoch)
	if refusal != nil || err != nil {
		return command.Result{Refusal: refusal}, err
	}
	// Nothing changes if the run has no limit, its lease is neither held nor expired (!HasSlot), or it takes back a slot that it
	// already has.
	if !r.Dispatch.Limited() || !r.Lease.HasSlot() || !c.Yield && r.Dispatch.Slot == command.SlotTaken {
		return command.Result{Run: r.View()}, nil
	}
	slot := command.SlotYielded
	if !c.Yield {
		slot = tx.state.OpenRuns.SlotAfterYield(r)
	}
	r = writableRun(tx, r)
	r.ChangeDispatch(func(d *command.Dispatch) { d.Slot = slot })
	// The command shows that the host is alive, so an expired lease is live again.
	reviveRun(tx, r)
	leaseChanged(tx, r, true) // true: the lease counts as renewed
	v := r.View()
	switch slot {
	case command.SlotYielded:
		err = passSlotOn(tx, r)
	// The limit is full. The run gets the next free slot, and the result tells its host to wait.
	case command.SlotWanted:
		v.Wait = &event.Wait{For: event.WaitLimit}
	}
	return command.Result{Run: v}, err
}

// startTime returns the log's time at which a new run can start, or 0.
func startTime(tx *transaction, c *command.CreateRun) event.Time {
	if c.StartAt == 0 {
		return 0
	}
	return tx.clock().LogTime(c.StartAt, c.SentAt)
}
