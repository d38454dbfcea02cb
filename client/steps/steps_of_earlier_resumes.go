package steps

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// If a run resumes an interrupt and then fails, is cancelled or is lost, the interrupt opens again. The next run must not
// repeat the effects of that run. This file lets its steps continue those of the earlier run.
//
// For example, the user approves a refund. Run 2 pays it in a tool, and then fails. The user approves again, and run 3 calls
// the same tool. It gets the stored result of run 2. If run 2 was cut off in the tool, it gets the same idempotency key.

// earlierStep is a step that such an earlier run has begun. The node decides which steps these are, and what their
// records say.
type earlierStep struct {
	event.EarlierStep
	histories stepHistories // what the records say about this step and the steps inside it, by their names
}

// isCall reports whether the step is a tool for a call with this id. A transcript can rename a call, so both of its ids count.
func (s *earlierStep) isCall(id string) bool { return id == s.ToolCallID || id == s.OriginalID }

// earlierRuns has the steps of earlier runs that count for this run.
type earlierRuns struct {
	tools []*earlierStep
	steps map[string]*earlierStep // the steps outside tools, by their names

	mu sync.Mutex
	// used has the tools that no step may continue any more. A step has taken them, or this run has made a new call with their id.
	used map[*earlierStep]bool
}

// checkNoEarlierRuns is for a node that is too old to tell what earlier runs have done. It returns
// [client.ErrUpgradePending] if another run may have resumed an interrupt that this run resumes.
func checkNoEarlierRuns(ctx context.Context, c *client.Client, run event.Run) error {
	raw, err := readInput(ctx, c, run.RunID)
	if err != nil || !hasResume(raw) {
		return err
	}
	// Read the two newest runs and the interrupts, but no messages.
	thread, err := c.Thread(ctx, run.ThreadID, client.ThreadQuery{Limit: 2, Messages: new(0), Read: client.Read{Linearizable: true}})
	if err != nil {
		return err
	}
	// The runs come newest first. No other run can have resumed the interrupts if this run is the newest, and the run directly
	// before it has raised all the interrupts that it decides on.
	if len(thread.Runs) < 2 || thread.Runs[0].RunID != run.RunID || slices.ContainsFunc(thread.Interrupts, func(i event.Interrupt) bool {
		return i.ByRunID == run.RunID && i.RunID != thread.Runs[1].RunID
	}) {
		return client.ErrUpgradePending
	}
	return nil
}

// hasResume reports whether a RunAgentInput resumes an interrupt.
func hasResume(input json.RawMessage) bool {
	var in map[string]json.RawMessage // a struct would also take "Resume", which the cluster ignores
	var decisions []json.RawMessage
	return json.Unmarshal(input, &in) == nil && json.Unmarshal(in["resume"], &decisions) == nil && len(decisions) > 0
}

func newEarlierRuns(steps []event.EarlierStep) (*earlierRuns, error) {
	e := &earlierRuns{steps: map[string]*earlierStep{}, used: map[*earlierStep]bool{}}
	for _, step := range steps {
		earlier := &earlierStep{step, newStepHistories()}
		for _, stored := range step.Records {
			r, err := parseCopied(stored.Event, stored.Events)
			if err != nil {
				return nil, fmt.Errorf("the step %s of run %s: %w", step.Name, step.RunID, err)
			}
			if r.name() != "" {
				earlier.histories.add(r, 0, 0) // a record of another run has no offset and no time in this one
			}
		}
		if step.ToolCallID == "" {
			e.steps[step.Name] = earlier
		} else {
			e.tools = append(e.tools, earlier)
		}
	}
	return e, nil
}

// results returns the TOOL_CALL_RESULT events of the earlier tools that this run's branch lacks. hasResult has the ids of the
// calls that have a result in this run already.
func (e *earlierRuns) results(hasResult map[string]bool) (events []event.Event) {
	for _, tool := range e.tools {
		// tool.Result is empty, and the parser fails, if the tool has not finished or the branch has its result.
		if result, err := event.ParseEvent(tool.Result); err == nil && !hasResult[result.Header.ID] {
			events = append(events, result)
		}
	}
	return events
}

// take returns the earlier tool of a call, or nil. Only the first step that asks for it gets it. A match of the id in the
// transcript wins over a match of the original id.
func (e *earlierRuns) take(callID string) *earlierStep {
	e.mu.Lock()
	defer e.mu.Unlock()
	var found *earlierStep
	for _, tool := range e.tools {
		if tool.isCall(callID) && !e.used[tool] && (found == nil || tool.ToolCallID == callID) {
			found = tool
		}
	}
	if found != nil {
		e.used[found] = true
	}
	return found
}

// recordCalls records the calls that a step has stored. They are new, also if an earlier run has used their ids.
func (e *earlierRuns) recordCalls(events []event.Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, tool := range e.tools {
		e.used[tool] = e.used[tool] || slices.ContainsFunc(events, func(e event.Event) bool {
			return e.Header.Type == event.TypeToolCallStart && tool.isCall(e.Header.ID)
		})
	}
}

// inherit sets the history, the source and the idempotency key of a step, from what earlier hosts and earlier runs have stored.
// The source is the run and the name under which the step first began, and the key is computed from it. t.outer is the scope
// that calls the step, and t.local is the step's name in that scope.
func (t *stepCall) inherit() {
	t.history, t.source = t.outer.history(t.local), t.outer.source.inner(t.local)
	t.key = event.StepKey(t.source.runID, t.source.name)
	if t.callID != "" {
		t.inheritTool()
	} else if earlier := t.outer.execution.earlier.steps[t.name()]; earlier != nil && !t.outer.inTool {
		// An earlier run has begun this step outside tools, so the step keeps its key.
		t.key = event.StepKey(earlier.RunID, earlier.Name)
		// The step runs again without [NoRepeat] (mayRepeat). It also does if the earlier run stopped between two
		// attempts, and no attempt was cut off. The condition is true in all other cases, in which the step must not run.
		if before := earlier.histories.steps[earlier.Name]; !t.mayRepeat && (before.outcome != nil || !before.betweenAttempts || before.cutOffEarlier) {
			// The step gets the earlier outcome. Without one, it counts as cut off, because begins is at least 1.
			t.history.begins, t.earlierOutcome = max(t.history.begins, 1), before.outcome
		}
	}
}

// inheritTool lets a tool continue the one that an earlier run has begun for its call.
func (t *stepCall) inheritTool() {
	x := t.outer.execution
	// own is what this run has stored about the tool. The journal has the step records and the tool calls of this run.
	own := x.journal.history(t.name())
	earlier := x.earlier.take(t.callID)
	// Some models use the id of a call again. A new call has nothing to do with the earlier tool. The call is new in two cases:
	//
	//   - This run has made it (at callOffset) before the tool's first record here (own.first), or there is no such record.
	//   - A failed run that this one retries has made it.
	callOffset, made := x.journal.calls[t.callID]
	isNewCall := made && (!own.called() || callOffset < own.first) || x.journal.retriedCalls[t.callID]
	if earlier == nil || isNewCall {
		return
	}
	// The tool continues the earlier one: it gets its key, its attempts (following) and its outcome, if any. Answered says
	// that the transcript already has a result for the call.
	before := earlier.histories.steps[earlier.Name]
	t.source, t.hasResult, t.earlierOutcome = source{earlier.RunID, earlier.Name, earlier.histories}, earlier.Answered, before.outcome
	t.history, t.key = own.following(before), event.StepKey(earlier.RunID, earlier.Name)
}
