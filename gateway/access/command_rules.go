package access

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file says what each command needs. The caller is the sender of the request. Its credential has grants, and a grant allows
// verbs on an object: for example, event.MayWrite on all ids that begin with "acme:".
//
// c.Run, c.Thread, c.Stream and c.ID check a verb for one object, and c.Whole for the whole cluster. Each returns nil if the caller
// has the verb. The longer rules are in the files command_rules_*.go.

// Command checks a command before it is proposed. Every write of every route comes here, so a second path to an object
// has the same rules. A kind of command without a rule is rejected.
//
// The result is the command to propose: with the epoch that the caller's grant prescribes, with the key that will own a
// subscription, and with marks on untrusted messages.
func (c *Caller) Command(ctx context.Context, cmd command.Command) (command.Command, error) {
	if c == nil {
		return cmd, nil // the node has no access control
	}
	if err := mayWrite(ctx); err != nil { // the credential has expired or was revoked since the request began
		return cmd, err
	}
	switch cmd := cmd.(type) {
	// Users create, change and stop runs.
	case command.CreateRun:
		return checkCreateCommand(ctx, c, cmd)
	case *command.OpenRunStream:
		return cmd, c.openRunStream(ctx, cmd)
	case command.PatchRun:
		return c.patchRun(ctx, cmd)
	case command.DeleteRun:
		return cmd, c.Run(ctx, event.MayDelete, cmd.Run)
	case command.PatchThread:
		return cmd, c.Thread(event.MayCreate, cmd.Thread)
	case command.DeleteThread:
		return cmd, c.Thread(event.MayDelete, cmd.Thread)
	case command.CancelWithInterrupts:
		return cmd, c.Run(ctx, event.MayCreate, cmd.Run) // a cancel needs only create, so that a frontend can stop the runs that it has started
	case command.CancelRun:
		return cmd, c.Run(ctx, event.MayCreate, cmd.Run)

	// Hosts write runs. checkWriteAtEpoch can change cmd, so a cmd that is no pointer is returned only afterwards.
	case *command.Append:
		return cmd, c.Append(ctx, &cmd.Batch)
	case *command.AppendRunStream:
		return cmd, c.appendRunStream(ctx, cmd)
	case command.AcquireLease:
		return cmd, c.Acquire(ctx, cmd.Run)
	case *command.ClaimRuns:
		return cmd, c.claimRuns(ctx, cmd)
	case command.ReleaseLease:
		err := checkWriteAtEpoch(ctx, c, cmd.Run, &cmd.Epoch)
		return cmd, err
	case *command.ReleaseToWait:
		return cmd, checkWriteAtEpoch(ctx, c, cmd.Run, &cmd.Epoch)
	case command.GiveBack:
		err := checkWriteAtEpoch(ctx, c, cmd.Run, &cmd.Epoch)
		return cmd, err
	case command.SetSlot:
		err := checkWriteAtEpoch(ctx, c, cmd.Run, &cmd.Epoch)
		return cmd, err

	// Locks and plain streams.
	case command.AcquireLock:
		return cmd, c.ID(event.MayWrite, string(cmd.Name))
	case command.ReleaseLock:
		return cmd, c.ID(event.MayWrite, string(cmd.Name))
	case *command.CreateStream:
		return cmd, errors.Join(c.Stream(event.MayCreate, cmd.Name), c.Fork(ctx, cmd.Fork))
	case *command.AppendStream:
		return cmd, c.Stream(event.MayWrite, cmd.Name)
	case command.DeleteStream:
		return cmd, c.Stream(event.MayDelete, cmd.Name)
	case command.TouchStream:
		return cmd, c.Stream(event.MayRead, cmd.Name)
	}
	return c.control(cmd)
}

// control checks commands about subscriptions, about schedules and about the cluster. A subscription reports changes of streams
// to its consumer, with "wakes".
func (c *Caller) control(cmd command.Command) (command.Command, error) {
	switch cmd := cmd.(type) {
	case *command.Subscribe:
		// The subscription gets an owner only if a key other than a root key creates it.
		if err := c.Subscribes(cmd.ID, &cmd.Config); err != nil || c.root || c.Key == "" {
			return cmd, err
		}
		return &command.OwnedSubscribe{Subscribe: *cmd, Owner: c.Key}, nil
	case *command.PutSchedule:
		return cmd, checkPutSchedule(c, cmd)
	case command.DeleteSchedule:
		return cmd, checkDeleteSchedule(c, cmd.ID)
	case command.Unsubscribe:
		return cmd, c.ID(event.MayCreate, string(cmd.ID))
	case *command.LinkStreams:
		if c.Ticket && len(cmd.Add) > 0 {
			return cmd, errNeedsKey // the subscription would still report on the added streams after the ticket has expired
		}
		return cmd, errors.Join(c.ID(event.MayCreate, string(cmd.ID)), c.checkReads(cmd.Add))
	case command.ClaimWake:
		return cmd, c.ID(event.MayWrite, string(cmd.ID))
	case *command.AckWake:
		// Only the consumer with the wake's token may acknowledge it. Anybody else gets the error below.
		if c.hasWakeToken {
			return cmd, nil
		}
	case command.SetRetention, command.SetAgent, command.PauseAgents:
		return cmd, c.Whole(event.MayOperate)
	case *command.CreateKey, command.RotateKey, command.RevokeKey:
		return cmd, c.Whole(event.MayKeys)
	}
	return cmd, lacksWhole(event.MayOperate)
}

// patchRun checks PATCH on a run. Changing the retention time also needs delete, because it decides when the run is purged.
func (c *Caller) patchRun(ctx context.Context, cmd command.PatchRun) (command.Command, error) {
	// epoch is nil unless the caller's grant is limited to one epoch.
	epoch, err := c.Write(ctx, cmd.Run)
	if err == nil && cmd.Retain != nil {
		err = c.Run(ctx, event.MayDelete, cmd.Run)
	}
	if err == nil {
		// A grant can fix values of the metadata, and the patch must not change these.
		err = checkFixedPatch(ctx, c, &cmd)
	}
	if epoch != nil {
		cmd.Epoch = epoch
	}
	return cmd, err
}

// Fork checks the source of a new stream.
func (c *Caller) Fork(ctx context.Context, f *command.Fork) error {
	switch {
	case c == nil || f == nil:
		return nil
	case f.OfRun:
		return c.Run(ctx, event.MayRead, event.RunID(f.Source))
	}
	return c.Stream(event.MayRead, f.Source)
}
