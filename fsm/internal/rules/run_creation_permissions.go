package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// These rules limit what a credential without the permission write can do with a new run. The gateway checks credentials,
// but these checks need the state at the moment of the creation. So Apply makes them.
//
// c.Sender is the credential of the request, or nil in a cluster without access control. Writes says that it has write on
// the thread. A child is a run that another run has called, and its thread has the child's id. The option c.Interrupt cancels
// the older runs of a thread, and has nothing to do with the interrupts that wait for a decision.

// checkCreator refuses a new run with which its creator would decide what only a host may decide. retried can be nil.
func checkCreator(tx *transaction, c *event.CreateRun, retried *stored.Run) (event.Refusal, error) {
	switch {
	case tx.level < event.LevelEndings:
		return nil, nil
	// A credential without write retries a run that is no child. The retry gets that run's agent, and can be in a child's thread.
	case retried != nil && retried.Caller() == "" && c.Sender != nil && !c.Sender.Writes:
		return checkMessageToChild(tx, c, retried.Agent())
	// Any other retry only repeats what was accepted for the failed run.
	case c.Retry:
		return nil, nil
	// This is not about permissions. The gateway has derived the run's id by the rule of an older level, and the cluster was
	// upgraded meanwhile. LeaseMs only carries the marker for that: see [event.UnscopedID].
	case c.Holder == "" && c.LeaseMs == event.UnscopedID:
		return &event.StaleVerdict{}, nil
	// A host creates a child.
	case c.Caller != "":
		return checkNewThread(tx, c.Thread)
	// There is no access control, the credential has write, or the run has no event yet.
	case c.Sender == nil || c.Sender.Writes || c.Started == nil:
		return nil, nil
	}
	// The first event resumes interrupts.
	if d := c.Started.Header.Dialogue; d != nil && len(d.Answers) > 0 {
		return checkDecisionSender(tx, c, d.Answers)
	}
	return checkMessageToChild(tx, c, c.Agent)
}

// checkNewThread refuses a child in a thread that has runs. The child would take their messages for its own history.
func checkNewThread(tx *transaction, thread event.ThreadID) (event.Refusal, error) {
	t, err := tx.state.FindThread(thread)
	if t.Live == 0 || err != nil {
		return nil, err
	}
	return &event.RunExists{}, nil
}

// checkDecisionSender ensures that the decisions of a credential without write go to the agents that raised the interrupts. The run
// goes to the agent of its first decision, so the interrupts of other agents can only be cancelled.
func checkDecisionSender(tx *transaction, c *event.CreateRun, decisions []event.Answer) (event.Refusal, error) {
	pending, err := pendingInterrupts(tx, c.Thread)
	if err != nil {
		return nil, err
	}
	var agent event.AgentName
	var continuesCall bool
	for n, resume := range decisions {
		i := pending[stored.FingerprintOf(resume.InterruptID)]
		if i == nil {
			return nil, nil // checkDecisions refuses it
		}
		interrupted, err := tx.state.RunOf(i.AskedBy)
		if err != nil {
			return nil, err
		}
		if n == 0 {
			agent, continuesCall = interrupted.Agent(), interrupted.Caller() != ""
		}
		// The decision only cancels the interrupt, and sends no data to any agent.
		dismissed := resume.Cancelled && !event.AnswerHasPayload(c.Started.Raw, i.ID)
		switch {
		// The request chooses another agent than that of the first interrupt, or sends data that is meant for another agent.
		case c.Agent != "" && c.Agent != agent, interrupted.Agent() != agent && !dismissed:
			return needsWriter(c, i.ID, "agent"), nil
		// The run would continue a child, whose timeout only its caller may set.
		case c.TimeoutMs != 0 && interrupted.Dispatch.OrZero().Caller != "":
			return needsWriter(c, i.ID, "timeoutMs"), nil
		}
	}
	if continuesCall {
		return nil, nil
	}
	return checkMessageToChild(tx, c, agent) // another run in a child's thread can have raised the interrupt
}

// checkMessageToChild is for a new run that may be in the thread of a child. Such a run can later take over the call. For
// example, it is queued behind the child, and gets its turn when the child raises an interrupt. So it must have the child's
// agent, and no timeout of its own. It also must not cancel a deferred child, which only writers may stop. agent is the one
// that the run has chosen or inherits.
func checkMessageToChild(tx *transaction, c *event.CreateRun, agent event.AgentName) (event.Refusal, error) {
	if !c.Interrupt && agent == "" && c.TimeoutMs == 0 {
		return nil, nil
	}
	switch child, err := findRun(tx, event.RunID(c.Thread)); {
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

// needsWriter returns the refusal for a field of the request that only a credential with write may set.
func needsWriter(c *event.CreateRun, interruptID, field string) event.Refusal {
	return &event.AnswerForbidden{InterruptID: interruptID, Member: field, Needs: event.Grant{May: []event.Verb{event.MayWrite}, Thread: c.Thread}}
}
