package access

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
)

// The field runs of a grant fixes values of the runs that its credential creates: agent, limit, priority, onBusy and
// metadata. So a server can give a frontend a ticket that starts only one kind of run.
//
// A request has up to three permissions, which are sets of grants: those of its ticket, of the ticket's key, and of the
// key's creator. Within a permission, one grant that fits is enough. Each permission adds its values, and rejects values
// that differ. For example, if the ticket fixes the agent "support" and its key fixes a limit, the run gets both, and a
// request for the agent "billing" is forbidden.

// InterruptedRun returns the interrupted run: the run of a thread that has raised an interrupt. It returns nil if there is none.
type InterruptedRun func(ctx context.Context, thread event.ThreadID, interruptID string) (*event.Run, error)

// fixedValues has the values of a new run after the caller's grants were applied to its request.
type fixedValues struct {
	run        event.RunID     // the run to which the values were applied
	values     event.FixedRuns // what the request has chosen, together with what the grants fix
	fromGrants event.FixedRuns // only what the grants fix, without onBusy
	// Choosing a limit needs special rights, which checkQueueing checks for each permission from the index limitFrom on. It is 0 if
	// the request has chosen the limit. If the ticket (permission 0) has fixed it, it is 1: the frontend has chosen nothing, so
	// only the key and its creator need these rights.
	limitFrom int
	// priorityFrom is the same for the priority.
	priorityFrom int
}

// FixRun gives a new run the values that the caller's grants fix, or returns a [*Forbidden]. onBusy is as in the request, or
// empty. The result is the onBusy that holds, which is empty if no grant fixes one either. FixRun also stores the values in the
// request's [Caller] for later checks. A caller with such grants can create a run only after this call.
func FixRun(c *gin.Context, cmd *command.CreateRun, onBusy string, findInterrupted InterruptedRun) (string, error) {
	ctx := c.Request.Context()
	who := creatorOf(c.Request)
	if err := checkChosenAgent(who, cmd); err != nil {
		return "", err
	}
	choices := fixedRuns(who, event.MayCreate, cmd.Thread)
	if choices == nil {
		return onBusy, nil
	}
	// A run that resumes an interrupt continues the work of the interrupted run. It keeps that run's values, also if the
	// grants of this caller fix others.
	var interrupted *event.Run
	resumes := resumesInterrupt(cmd)
	if resumes {
		var err error
		if interrupted, err = findInterrupted(ctx, cmd.Thread, cmd.Started.Header.Dialogue.Decisions[0].InterruptID); err != nil {
			return "", err
		}
		clearInherited(cmd, interrupted)
	}
	f, err := choose(choices, 0, fixedValues{run: cmd.Run, values: valuesOf(cmd, onBusy)})
	if err == nil {
		err = f.checkStart(cmd)
	}
	if err != nil {
		return "", forbiddenByFixedValues(cmd.Thread, err)
	}
	if resumes {
		f.inherit(interrupted)
	}
	f.write(cmd)
	who.fixed = f
	return f.values.OnBusy, nil
}

func resumesInterrupt(cmd *command.CreateRun) bool {
	return cmd.Started != nil && hasDecisions([]event.Event{*cmd.Started})
}

// checkChosenAgent lets a ticket without write start only an agent that one of its grants names. Such a ticket is that of a browser,
// which must not reach an agent that is meant for servers or for other agents. Apply checks that a resumed run keeps its agent.
func checkChosenAgent(who *Caller, cmd *command.CreateRun) error {
	if !who.Ticket || cmd.Agent == "" || resumesInterrupt(cmd) || who.Thread(event.MayWrite, cmd.Thread) == nil {
		return nil
	}
	for _, p := range who.permissions {
		for i, grant := range p {
			namesAgent := grant.Runs != nil && grant.Runs.Agent != nil && *grant.Runs.Agent == cmd.Agent
			if namesAgent && p[i:i+1].thread(event.MayCreate, cmd.Thread) {
				return nil
			}
		}
	}
	return &Forbidden{
		Needs:  event.Grant{May: []event.Verb{event.MayCreate}, Thread: cmd.Thread, Runs: &event.FixedRuns{Agent: new(cmd.Agent)}},
		Member: "agent",
		reason: "a ticket without write starts only an agent that it names; give its grant runs with this agent",
	}
}

// fixChild applies fixed values to a child run. They come from the grants with write on the thread of the calling run,
// because those grants allow its host to create children.
func fixChild(c *Caller, cmd *command.CreateRun) error {
	thread := childrun.CallerThread(cmd.Thread)
	choices := fixedRuns(c, event.MayWrite, thread)
	// The retry of a child gets its values from the failed child.
	if choices == nil || cmd.Retry {
		return nil
	}
	f, err := choose(choices, 0, fixedValues{values: valuesOf(cmd, "")})
	if err != nil {
		return forbiddenByFixedValues(thread, err)
	}
	f.values.OnBusy = "" // a child has its own thread
	f.write(cmd)
	return nil
}

