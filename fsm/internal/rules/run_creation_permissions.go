package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/stored"
)

// These rules limit what a credential without the permission write can do with a new run. The gateway checks credentials,
// but these checks need the state at the moment of the creation. So Apply makes them.
//
// c.Sender is the credential of the request, or nil in a cluster without access control. c.Sender.Writes says that it has write
// on the thread. A browser's credential, for example, usually has not.
//
// A child is a run that another run, its caller, has created. Its thread has the child's id. The "call" is the caller's wait for
// the child's result. If the child ends with an interrupt, a later run in its thread continues the call, and gives the caller
// the result. A deferred child (DeferOn is set) waits until its caller has ended.
//
// c.Interrupt is the option onBusy: "interrupt", which cancels the older runs of a thread. It has nothing to do with the
// interrupts that wait for a decision.

// checkCreator refuses a new run with which its creator would decide what only a host may decide. retried is the failed run that
// the new one continues, or nil if the new run is no retry.
func checkCreator(tx *transaction, c *command.CreateRun, retried *stored.Run) (event.Refusal, error) {
	switch {
	// The cluster can still have nodes of a version without these checks, and all nodes must decide alike.
	case tx.level < command.LevelEndings:
		return nil, nil
	// A credential without write retries a run that is no child. That run can still be in a child's thread, and the retry
	// inherits its agent. So it is checked like a new run with this agent.
	case retried != nil && retried.Caller() == "" && c.Sender != nil && !c.Sender.Writes:
		return checkMessageToChild(tx, c, retried.Agent())
	// Any other retry only repeats what was accepted for the failed run.
	case c.Retry:
		return nil, nil
	// This is not about permissions. The gateway has derived the run's id by the rule of an older level, and the cluster was
	// upgraded meanwhile. LeaseMs only carries the marker for that: see [command.UnscopedID].
	case c.Holder == "" && c.LeaseMs == command.UnscopedID:
		return &event.StaleVerdict{}, nil
	// A host creates a child.
	case c.Caller != "":
		return checkNewThread(tx, c.Thread)
	// There is no access control, the credential has write, or the run has no event yet.
	case c.Sender == nil || c.Sender.Writes || c.Started == nil:
		return nil, nil
	}
	// The run's first event has decisions, with which it resumes interrupts.
	if d := c.Started.Header.Dialogue; d != nil && len(d.Decisions) > 0 {
		return checkDecisionSender(tx, c, d.Decisions)
	}
	return checkMessageToChild(tx, c, c.Agent)
}

// checkNewThread refuses a child in a thread that has runs. The child would take their messages for its own history.
func checkNewThread(tx *transaction, thread event.ThreadID) (event.Refusal, error) {
	existing, err := tx.state.FindThread(thread)
	if existing.Live == 0 || err != nil { // Live is the number of its runs
		return nil, err
	}
	return &event.RunExists{}, nil
}

// checkDecisionSender checks a new run that resumes interrupts, for a credential without write. The data of a decision may reach
// only the agent that has raised the interrupt. The whole run goes to one agent: that of its first decision. So if it also names
// an interrupt of another agent, it may only cancel that one, without a payload.
func checkDecisionSender(tx *transaction, c *command.CreateRun, decisions []event.DecisionRef) (event.Refusal, error) {
	// The first decision sets both: the agent that gets the new run, and whether the interrupted run is a child.
	var agent event.AgentName
	var continuesCall bool
	for n, resume := range decisions {
		interrupt, err := pendingInterrupt(tx, c.Thread, resume.InterruptID)
		if interrupt == nil || err != nil {
			return nil, err // without an error, checkDecisions refuses it
		}
		// RaisedBy is the run that has raised the interrupt.
		interrupted, err := tx.state.RunOf(interrupt.RaisedBy)
		if err != nil {
			return nil, err
		}
		if n == 0 {
			agent, continuesCall = interrupted.Agent(), interrupted.Caller() != ""
		}
		// The decision only cancels the interrupt, and sends no data to any agent.
		dismissed := resume.Cancelled && !interrupts.DecisionHasPayload(c.Started.Raw, interrupt.ID)
		switch {
		// The request chooses another agent than that of the first interrupt, or sends data that is meant for another agent.
		case c.Agent != "" && c.Agent != agent, interrupted.Agent() != agent && !dismissed:
			return needsWriter(c, interrupt.ID, "agent"), nil
		// A run that only cancels a child's interrupt continues its call, too. So another agent would give the caller its result.
		case tx.level >= command.LevelCallAgent && interrupted.Caller() != "" && interrupted.Agent() != agent:
			return needsWriter(c, interrupt.ID, "agent"), nil
		// The run would continue a child, whose timeout only its caller may set.
		case c.TimeoutMs != 0 && interrupted.Dispatch.OrZero().Caller != "":
			return needsWriter(c, interrupt.ID, "timeoutMs"), nil
		}
	}
	// The new run continues the child, and the loop has checked its agent and its timeout.
	if continuesCall {
		return nil, nil
	}
	return checkMessageToChild(tx, c, agent) // another run in a child's thread can have raised the interrupt
}

// checkMessageToChild checks a new run of a credential without write, if the run is in the thread of a child. agent is the one
// that the run has chosen or inherits, or "".
//
// Such a run can later give the caller its result: for example, it is queued behind the child, and gets its turn when the child
// raises an interrupt. So it must not change what the caller has chosen. It may not:
//
//   - cancel a deferred child;
//   - have a timeout of its own;
//   - name another agent than the child's.
func checkMessageToChild(tx *transaction, c *command.CreateRun, agent event.AgentName) (event.Refusal, error) {
	if !c.Interrupt && agent == "" && c.TimeoutMs == 0 {
		return nil, nil
	}
	switch child, err := findRun(tx, event.RunID(c.Thread)); {
	// No run has the thread's id, so this is no child's thread.
	case errors.Is(err, event.ErrRunNotFound), errors.Is(err, event.ErrRunDeleted):
	case err != nil:
		return nil, err
	// A run has the thread's id, but it is no child in this thread.
	case child.Thread != c.Thread || child.Dispatch.OrZero().Caller == "":
	case c.Interrupt && child.Dispatch.DeferOn != 0:
		return needsWriter(c, "", "onBusy"), nil
	case c.TimeoutMs != 0:
		return needsWriter(c, "", "timeoutMs"), nil
	case agent != "" && child.Agent() != agent:
		return needsWriter(c, "", "agent"), nil
	}
	return nil, nil
}

// needsWriter returns the refusal for a field of the request that only a credential with write may set. The refusal is named
// after decisions, but serves for other requests, too. interruptID is then empty.
func needsWriter(c *command.CreateRun, interruptID, field string) event.Refusal {
	return &event.DecisionForbidden{InterruptID: interruptID, Member: field, Needs: event.Grant{May: []event.Verb{event.MayWrite}, Thread: c.Thread}}
}
