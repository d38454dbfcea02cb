package event

import "fmt"

// CodeInterruptNotPending is the code of [InterruptNotPending].
const CodeInterruptNotPending = "interrupt_not_pending"

// ErrInterruptNotPending is an [InterruptNotPending] for errors.Is.
var ErrInterruptNotPending error = &InterruptNotPending{}

// InterruptNotPending: a decision is for an interrupt that was already resumed or replaced, or that its thread does not know.
// Nothing of the batch was written.
type InterruptNotPending struct {
	InterruptID string `json:"interruptId"`
	// Status is the status of the interrupt. It is empty if no run of the thread raised it.
	//
	// In JSON its name is not status, because a problem has a status of its own (RFC 9457).
	Status InterruptStatus `json:"interruptStatus,omitempty"`
	// ByRunID is the run that resumed or replaced it.
	ByRunID RunID `json:"byRunId,omitempty"`
	// ToolCallID is set if the interrupt itself was not replaced, but the run ByRunID has used the id of its tool call again.
	ToolCallID string `json:"toolCallId,omitempty"`
}

// Code is interrupt_not_pending.
func (*InterruptNotPending) Code() string { return CodeInterruptNotPending }

// Error names the status of the interrupt.
func (e *InterruptNotPending) Error() string {
	if e.Status == "" {
		return "the thread has no such interrupt"
	}
	if e.Status == InterruptExpired {
		return "the interrupt has expired, and can only be cancelled"
	}
	if e.Status == InterruptReopened {
		return "the interrupt was decided and has opened again. Read it again, with its earlierDecisions"
	}
	if e.ToolCallID != "" {
		return fmt.Sprintf("run %s has used the id of the interrupt's tool call again, so the approval could count for another call. "+
			"If that run is open, cancel it or wait for its end, and decide again. Otherwise deny or cancel the interrupt. Give each call its own id", e.ByRunID)
	}
	if e.Status == InterruptReplaced {
		return fmt.Sprintf("run %s has used the id of an earlier interrupt again, so the decision could count for something that nobody has seen. "+
			"Read the interrupt again, and send its runId as metadata[%q] of the decision. Give each interrupt its own id", e.ByRunID, AskedByKey)
	}
	if e.ByRunID == "" {
		return "the interrupt is " + string(e.Status)
	}
	return fmt.Sprintf("the interrupt is %s by run %s. Read the thread again", e.Status, e.ByRunID)
}

// Is matches any [InterruptNotPending].
func (e *InterruptNotPending) Is(t error) bool { return sameCode(e, t) }

// CodeInterruptOutdated is the code of [InterruptOutdated].
const CodeInterruptOutdated = "interrupt_outdated"

// ErrInterruptOutdated is an [InterruptOutdated] for errors.Is.
var ErrInterruptOutdated error = &InterruptOutdated{}

// InterruptOutdated: the run with an approval would follow a branch that lacks the interrupted run. Nothing was written.
type InterruptOutdated struct {
	InterruptID string `json:"interruptId"`
	AskedBy     RunID  `json:"runId"`
}

// Code is interrupt_outdated.
func (*InterruptOutdated) Code() string { return CodeInterruptOutdated }

// Error names the remedies.
func (e *InterruptOutdated) Error() string {
	return fmt.Sprintf("run %s has asked, but is not on the branch that this approval would follow. If an edit has replaced that run, "+
		"deny or cancel the interrupt. If it is an independent job, approve again with that run as parentRunId", e.AskedBy)
}

// Is matches any [InterruptOutdated].
func (e *InterruptOutdated) Is(t error) bool { return sameCode(e, t) }

// CodeForbidden is the code of [DecisionForbidden]. The gateway uses it for its own checks of credentials, too.
const CodeForbidden = "forbidden"

// DecisionForbidden: a decision on an interrupt needs the permission write, and its credential lacks it. See [NeedsKey].
type DecisionForbidden struct {
	InterruptID string `json:"interruptId,omitempty"`
	Needs       Grant  `json:"needs"`
	// Member is the name of a field of the request. It is set if only this field needs write.
	Member string `json:"member,omitempty"`
}

// Code is forbidden.
func (*DecisionForbidden) Code() string { return CodeForbidden }

// Error names the missing permission.
func (e *DecisionForbidden) Error() string {
	if e.Member != "" {
		return "only a credential with write on the thread can give another " + e.Member + " to a run that resumes an interrupt or continues a call"
	}
	return "only a credential with write on the thread can resume this interrupt"
}

// Is matches any [DecisionForbidden].
func (e *DecisionForbidden) Is(t error) bool { return sameCode(e, t) }
