package steps

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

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
// So does the id in the step's name: an interrupt has the id in the whole thread, with a suffix if another branch has used it.
func (s *earlierStep) isCall(id string) bool {
	return id == s.ToolCallID || id == s.OriginalID || strings.HasSuffix("/"+s.Name, "/"+toolPrefix+escape(id)+"#1")
}

// earlierRuns has the steps of earlier runs that count for this run.
type earlierRuns struct {
	tools []*earlierStep
	steps map[string]*earlierStep // the steps outside tools, by their names

	unordered unorderedNames // of the steps outside tools

	mu sync.Mutex
	// used has the tools that no step may continue any more. A step has taken them, or this run has made a new call with their id.
	used map[*earlierStep]bool
}

func newEarlierRuns(steps []event.EarlierStep) (*earlierRuns, error) {
	e := &earlierRuns{steps: map[string]*earlierStep{}, unordered: unorderedNames{}, used: map[*earlierStep]bool{}}
	for _, step := range steps {
		earlier := &earlierStep{step, newStepHistories()}
		for _, stored := range step.Records {
			r, err := parseCopied(stored.Event, stored.Events)
			if err != nil {
				return nil, fmt.Errorf("the step %s of run %s: %w", step.Name, step.RunID, err)
			}
			if r.isAboutStep() {
				earlier.histories.add(r, noPosition)
			}
			if r.Unordered && step.ToolCallID == "" {
				e.unordered.add(r.name())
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

// missingResults returns the TOOL_CALL_RESULT events of the earlier tools that this run's branch lacks. hasResult has the ids of
// the calls that have a result in this run already.
func (e *earlierRuns) missingResults(hasResult map[string]bool) (events []event.Event) {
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

// hasResume reports whether a RunAgentInput resumes an interrupt.
func hasResume(input json.RawMessage) bool {
	var in map[string]json.RawMessage // a struct would also take "Resume", which the cluster ignores
	var decisions []json.RawMessage
	return json.Unmarshal(input, &in) == nil && json.Unmarshal(in["resume"], &decisions) == nil && len(decisions) > 0
}
