package rules

import (
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// These rules limit what a credential without the permission write can do with a new run. The gateway checks credentials,
// but these checks need the state at the moment of the creation. So Apply makes them.

// checkCreator refuses a new run with which its creator would decide what only a host may decide. retried can be nil.
func checkCreator(tx *transaction, c *event.CreateRun, retried *stored.Run) (event.Refusal, error) {
	switch {
	case tx.level < event.LevelEndings:
		return nil, nil
	case retried != nil && retried.Caller() == "" && c.Sender != nil && !c.Sender.Writes:
		return checkMessageToChild(tx, c, retried.Agent())
	case c.Retry:
		return nil, nil
	case c.Holder == "" && c.LeaseMs == event.UnscopedID:
		return &event.StaleVerdict{}, nil
	case c.Caller != "":
		return checkNewThread(tx, c.Thread)
	case c.Sender == nil || c.Sender.Writes || c.Started == nil:
		return nil, nil
	}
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
		dismissed := resume.Cancelled && !event.AnswerHasPayload(c.Started.Raw, i.ID)
		switch {
		case c.Agent != "" && c.Agent != agent, interrupted.Agent() != agent && !dismissed:
			return needsWriter(c, i.ID, "agent"), nil
		case c.TimeoutMs != 0 && interrupted.Dispatch.OrZero().Caller != "": // the time of a call is that of its caller
			return needsWriter(c, i.ID, "timeoutMs"), nil
		}
	}
	if continuesCall {
		return nil, nil
	}
	return checkMessageToChild(tx, c, agent) // another run in a child's thread can have raised the interrupt
}

// checkMessageToChild is for a new run in the thread of a child. It refuses a run with another agent than the child's, or
// with its own timeout. The reason is that the new run can take over the call: a run that waits for the child does so if
// the child raises an interrupt, and a retry of the child can make any run wait. Only writers may stop a deferred child.
// agent is the one that the run has chosen or inherits.
func checkMessageToChild(tx *transaction, c *event.CreateRun, agent event.AgentName) (event.Refusal, error) {
	if !c.Interrupt && agent == "" && c.TimeoutMs == 0 {
		return nil, nil
	}
	switch child, err := findRun(tx, event.RunID(c.Thread)); {
	case errors.Is(err, event.ErrRunNotFound), errors.Is(err, event.ErrRunDeleted):
	case err != nil:
		return nil, err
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

func needsWriter(c *event.CreateRun, interruptID, field string) event.Refusal {
	return &event.AnswerForbidden{InterruptID: interruptID, Member: field, Needs: event.Grant{May: []event.Verb{event.MayWrite}, Thread: c.Thread}}
}
