package steps

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
)

// A run can resume an interrupt that asked for the approval of a tool call. This file finds that call for [History], and
// checks that it is on the run's branch: the runs that lead to this run. A regenerate or an edit begins another branch.

// ErrInterruptOutdated means that a run approves a call that is not on its branch, for example after a regenerate. If the agent
// returns this error, the run fails with the code interrupt_outdated, and the interrupt opens again.
var ErrInterruptOutdated = errors.New("steps: the interrupt is outdated")

// outdatedInterrupt is [ErrInterruptOutdated] with the id of the interrupt. Readers of the run get its text.
type outdatedInterrupt string

func (id outdatedInterrupt) Error() string {
	return "The approved call cannot run, because the conversation has gone on without it. Cancel the interrupt " + string(id) + ". " +
		"If its run is an independent job, approve it again with that run as parentRunId."
}

func (outdatedInterrupt) Unwrap() error { return ErrInterruptOutdated }

// interruptsOfBranch selects from all interrupts of a thread those that the runs of a branch have raised. input is the
// RunAgentInput of this run. Only the interrupts that its decisions resolve keep their ToolCall.
func interruptsOfBranch(all []event.Interrupt, branch []event.RunID, input json.RawMessage) ([]event.Interrupt, error) {
	isElsewhere := func(i event.Interrupt) bool { return !slices.Contains(branch, i.RunID) }
	// payloads has the payload of each decision in input that resolves an interrupt, by the interrupt's id.
	payloads := make(map[string]gjson.Result)
	for _, decision := range gjson.GetBytes(input, "resume").Array() {
		if decision.Get("status").Str == string(event.InterruptResolved) {
			payloads[decision.Get("interruptId").Str] = decision.Get("payload")
		}
	}
	for n, i := range all {
		payload, resolved := payloads[i.InterruptID]
		switch id := gjson.GetBytes(i.Interrupt, "toolCallId").Str; {
		case !resolved || id == "":
			// The interrupt is about no tool call, or this run does not resolve it. Another open run may have approved the
			// call, so this run's agent must not get it.
			all[n].ToolCall = nil
		case !isElsewhere(i):
			// This run decides on a call of its own branch.
			if i.ToolCall != nil && strings.TrimSpace(i.ToolCall.Arguments) == "" {
				i.ToolCall.Arguments = "{}" // so that the agent always gets JSON
			}
		case payload.Type == gjson.True || payload.Get("approved").Type == gjson.True:
			// This run approves a call of another branch. A denial would do no harm, and is dropped below.
			return nil, outdatedInterrupt(i.InterruptID)
		}
	}
	return slices.DeleteFunc(all, isElsewhere), nil
}
