package event

import (
	"fmt"

	"github.com/tidwall/gjson"
)

// MaxInterrupts limits the interrupts that one event can raise or resume.
const MaxInterrupts = 100

// Dialogue lists the interrupts that an event raises or resumes. It contains only ids, so the state machine needs no JSON
// to decide about them.
type Dialogue struct {
	// Raised lists the interrupts of a RUN_FINISHED with an interrupt outcome.
	Raised []string
	// Decisions lists the decisions in RUN_STARTED's input.resume.
	Decisions []DecisionRef
	// Review is the version of the thread at which the proposing node has checked the decisions. Apply refuses them if that
	// version is outdated. It is set from [command.LevelConversations] on.
	Review Review
}

// DecisionRef is one entry of input.resume: the decision on one interrupt.
type DecisionRef struct {
	InterruptID string
	Cancelled   bool // status cancelled; otherwise resolved
}

// raisedInterrupts returns the ids of an outcome's interrupts.
func (h *Header) raisedInterrupts(outcome gjson.Result) *Dialogue {
	var d Dialogue
	for i, v := range outcome.Get("interrupts").Array() {
		if id, ok := h.interruptID(i, v.Get("id")); ok {
			d.Raised = append(d.Raised, id)
		}
	}
	if len(d.Raised) == 0 {
		return nil
	}
	return &d
}

// resumeEntries returns the entries of resume in a RunAgentInput.
func (h *Header) resumeEntries(input gjson.Result) *Dialogue {
	resume := input.Get("resume")
	if !input.IsObject() || !resume.Exists() {
		return nil
	}
	if !resume.IsArray() {
		h.flaw("input.resume is not an array")
		return nil
	}
	var d Dialogue
	for i, v := range resume.Array() {
		status := v.Get("status").Str
		if status != string(InterruptResolved) && status != string(InterruptCancelled) {
			h.flaw("the status of a resume is neither resolved nor cancelled")
			continue
		}
		if id, ok := h.interruptID(i, v.Get("interruptId")); ok {
			d.Decisions = append(d.Decisions, DecisionRef{id, status == string(InterruptCancelled)})
		}
	}
	if len(d.Decisions) == 0 {
		return nil
	}
	return &d
}

// interruptID returns v, the id in element i of a list of interrupts or decisions. If the id is invalid or the list is too long,
// it records that in h.Flaw, which has the first defect of the event, and returns false.
func (h *Header) interruptID(i int, v gjson.Result) (string, bool) {
	switch {
	case i >= MaxInterrupts:
		h.flaw(fmt.Sprintf("over %d interrupts", MaxInterrupts))
	case v.Type != gjson.String || v.Str == "":
		h.flaw("an interrupt has no id")
	case len(v.Str) > MaxHeaderID:
		h.flaw(fmt.Sprintf("an interrupt's id has over %d bytes", MaxHeaderID))
	default:
		return v.Str, true
	}
	return "", false
}
