package access

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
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
func (c *Caller) Command(ctx context.Context, cmd event.Command) (event.Command, error) {
	if c == nil {
		return cmd, nil // the node has no access control
	}
	if err := mayWrite(ctx); err != nil { // the credential has expired or was revoked since the request began
		return cmd, err
	}
	switch cmd := cmd.(type) {
	// Users create, change and stop runs.
	case event.CreateRun:
		return checkCreateCommand(ctx, c, cmd)
	case *event.OpenRunStream:
		return cmd, c.openRunStream(ctx, cmd)
	case event.PatchRun:
		return c.patchRun(ctx, cmd)
	case event.DeleteRun:
		return cmd, c.Run(ctx, event.MayDelete, cmd.Run)
	case event.PatchThread:
		return cmd, c.Thread(event.MayCreate, cmd.Thread)
	case event.DeleteThread:
		return cmd, c.Thread(event.MayDelete, cmd.Thread)
	case event.CancelWithInterrupts:
		return cmd, c.Run(ctx, event.MayCreate, cmd.Run) // a cancel needs only create, so that a frontend can stop the runs that it has started
	case event.CancelRun:
		return cmd, c.Run(ctx, event.MayCreate, cmd.Run)

	// Hosts write runs. checkWriteAtEpoch can change cmd, so a cmd that is no pointer is returned only afterwards.
	case *event.Append:
		return cmd, c.Append(ctx, &cmd.Batch)
	case *event.AppendRunStream:
		return cmd, c.appendRunStream(ctx, cmd)
	case event.AcquireLease:
		return cmd, c.Acquire(ctx, cmd.Run)
	case *event.ClaimRuns:
		return cmd, c.claimRuns(ctx, cmd)
	case event.ReleaseLease:
		err := checkWriteAtEpoch(ctx, c, cmd.Run, &cmd.Epoch)
		return cmd, err
	case *event.ReleaseToWait:
		return cmd, checkWriteAtEpoch(ctx, c, cmd.Run, &cmd.Epoch)
	case event.GiveBack:
		err := checkWriteAtEpoch(ctx, c, cmd.Run, &cmd.Epoch)
		return cmd, err
	case event.SetSlot:
		err := checkWriteAtEpoch(ctx, c, cmd.Run, &cmd.Epoch)
		return cmd, err

	// Locks and plain streams.
	case event.AcquireLock:
		return cmd, c.ID(event.MayWrite, string(cmd.Name))
	case event.ReleaseLock:
		return cmd, c.ID(event.MayWrite, string(cmd.Name))
	case *event.CreateStream:
		return cmd, errors.Join(c.Stream(event.MayCreate, cmd.Name), c.Fork(ctx, cmd.Fork))
	case *event.AppendStream:
		return cmd, c.Stream(event.MayWrite, cmd.Name)
	case event.DeleteStream:
		return cmd, c.Stream(event.MayDelete, cmd.Name)
	case event.TouchStream:
		return cmd, c.Stream(event.MayRead, cmd.Name)
	}
	return c.control(cmd)
}

// control checks commands about subscriptions, about schedules and about the cluster. A subscription reports changes of streams
// to its consumer, with "wakes".
func (c *Caller) control(cmd event.Command) (event.Command, error) {
	switch cmd := cmd.(type) {
	case *event.Subscribe:
		// The subscription gets an owner only if a key other than a root key creates it.
		if err := c.Subscribes(cmd.ID, &cmd.Config); err != nil || c.root || c.Key == "" {
			return cmd, err
		}
		return &event.OwnedSubscribe{Subscribe: *cmd, Owner: c.Key}, nil
	case *event.PutSchedule:
		return cmd, checkPutSchedule(c, cmd)
	case event.DeleteSchedule:
		return cmd, checkDeleteSchedule(c, cmd.ID)
	case event.Unsubscribe:
		return cmd, c.ID(event.MayCreate, string(cmd.ID))
	case *event.LinkStreams:
		if c.Ticket && len(cmd.Add) > 0 {
			return cmd, errNeedsKey // the subscription would still report on the added streams after the ticket has expired
		}
		return cmd, errors.Join(c.ID(event.MayCreate, string(cmd.ID)), c.checkReads(cmd.Add))
	case event.ClaimWake:
		return cmd, c.ID(event.MayWrite, string(cmd.ID))
	case *event.AckWake:
		// Only the consumer with the wake's token may acknowledge it. Anybody else gets the error below.
		if c.hasWakeToken {
			return cmd, nil
		}
	case event.SetRetention, event.SetAgent, event.PauseAgents:
		return cmd, c.Whole(event.MayOperate)
	case *event.CreateKey, event.RotateKey, event.RevokeKey:
		return cmd, c.Whole(event.MayKeys)
	}
	return cmd, lacksWhole(event.MayOperate)
}

// patchRun checks PATCH on a run. Changing the retention time also needs delete, because it decides when the run is purged.
func (c *Caller) patchRun(ctx context.Context, cmd event.PatchRun) (event.Command, error) {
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
func (c *Caller) Fork(ctx context.Context, f *event.Fork) error {
	switch {
	case c == nil || f == nil:
		return nil
	case f.OfRun:
		return c.Run(ctx, event.MayRead, event.RunID(f.Source))
	}
	return c.Stream(event.MayRead, f.Source)
}