// checkFixedPatch rejects a change to metadata that the caller's grants fix.
func checkFixedPatch(ctx context.Context, c *Caller, cmd *command.PatchRun) error {
	if len(cmd.Patch) == 0 || !slices.ContainsFunc(c.permissions, func(p permission) bool { return command.AnyFixesRuns(p) }) {
		return nil
	}
	thread, err := c.findThread(ctx, cmd.Run, func(event.ThreadID) bool { return true })
	if err != nil {
		return err
	}
	if _, err := choose(fixedRuns(c, event.MayWrite, thread), 0, fixedValues{values: event.FixedRuns{Metadata: cmd.Patch}}); err != nil {
		return forbiddenByFixedValues(thread, err)
	}
	return nil
}

// checkUnfixed is for ways to create a run that cannot carry fixed values. It rejects a caller whose grants fix some.
func checkUnfixed(c *Caller, thread event.ThreadID) error {
	if fixedRuns(c, event.MayCreate, thread) == nil {
		return nil
	}
	return forbiddenByFixedValues(thread, &fixedFieldError{"runs", "so only POST /v1/runs can create a run"})
}

// creatorOf returns the caller whose grants can fix values. A node without access control ("open") has no verified caller. It
// still applies the values in the request's ticket.
func creatorOf(r *http.Request) *Caller {
	if who := Of(r.Context()); who != nil {
		return who
	}
	return holderOfOpenTicket(r)
}

// fixedRuns returns what the caller's grants fix for the runs of a thread. choices[i] belongs to the caller's permission
// i, and has one element for each of its grants that allows the verb on the thread. If one of these grants fixes nothing,
// the permission sets no restriction, and choices[i] is nil. If no permission sets one, the whole result is nil.
func fixedRuns(c *Caller, verb event.Verb, thread event.ThreadID) (choices [][]*event.FixedRuns) {
	for i, p := range c.permissions {
		var of []*event.FixedRuns
		for j := range p {
			// p[j:j+1] is a permission with only the grant j.
			if p[j:j+1].thread(verb, thread) {
				of = append(of, p[j].Runs)
			}
		}
		if len(of) == 0 || slices.Contains(of, nil) {
			continue
		}
		if choices == nil {
			choices = make([][]*event.FixedRuns, len(c.permissions))
		}
		choices[i] = of
	}
	return choices
}

