package access

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/raftlog"
)

// Words of this file:
//
//   - The caller is the sender of a request. It is nil on a node without access control, and may then do everything.
//   - Its credential is a key, or a ticket: a token with an expiry that a key has signed. A root key may do everything.
//   - A grant of the credential allows verbs, such as event.MayWrite, on an object, such as a thread or a prefix of ids. A grant
//     can also prescribe an epoch, so that it is useless after a takeover, or fix values of new runs, such as the agent.
//   - c.Run, c.Thread, c.Stream and c.ID check a verb for one object. c.Whole checks it for the whole cluster, and c.Some for
//     any object at all. Each returns nil if the caller has the verb.
//   - c.Write is c.Run for event.MayWrite. It also returns the epoch that a grant prescribes, or nil.
//   - c.findThread returns the thread of a run, or event.ErrRunNotFound. Its last argument filters threads, and here accepts all.
//   - The messages of a ticket that may create a run, but not write it, are marked as untrusted: see untrusted_events.go.

// Command checks a command before it is proposed. Every write of every route comes here, so a second path to an object
// has the same rules. A kind of command without a rule is rejected.
//
// The result is the command to propose: with the epoch that the caller's grant prescribes, with the key that will own a
// subscription, and with marks on untrusted messages.
func (c *Caller) Command(ctx context.Context, cmd event.Command) (event.Command, error) {
	if c == nil {
		return cmd, nil
	}
	// The credential can have expired, or been revoked, since the request began. mayWrite checks only that, and no verb.
	if err := mayWrite(ctx); err != nil {
		return cmd, err
	}
	switch cmd := cmd.(type) {
	case *event.Append:
		return cmd, c.Append(ctx, &cmd.Batch)
	case *event.AppendRunStream:
		return cmd, c.appendRunStream(ctx, cmd)
	case event.CreateRun:
		var err error
		// cmd.Caller is not the sender of the request. It is the run that creates this run as its child.
		if cmd.Caller != "" {
			err = checkCreateChild(ctx, c, &cmd)
		} else {
			cmd, err = c.createRun(cmd)
		}
		if err == nil {
			// Apply does not see the request, so the command must say who has sent it.
			cmd.Sender, err = senderOf(ctx, c, cmd.Thread)
		}
		return cmd, err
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
	case event.CancelWithQuestions:
		return cmd, c.Run(ctx, event.MayCreate, cmd.Run) // a cancel needs only create, so that a frontend can stop the runs that it has started
	case event.CancelRun:
		return cmd, c.Run(ctx, event.MayCreate, cmd.Run)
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
	case event.SetPlace:
		err := checkWriteAtEpoch(ctx, c, cmd.Run, &cmd.Epoch)
		return cmd, err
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

// checkWriteAtEpoch checks a command of a run's host, and sets the epoch that the caller's grant prescribes.
func checkWriteAtEpoch(ctx context.Context, c *Caller, id event.RunID, epoch *event.Epoch) error {
	prescribed, err := c.Write(ctx, id)
	if prescribed != nil {
		*epoch = *prescribed
	}
	return err
}

// checkCreateChild checks the creation of a child run, and gives it the values that grants fix. The gateway has chosen its ids.
func checkCreateChild(ctx context.Context, c *Caller, cmd *event.CreateRun) error {
	if err := checkWriteAtEpoch(ctx, c, cmd.Caller, &cmd.CallerEpoch); err != nil {
		return err
	}
	if err := c.Thread(event.MayWrite, event.CallerThread(cmd.Thread)); err != nil {
		return err
	}
	return fixChild(c, cmd)
}

// control checks commands about subscriptions, about schedules and about the cluster.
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

// Append checks one append, and sets the epoch that the caller's grant prescribes.
func (c *Caller) Append(ctx context.Context, b *event.Batch) error {
	if c == nil {
		return nil
	}
	if err := mayWrite(ctx); err != nil {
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
		if b.Sender, err = senderOf(ctx, c, b.Events[0].Header.ThreadID); err != nil {
			return err
		}
	}
	return checkThreadEffects(ctx, c, b.Run, b.Events)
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

// checkCreateByAppend checks an append that creates its run if that does not exist. A caller that may not create the run can
// still append to an existing one.
func (c *Caller) checkCreateByAppend(ctx context.Context, id event.RunID, thread event.ThreadID) error {
	if thread == "" {
		thread = event.ThreadID(id)
	}
	denied := c.checkCreate(id, thread)
	if denied == nil && thread != event.ThreadID(id) {
		// Unlike POST /v1/runs, an append does not mark its events as untrusted. So it needs write to join another thread.
		denied = c.Thread(event.MayWrite, thread)
	}
	if denied == nil {
		return checkUnfixedOrExists(ctx, c, id, thread)
	}
	// The caller may not create the run, so the append is allowed only if the run exists. If it is missing, a wrong tenant
	// is reported as such. A missing grant is reported as "run not found".
	_, err := c.findThread(ctx, id, func(event.ThreadID) bool { return true })
	if errors.Is(err, event.ErrRunNotFound) && response.IsInvalid(denied) {
		return denied
	}
	return err
}

// checkUnfixedOrExists is for a command that creates its run if that does not exist, such as an append. Such a command has
// no fields for the values that a grant can fix (agent, limit, ...). So a caller with such a grant may use it only for
// an existing run.
func checkUnfixedOrExists(ctx context.Context, c *Caller, id event.RunID, thread event.ThreadID) error {
	denied := checkUnfixed(c, thread)
	if denied == nil {
		return nil
	}
	_, err := c.findThread(ctx, id, func(event.ThreadID) bool { return true })
	if errors.Is(err, event.ErrRunNotFound) {
		return denied
	}
	return err
}

// checkCreate checks the creation of a run whose id the caller has chosen.
func (c *Caller) checkCreate(id event.RunID, thread event.ThreadID) error {
	if err := c.ID(event.MayCreate, string(id)); err != nil {
		return err
	}
	if err := c.Thread(event.MayCreate, thread); err != nil {
		return err
	}
	return SameTenant(id, thread)
}

// SameTenant rejects a run that would belong to another tenant than its thread.
func SameTenant(id event.RunID, thread event.ThreadID) error {
	if event.Tenant(id) != event.Tenant(thread) {
		return response.Invalid("body", "threadId", `must have the same tenant as the run: the part before the first ":"`)
	}
	return nil
}

// checkDecisions checks events that decide on an interrupt. A decision continues the conversation as a new run does, so it
// needs create. It also needs write, because the caller writes the rest of that run, which can decide a tool call.
func (c *Caller) checkDecisions(ctx context.Context, id event.RunID, events []event.Event) error {
	if !hasDecisions(events) {
		return nil
	}
	if err := c.Some(event.MayCreate); err != nil {
		return err
	}
	thread, err := c.findThread(ctx, id, func(event.ThreadID) bool { return true })
	if errors.Is(err, event.ErrRunNotFound) {
		return nil // a new run, whose creation was checked
	}
	if err != nil {
		return err
	}
	return cmp.Or(c.Thread(event.MayCreate, thread), c.Thread(event.MayWrite, thread))
}

func (c *Caller) appendRunStream(ctx context.Context, cmd *event.AppendRunStream) error {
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

// createRun checks POST /v1/runs. If the caller has chosen the run's id, it needs a grant for this id, too.
func (c *Caller) createRun(cmd event.CreateRun) (event.CreateRun, error) {
	// covered checks a verb for the new run. If the node has chosen the id (c.generated), as it always does for a retry, a
	// grant for the thread is enough.
	covered := func(verb event.Verb) error { return c.ID(verb, string(cmd.Run)) }
	if cmd.Run == c.generated || cmd.Retry {
		covered = func(verb event.Verb) error { return c.Thread(verb, cmd.Thread) }
	}
	if err := errors.Join(c.Thread(event.MayCreate, cmd.Thread), covered(event.MayCreate)); err != nil {
		return cmd, err
	}
	// A handler calls [FixRun] to give a new run the values that grants fix. That records the run in c.fixed. If it was not
	// called for this run, the caller must have no such grants. A retry is exempt.
	if cmd.Run != c.fixed.run && !cmd.Retry {
		if err := checkUnfixed(c, cmd.Thread); err != nil {
			return cmd, err
		}
	}
	// With a holder, the request also acquires the lease, which needs write.
	if cmd.Holder != "" {
		if err := covered(event.MayWrite); err != nil {
			return cmd, err
		}
	}
	if err := checkQueueing(c, &cmd); err != nil {
		return cmd, err
	}
	// The run's own retention time decides when it is purged, so it needs delete.
	if cmd.RetainMs != nil {
		if err := covered(event.MayDelete); err != nil {
			return cmd, err
		}
	}
	if err := SameTenant(cmd.Run, cmd.Thread); err != nil || cmd.Started == nil {
		return cmd, err
	}
	events, err := checkFirstEvents(c, cmd.Run, cmd.Thread, []event.Event{*cmd.Started})
	if err == nil {
		cmd.Started = &events[0]
	}
	return cmd, err
}

// openRunStream checks PUT on a run.
func (c *Caller) openRunStream(ctx context.Context, cmd *event.OpenRunStream) error {
	// Find the run's thread: it is in the request's header, or else in RUN_STARTED, or else it has the id of the run.
	thread := cmd.Thread
	if events := cmd.Messages.Events; thread == "" && len(events) > 0 && events[0].Header.Type == event.TypeRunStarted {
		thread = events[0].Header.ThreadID
	}
	if thread == "" {
		thread = event.ThreadID(cmd.Run)
	}
	err := c.checkCreate(cmd.Run, thread)
	if err == nil && cmd.Holder != "" {
		err = c.ID(event.MayWrite, string(cmd.Run))
	}
	if err == nil {
		err = checkUnfixedOrExists(ctx, c, cmd.Run, thread)
	}
	if err == nil {
		cmd.Messages.Events, err = checkFirstEvents(c, cmd.Run, thread, cmd.Messages.Events)
	}
	if err == nil {
		cmd.Sender, err = senderOf(ctx, c, thread)
	}
	return err
}

// patchRun checks PATCH on a run. Changing the retention time also needs delete, because it decides when the run is purged.
func (c *Caller) patchRun(ctx context.Context, cmd event.PatchRun) (event.Command, error) {
	epoch, err := c.Write(ctx, cmd.Run)
	if err == nil && cmd.Retain != nil {
		err = c.Run(ctx, event.MayDelete, cmd.Run)
	}
	if err == nil {
		err = checkFixedPatch(ctx, c, &cmd)
	}
	if epoch != nil {
		cmd.Epoch = epoch
	}
	return cmd, err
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

// Subscribes checks the creation of a subscription. Its webhook outlives every ticket, so it needs a key.
func (c *Caller) Subscribes(id event.SubscriptionID, cfg *event.SubscriptionConfig) error {
	if c == nil {
		return nil
	}
	if c.Ticket {
		return errNeedsKey
	}
	if err := c.ID(event.MayCreate, string(id)); err != nil {
		return err
	}
	if err := c.checkReads(cfg.Streams); err != nil {
		return err
	}
	// A subscription to ready runs reports on the threads with its prefix, and has no pattern or stream for wakes.
	if cfg.Ready != nil {
		return c.ID(event.MayRead, cfg.Ready.Prefix)
	}
	if cfg.Pattern != "" {
		// All streams that the pattern matches begin with the text before its first "*".
		fixed, _, _ := strings.Cut(cfg.Pattern, "*")
		if err := c.ID(event.MayRead, fixed); err != nil {
			return err
		}
	}
	if cfg.WakeStream == "" {
		return nil
	}
	return c.ID(event.MayWrite, string(cfg.WakeStream))
}

// checkReads checks streams that a subscription watches.
func (c *Caller) checkReads(names []event.StreamName) error {
	for _, name := range names {
		if err := c.ID(event.MayRead, string(name)); err != nil {
			return err
		}
	}
	return nil
}
