package access

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
)

// A grant with runs fixes values of the runs that its credential creates. Within a permission, one grant that fits is
// enough. The ticket, its key and the key's creator each add their values, and refuse those that differ.

// Asker returns the run that has asked a question in a thread, or nil if no run has.
type Asker func(ctx context.Context, thread event.ThreadID, interruptID string) (*event.Run, error)

// fixing is what the grants of a caller make of a request for a run.
type fixing struct {
	run    event.RunID
	values event.FixedRuns // of the request and of the grants
	given  event.FixedRuns // of the grants, without onBusy
	// limitFrom is the first permission that must allow the limit. Those before it have the limit from a grant.
	limitFrom int
	// priorityFrom is the same for the priority.
	priorityFrom int
}

// FixRun gives a new run the values that the caller's grants fix, or returns a [*Forbidden]. onBusy is as in the request, or
// empty. A caller with such grants can create a run only after this call.
func FixRun(c *gin.Context, cmd *event.CreateRun, onBusy string, asker Asker) error {
	ctx := c.Request.Context()
	who := creatorOf(c.Request)
	choices := fixedRuns(who, event.MayCreate, cmd.Thread)
	if choices == nil {
		return nil
	}
	var asked *event.Run
	answers := cmd.Started != nil && answersIn([]event.Event{*cmd.Started})
	if answers {
		var err error
		if asked, err = asker(ctx, cmd.Thread, cmd.Started.Header.Dialogue.Answers[0].InterruptID); err != nil {
			return err
		}
		leaveInherited(cmd, asked)
	}
	f, err := choose(choices, 0, fixing{run: cmd.Run, values: valuesOf(cmd, onBusy)})
	if err == nil {
		err = f.checkStart(cmd)
	}
	if err != nil {
		return lacksFreedom(cmd.Thread, err)
	}
	if answers {
		f.inherit(asked)
	}
	f.write(cmd)
	who.fixed = f
	return nil
}

// fixChild gives a child the values of the grants that let its caller call.
func fixChild(c *Caller, cmd *event.CreateRun) error {
	thread := event.CallerThread(cmd.Thread)
	choices := fixedRuns(c, event.MayWrite, thread)
	if choices == nil || cmd.Retry {
		return nil
	}
	f, err := choose(choices, 0, fixing{values: valuesOf(cmd, "")})
	if err != nil {
		return lacksFreedom(thread, err)
	}
	f.values.OnBusy = "" // a child has its own thread
	f.write(cmd)
	return nil
}

// checkFixedPatch refuses a change to metadata that the caller's grants fix.
func checkFixedPatch(ctx context.Context, c *Caller, cmd *event.PatchRun) error {
	if len(cmd.Patch) == 0 || !slices.ContainsFunc(c.permissions, func(p permission) bool { return event.AnyFixesRuns(p) }) {
		return nil
	}
	thread, err := c.find(ctx, cmd.Run, func(event.ThreadID) bool { return true })
	if err != nil {
		return err
	}
	if _, err := choose(fixedRuns(c, event.MayWrite, thread), 0, fixing{values: event.FixedRuns{Metadata: cmd.Patch}}); err != nil {
		return lacksFreedom(thread, err)
	}
	return nil
}

// checkUnfixed refuses a creation that cannot carry the values of a grant, if the caller's grants have some.
func checkUnfixed(c *Caller, thread event.ThreadID) error {
	if fixedRuns(c, event.MayCreate, thread) == nil {
		return nil
	}
	return lacksFreedom(thread, &fixedMember{"runs", "so only POST /v1/runs can create a run"})
}

// FixesOnBusy reports whether a grant of the caller fixes onBusy for the runs of a thread.
func FixesOnBusy(r *http.Request, thread event.ThreadID) bool {
	grants := slices.Concat(fixedRuns(creatorOf(r), event.MayCreate, thread)...)
	return slices.ContainsFunc(grants, func(runs *event.FixedRuns) bool { return runs.OnBusy != "" })
}

// creatorOf returns the caller whose grants can fix values. An open node applies those of a ticket, too.
func creatorOf(r *http.Request) *Caller {
	if who := Of(r.Context()); who != nil {
		return who
	}
	return holderOfOpenTicket(r)
}

