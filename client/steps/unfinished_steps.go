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

// origin is a step that an earlier run has begun. That run had the answer to an interrupt, and then failed, was
// cancelled or was lost. The node decides which steps these are, and what their records say.
type origin struct {
	event.EarlierStep
	pasts pasts // the names begin with Name
}

// isCall reports whether o is a tool for a call with this id.
func (o *origin) isCall(id string) bool { return id == o.ToolCallID || id == o.OriginalID }

// earlierRuns has the steps of earlier runs that count for this run.
type earlierRuns struct {
	tools []*origin
	steps map[string]*origin // the steps outside tools, by their names

	mu   sync.Mutex
	used map[*origin]bool // the id of its call now means another call
}

// checkNoEarlierRuns is for a node that is too old to tell what earlier runs have done. It returns
// [client.ErrUpgradePending] if another run may have had an answer to an interrupt that this run answers.
func checkNoEarlierRuns(ctx context.Context, c *client.Client, run event.Run) error {
	raw, err := readInput(ctx, c, run.RunID)
	if err != nil || !hasResume(raw) {
		return err
	}
	thread, err := c.Thread(ctx, run.ThreadID, client.ThreadQuery{Limit: 2, Messages: new(0), Read: client.Read{Linearizable: true}})
	if err != nil {
		return err
	}
	if len(thread.Runs) < 2 || thread.Runs[0].RunID != run.RunID || slices.ContainsFunc(thread.Interrupts, func(i event.Interrupt) bool {
		return i.ByRunID == run.RunID && i.RunID != thread.Runs[1].RunID
	}) {
		return client.ErrUpgradePending
	}
	return nil
}

// hasResume reports whether a RunAgentInput answers a question.
func hasResume(input json.RawMessage) bool {
	var in map[string]json.RawMessage // a struct would also take "Resume", which the cluster ignores
	var answers []json.RawMessage
	return json.Unmarshal(input, &in) == nil && json.Unmarshal(in["resume"], &answers) == nil && len(answers) > 0
}

func newEarlierRuns(steps []event.EarlierStep) (*earlierRuns, error) {
	e := &earlierRuns{steps: map[string]*origin{}, used: map[*origin]bool{}}
	for _, step := range steps {
		o := &origin{step, newPasts()}
		for _, stored := range step.Records {
			r, err := parseCopied(stored.Event, stored.Events)
			if err != nil {
				return nil, fmt.Errorf("the step %s of run %s: %w", step.Name, step.RunID, err)
			}
			if r.name() != "" {
				o.pasts.add(r, 0, 0)
			}
		}
		if step.ToolCallID == "" {
			e.steps[step.Name] = o
		} else {
			e.tools = append(e.tools, o)
		}
	}
	return e, nil
}

// results returns the results that the branch lacks, without those of the calls that this run has answered.
func (e *earlierRuns) results(answered map[string]bool) (events []event.Event) {
	for _, o := range e.tools {
		// The node has made the event. If the tool has no result, the parser fails.
		if result, err := event.ParseEvent(o.Result); err == nil && !answered[result.Header.ID] {
			events = append(events, result)
		}
	}
	return events
}

// take returns the earlier tool of a call, or nil. Only the first step that asks for it gets it.
func (e *earlierRuns) take(callID string) *origin {
	e.mu.Lock()
	defer e.mu.Unlock()
	var found *origin
	for _, o := range e.tools {
		if o.isCall(callID) && !e.used[o] && (found == nil || o.ToolCallID == callID) {
			found = o
		}
	}
	if found != nil {
		e.used[found] = true
	}
	return found
}

// noteCalls notes the calls that a step has stored. They are new, also if an earlier run has used their ids.
func (e *earlierRuns) noteCalls(events []event.Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, o := range e.tools {
		e.used[o] = e.used[o] || slices.ContainsFunc(events, func(e event.Event) bool {
			return e.Header.Type == event.TypeToolCallStart && o.isCall(e.Header.ID)
		})
	}
}

// inherit finds what earlier hosts and earlier runs know of a step.
func (t *task) inherit() {
	t.past, t.source = t.outer.past(t.local), t.outer.source.inner(t.local)
	t.key = event.StepKey(t.source.runID, t.source.name)
	if t.callID != "" {
		t.inheritTool()
	} else if o := t.outer.execution.earlier.steps[t.name()]; o != nil && !t.outer.inTool {
		t.key = event.StepKey(o.RunID, o.Name)
		if before := o.pasts.steps[o.Name]; !t.repeat && (before.outcome != nil || !before.rests || before.severed) {
			t.past.begins, t.earlierOutcome = max(t.past.begins, 1), before.outcome
		}
	}
}

// inheritTool lets a tool continue the one that an earlier run has begun for its call.
func (t *task) inheritTool() {
	x := t.outer.execution
	own := x.journal.past(t.name())
	o := x.earlier.take(t.callID)
	if at, made := x.journal.calls[t.callID]; o == nil || made && (!own.called() || at < own.first) || x.journal.retriedCalls[t.callID] {
		return // some models use the id of a call again
	}
	before := o.pasts.steps[o.Name]
	t.source, t.answered, t.earlierOutcome = source{o.RunID, o.Name, o.pasts}, o.Answered, before.outcome
	t.past, t.key = own.following(before), event.StepKey(o.RunID, o.Name)
}
