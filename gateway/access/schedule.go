package access

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// checkPutSchedule checks that the caller may store a schedule. It sets the schedule's owner, and the values that the
// caller's grants fix. The caller needs an access key: a ticket is a short-lived credential, and the schedule would outlive it.
func checkPutSchedule(c *Caller, cmd *command.PutSchedule) error {
	if c.Ticket {
		return errNeedsKey
	}
	// c.ID checks that the caller has the verb for a prefix of the id.
	if err := c.ID(event.MayWrite, string(cmd.ID)); err != nil {
		return err
	}
	// A retention time decides when the schedule's runs are purged, so it needs delete.
	if cmd.Plan.RetainMs != nil {
		if err := c.ID(event.MayDelete, string(cmd.ID)); err != nil {
			return err
		}
	}
	cmd.Owner = command.ScheduleOwner{Key: c.Key, Revocable: !c.root}
	// A grant can fix the agent, limit, priority and metadata of new runs: see fixed_values.go. That code works on a command
	// for one run. So build a sample run from the plan, apply the grants to it, and copy the result back. The threads of
	// the schedule's runs begin with its id and a slash.
	threads, p := event.ThreadID(cmd.ID+"/"), &cmd.Plan
	choices := fixedRuns(c, event.MayWrite, threads)
	if choices == nil {
		return nil
	}
	run := command.CreateRun{Agent: p.Agent, Limit: p.Limit, Metadata: p.Metadata, Priority: p.Priority}
	// choose picks grants whose fixed values agree with each other and with the run. 0 starts at the caller's first permission.
	fixed, err := choose(choices, 0, fixedValues{values: valuesOf(&run, "")})
	if err != nil {
		return forbiddenByFixedValues(threads, err)
	}
	fixed.write(&run)
	p.Agent, p.Limit, p.Metadata, p.Priority = run.Agent, run.Limit, run.Metadata, run.Priority
	return nil
}

// checkDeleteSchedule checks the removal of a schedule. The verb delete is enough, so that a key can erase a tenant.
func checkDeleteSchedule(c *Caller, id event.ScheduleID) error {
	if c.ID(event.MayDelete, string(id)) == nil {
		return nil
	}
	return c.ID(event.MayWrite, string(id))
}
