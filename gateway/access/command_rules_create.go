package access

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/response"
)

// The rules for the ways to create a run: POST /v1/runs, the call of a child, PUT on a run, and an append that begins with
// RUN_STARTED. Except for a child, they need the verb create. Two more things apply:
//
//   - A grant can fix values of new runs, such as the agent. checkUnfixed rejects a caller with such a grant, on the paths that do
//     not set these values.
//   - A caller may have create without write, as a frontend does. checkFirstEvents then marks its messages as untrusted.

// checkCreateCommand checks a CreateRun, and returns the command to propose.
func checkCreateCommand(ctx context.Context, c *Caller, cmd command.CreateRun) (command.Command, error) {
	var err error
	if isChild := cmd.Caller != ""; isChild { // cmd.Caller is the run that calls the child, not the sender of the request
		err = checkCreateChild(ctx, c, &cmd)
	} else {
		cmd, err = c.createRun(cmd)
	}
	if err == nil {
		// Apply does not see the request, so the command must say who has sent it.
		cmd.Sender = senderOf(c, cmd.Thread)
	}
	return cmd, err
}

// checkCreateChild checks the creation of a child run, and gives it the values that grants fix. The gateway has chosen its ids.
func checkCreateChild(ctx context.Context, c *Caller, cmd *command.CreateRun) error {
	if err := checkWriteAtEpoch(ctx, c, cmd.Caller, &cmd.CallerEpoch); err != nil {
		return err
	}
	if err := c.Thread(event.MayWrite, childrun.CallerThread(cmd.Thread)); err != nil {
		return err
	}
	if cmd.Append != nil {
		if err := c.Append(ctx, cmd.Append); err != nil {
			return err
		}
	}
	return fixChild(c, cmd)
}

// createRun checks POST /v1/runs. If the caller has chosen the run's id, it needs a grant for this id, too.
func (c *Caller) createRun(cmd command.CreateRun) (command.CreateRun, error) {
	// covered checks a verb for the new run. If the node has chosen the id (c.generated), as it always does for a retry, a
	// grant for the thread is enough.
	covered := func(verb event.Verb) error { return c.ID(verb, string(cmd.Run)) }
	if cmd.Run == c.generated || cmd.Retry {
		covered = func(verb event.Verb) error { return c.Thread(verb, cmd.Thread) }
	}
	if err := errors.Join(c.Thread(event.MayCreate, cmd.Thread), covered(event.MayCreate)); err != nil {
		return cmd, err
	}
	// A handler sets the fixed values with [FixRun], which records the run in c.fixed. A retry needs none.
	if cmd.Run != c.fixed.run && !cmd.Retry {
		if err := checkUnfixed(c, cmd.Thread); err != nil {
			return cmd, err
		}
	}
	// With a holder, the request also acquires the lease, which needs write. So do recorded times, which move the run's cost to
	// another period.
	if cmd.Holder != "" || !cmd.Recorded.IsZero() {
		if err := covered(event.MayWrite); err != nil {
			return cmd, err
		}
	}
	// To choose a concurrency limit or a priority, the caller needs write, or create for the whole tenant.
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
func (c *Caller) openRunStream(ctx context.Context, cmd *command.OpenRunStream) error {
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
		cmd.Sender = senderOf(c, thread)
	}
	return err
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
	_, err := findAnyThread(ctx, c, id)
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
	_, err := findAnyThread(ctx, c, id)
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

// findAnyThread returns the thread of a run, whatever the caller may do with it, or event.ErrRunNotFound.
func findAnyThread(ctx context.Context, c *Caller, id event.RunID) (event.ThreadID, error) {
	return c.findThread(ctx, id, func(event.ThreadID) bool { return true })
}

// senderOf describes who sends a command that can create a run in a thread: the key, the ticket's subject, and whether this
// credential may write the thread. The command carries this, because Apply does not see the request. The result is nil without
// a credential.
func senderOf(c *Caller, thread event.ThreadID) *event.Sender {
	if c.Key == "" {
		return nil
	}
	return &event.Sender{Key: c.Key, Sub: c.Subject, Writes: c.Thread(event.MayWrite, thread) == nil}
}