// fixedRuns returns, for each permission, the runs of its grants for a thread. A permission has none if one of these grants
// fixes nothing. The result is nil if no permission has any.
func fixedRuns(c *Caller, verb event.Verb, thread event.ThreadID) (choices [][]*event.FixedRuns) {
	for i, p := range c.permissions {
		var of []*event.FixedRuns
		for j := range p {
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

// choose adds to f the first grants that fit, one of each permission from this one on. The error is that of the first grants.
func choose(choices [][]*event.FixedRuns, permission int, f fixing) (_ fixing, refused error) {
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
		refused = cmp.Or(refused, err)
	}
	return f, refused
}

func (f fixing) with(grant *event.FixedRuns) (_ fixing, err error) {
	if f.values, err = joinValues(f.values, grant); err == nil {
		f.given, err = joinValues(f.given, &event.FixedRuns{Agent: grant.Agent, Limit: grant.Limit, Priority: grant.Priority, Metadata: grant.Metadata})
	}
	return f, err
}

// joinValues adds the values of a grant to v, unless v has other ones. "reject" is always allowed, because it only creates fewer
// runs.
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

func valuesOf(cmd *event.CreateRun, onBusy string) event.FixedRuns {
	v := event.FixedRuns{OnBusy: onBusy, Priority: cmd.Priority, Metadata: cmd.Metadata}
	if cmd.Agent != "" {
		v.Agent = new(cmd.Agent)
	}
	if cmd.Limit.Key != "" {
		v.Limit = new(cmd.Limit)
	}
	return v
}

// checkStart refuses a run that no claim would get in its turn. It could block its thread, or avoid its agent and its limit.
func (f *fixing) checkStart(cmd *event.CreateRun) error {
	v := &f.values
	waits := v.Agent != nil && *v.Agent != "" || v.Limit != nil || v.Priority != "" || v.OnBusy == "enqueue" || v.OnBusy == "interrupt"
	switch {
	case cmd.StartAt != 0:
		return &fixedMember{"startAt", "so a run cannot have startAt"}
	case cmd.Holder != "" && waits:
		return &fixedMember{"holder", "and lets them wait for a claim, so a run cannot have a holder"}
	case cmd.Holder == "" && cmd.Started == nil:
		return &fixedMember{"started", "so a run cannot have started: false"}
	}
	return nil
}

// leaveInherited removes from an answer the values that it would get from the run that asked anyway.
func leaveInherited(cmd *event.CreateRun, asked *event.Run) {
	if asked == nil {
		return
	}
	if cmd.Agent == asked.Agent {
		cmd.Agent = ""
	}
	if asked.Limit != nil && cmd.Limit == *asked.Limit {
		cmd.Limit = event.Limit{}
	}
	if cmd.Priority == asked.Priority {
		cmd.Priority = ""
	}
}

// inherit lets an answer keep the values of the run that asked, in the place of those of the grants. Apply adds its agent,
// its limit and its priority.
func (f *fixing) inherit(asked *event.Run) {
	if f.given.Agent != nil {
		f.values.Agent = nil
	}
	if f.given.Limit != nil {
		f.values.Limit = nil
	}
	if f.given.Priority != "" {
		f.values.Priority = ""
	}
	if asked != nil {
		f.values.Metadata = keepMetadata(f.values.Metadata, f.given.Metadata, asked.Metadata)
	}
}

func (f *fixing) write(cmd *event.CreateRun) {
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

// fixedMember says which member of a request the runs of a grant do not allow.
type fixedMember struct{ name, why string }

func (e *fixedMember) Error() string {
	return "the credential, or the key that created it, fixes the values of its runs, " + e.why
}

func differs(name string) error {
	return &fixedMember{name, "and the request has another value for " + name}
}

// lacksFreedom returns the refusal for a [fixedMember]. What the request needs is a grant without runs.
func lacksFreedom(thread event.ThreadID, err error) error {
	member, ok := errors.AsType[*fixedMember](err)
	if !ok {
		return err
	}
	return &Forbidden{Needs: event.Grant{May: []event.Verb{event.MayCreate}, Thread: thread}, Member: member.name, reason: member.Error()}
}