// choose picks one grant from each entry of choices, beginning at the index permission, so that their values agree with
// each other and with f. It backtracks, and returns f with the values of the first combination that fits. If none fits,
// the error is that of the first combination.
func choose(choices [][]*event.FixedRuns, permission int, f fixedValues) (_ fixedValues, firstErr error) {
	if permission == len(choices) {
		return f, nil
	}
	if choices[permission] == nil {
		return choose(choices, permission+1, f)
	}
	for _, grant := range choices[permission] {
		next, err := f.with(grant)
		if grant.Limit != nil {
			next.limitFrom = permission + 1
		}
		if grant.Priority != "" {
			next.priorityFrom = permission + 1
		}
		if err == nil {
			if next, err = choose(choices, permission+1, next); err == nil {
				return next, nil
			}
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return f, firstErr
}

// with returns f with the values of one more grant, or an error if they conflict.
func (f fixedValues) with(grant *event.FixedRuns) (_ fixedValues, err error) {
	if f.values, err = joinValues(f.values, grant); err == nil {
		f.fromGrants, err = joinValues(f.fromGrants, &event.FixedRuns{Agent: grant.Agent, Limit: grant.Limit, Priority: grant.Priority, Metadata: grant.Metadata})
	}
	return f, err
}

// joinValues adds the values of a grant to v. It is an error if v has a different value for one of them. The exception is
// onBusy "reject": a request may always choose it, because it only creates fewer runs.
func joinValues(v event.FixedRuns, grant *event.FixedRuns) (_ event.FixedRuns, err error) {
	switch {
	case v.Agent != nil && grant.Agent != nil && *v.Agent != *grant.Agent:
		return v, differs("agent")
	case v.Limit != nil && grant.Limit != nil && *v.Limit != *grant.Limit:
		return v, differs("limit")
	case v.Priority != "" && grant.Priority != "" && v.Priority != grant.Priority:
		return v, differs("priority")
	case v.OnBusy != "" && grant.OnBusy != "" && v.OnBusy != grant.OnBusy && v.OnBusy != "reject":
		return v, differs("onBusy")
	}
	v.Agent, v.Limit, v.OnBusy = cmp.Or(v.Agent, grant.Agent), cmp.Or(v.Limit, grant.Limit), cmp.Or(v.OnBusy, grant.OnBusy)
	v.Priority = cmp.Or(v.Priority, grant.Priority)
	v.Metadata, err = joinMetadata(v.Metadata, grant.Metadata)
	return v, err
}

func valuesOf(cmd *command.CreateRun, onBusy string) event.FixedRuns {
	v := event.FixedRuns{OnBusy: onBusy, Priority: cmd.Priority, Metadata: cmd.Metadata}
	if cmd.Agent != "" {
		v.Agent = new(cmd.Agent)
	}
	if cmd.Limit.Key != "" {
		v.Limit = new(cmd.Limit)
	}
	return v
}

// checkStart is for a caller whose grants fix values. It rejects options with which the new run would not simply wait
// until a host claims it. Such a run could block its thread, or bypass its agent and its limit.
func (f *fixedValues) checkStart(cmd *command.CreateRun) error {
	v := &f.values
	waits := v.Agent != nil && *v.Agent != "" || v.Limit != nil || v.Priority != "" || v.OnBusy == "enqueue" || v.OnBusy == "interrupt"
	switch {
	// A run that starts much later would block its thread until then.
	case cmd.StartAt != 0:
		return &fixedFieldError{"startAt", "so a run cannot have startAt"}
	// A holder gets the run at once, without a claim. But these values take effect only if the run waits for a claim.
	case cmd.Holder != "" && waits:
		return &fixedFieldError{"holder", "and lets them wait for a claim, so a run cannot have a holder"}
	// Claims get only runs with RUN_STARTED, so nobody would work on this run.
	case cmd.Holder == "" && cmd.Started == nil:
		return &fixedFieldError{"started", "so a run cannot have started: false"}
	}
	return nil
}

// clearInherited is for a run that resumes an interrupt. It removes the values that the run would inherit from the
// interrupted run anyway, so that they cannot conflict with a grant.
func clearInherited(cmd *command.CreateRun, interrupted *event.Run) {
	if interrupted == nil {
		return
	}
	if cmd.Agent == interrupted.Agent {
		cmd.Agent = ""
	}
	if interrupted.Limit != nil && cmd.Limit == *interrupted.Limit {
		cmd.Limit = event.Limit{}
	}
	if cmd.Priority == interrupted.Priority {
		cmd.Priority = ""
	}
}

// inherit lets a resuming run keep the values of the interrupted run, instead of those of the grants. Apply adds that
// run's agent, limit and priority.
func (f *fixedValues) inherit(interrupted *event.Run) {
	if f.fromGrants.Agent != nil {
		f.values.Agent = nil
	}
	if f.fromGrants.Limit != nil {
		f.values.Limit = nil
	}
	if f.fromGrants.Priority != "" {
		f.values.Priority = ""
	}
	if interrupted != nil {
		// Where a grant fixes a field of the metadata, the interrupted run's value wins, if it has one.
		f.values.Metadata = keepMetadata(f.values.Metadata, f.fromGrants.Metadata, interrupted.Metadata)
	}
}

// write copies the values into the command. It also clears those that are not set.
func (f *fixedValues) write(cmd *command.CreateRun) {
	v := &f.values
	cmd.Agent, cmd.Limit, cmd.Priority, cmd.Metadata = "", event.Limit{}, v.Priority, v.Metadata
	if v.Agent != nil {
		cmd.Agent = *v.Agent
	}
	if v.Limit != nil {
		cmd.Limit = *v.Limit
	}
	cmd.RejectBusy, cmd.Enqueue, cmd.Interrupt = v.OnBusy == "reject", v.OnBusy == "enqueue", v.OnBusy == "interrupt"
}

// fixedFieldError names the field of a request that conflicts with the values that a grant fixes.
type fixedFieldError struct{ name, why string }

func (e *fixedFieldError) Error() string {
	return "the credential, or the key that created it, fixes the values of its runs, " + e.why
}

func differs(name string) error {
	return &fixedFieldError{name, "and the request has another value for " + name}
}

// forbiddenByFixedValues turns a [fixedFieldError] into a [Forbidden]. The request would need a grant that fixes nothing.
func forbiddenByFixedValues(thread event.ThreadID, err error) error {
	conflict, ok := errors.AsType[*fixedFieldError](err)
	if !ok {
		return err
	}
	return &Forbidden{Needs: event.Grant{May: []event.Verb{event.MayCreate}, Thread: thread}, Member: conflict.name, reason: conflict.Error()}
}
