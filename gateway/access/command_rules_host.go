package access

import (
	"cmp"
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/raftlog"
)

// The rules for the commands of a run's host. Each needs the verb write for the run, which c.Write checks.
//
// A grant can prescribe an epoch, so that it is useless after a takeover. c.Write returns that epoch, or nil. It then replaces the
// epoch of the command, and the caller may not acquire a new lease.
//
// The Caller is nil if access control is off.

// Append checks one append, and sets the epoch that the caller's grant prescribes.
func (c *Caller) Append(ctx context.Context, b *event.Batch) error {
	if c == nil {
		return nil
	}
	if err := mayWrite(ctx); err != nil { // the credential has ended
		return err
	}
	epoch, err := c.Write(ctx, b.Run)
	if err != nil {
		return err
	}
	if epoch != nil {
		b.Epoch = epoch
	}
	// An append that begins with RUN_STARTED can create its run.
	if len(b.Events) > 0 && b.Events[0].Header.Type == event.TypeRunStarted {
		if err := c.checkCreateByAppend(ctx, b.Run, b.Events[0].Header.ThreadID); err != nil {
			return err
		}
		// Apply does not see the request, so the command carries who has sent it.
		b.Sender = senderOf(c, b.Events[0].Header.ThreadID)
	}
	return checkThreadEffects(ctx, c, b.Run, b.Events)
}

func (c *Caller) appendRunStream(ctx context.Context, cmd *command.AppendRunStream) error {
	epoch, err := c.Write(ctx, cmd.Run)
	if err != nil {
		return err
	}
	if epoch != nil {
		if cmd.Holder != "" {
			return lacks(event.Grant{Run: cmd.Run}, event.MayWrite) // a holder asks for a lease, which a grant with an epoch does not allow
		}
		cmd.Epoch = epoch
	}
	return checkThreadEffects(ctx, c, cmd.Run, cmd.Messages.Events)
}

// checkThreadEffects checks events that change more than their own run. A step record can take the messages of a queued
// run of the thread (event.AnyTakes), and a RUN_STARTED can decide on the interrupts of earlier runs.
func checkThreadEffects(ctx context.Context, c *Caller, id event.RunID, events []event.Event) error {
	if event.AnyTakes(events) {
		if err := c.ThreadOf(ctx, event.MayWrite, id); err != nil {
			return err
		}
	}
	return c.checkDecisions(ctx, id, events)
}

// checkDecisions checks events that decide on an interrupt. A decision continues the conversation as a new run does, so it
// needs create. It also needs write, because the caller writes the rest of that run, which can decide a tool call.
func (c *Caller) checkDecisions(ctx context.Context, id event.RunID, events []event.Event) error {
	if !hasDecisions(events) {
		return nil
	}
	// Before the thread is looked up, check that the caller may create runs anywhere.
	if err := c.Some(event.MayCreate); err != nil {
		return err
	}
	thread, err := findAnyThread(ctx, c, id)
	if errors.Is(err, event.ErrRunNotFound) {
		return nil // a new run, whose creation was checked
	}
	if err != nil {
		return err
	}
	return cmp.Or(c.Thread(event.MayCreate, thread), c.Thread(event.MayWrite, thread))
}

// Acquire checks the acquisition of a run's lease. A grant with an epoch does not allow it.
func (c *Caller) Acquire(ctx context.Context, id event.RunID) error {
	epoch, err := c.Write(ctx, id)
	if err == nil && epoch != nil {
		err = lacksRun(event.MayWrite, id)
	}
	return err
}

// Renewal checks a renewal, and sets the epoch that the caller's grant prescribes.
func (c *Caller) Renewal(ctx context.Context, r *raftlog.Renewal) error {
	if c == nil {
		return nil
	}
	// For the renewal of a lock, r.Run is the name of the lock.
	if r.Lock {
		return c.ID(event.MayWrite, string(r.Run))
	}
	epoch, err := c.Write(ctx, r.Run)
	if epoch != nil {
		r.Epoch = *epoch
	}
	return err
}

// checkWriteAtEpoch checks a command of a run's host, and sets the epoch that the caller's grant prescribes.
func checkWriteAtEpoch(ctx context.Context, c *Caller, id event.RunID, epoch *event.Epoch) error {
	prescribed, err := c.Write(ctx, id)
	if prescribed != nil {
		*epoch = *prescribed
	}
	return err
}
