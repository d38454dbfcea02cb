package steps

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// journal is what the earlier hosts of a run have stored.
type journal struct {
	begins   map[string]int    // the number of attempts of each step
	finished map[string]record // the record of a tool also has its Value
	open     []span
	calls    []string    // the ids of all calls, if the events were read
	excused  event.Epoch // the epoch in which a step last finished, plus the releases since then
}

// takeovers returns the number of takeovers in a row without a finished step.
func (j *journal) takeovers(epoch event.Epoch) int { return int(epoch) - int(j.excused) }

// readJournal reads a run that this host has just acquired, or one that has ended.
func readJournal(ctx context.Context, c *client.Client, run event.Run) (*journal, error) {
	stored, err := c.StepRecords(ctx, run.RunID, client.Read{Linearizable: true})
	if err != nil {
		return nil, err
	}
	j := &journal{begins: map[string]int{}, finished: map[string]record{}, excused: 1}
	tools := map[event.Offset]string{} // the names of the steps, by the offset of their TOOL_CALL_RESULT
	for _, s := range stored {
		var e recordEvent
		err := json.Unmarshal(s.Raw, &e) // an unknown kind of record can have any form
		switch r := e.Event; {
		case r.Step != "" && err != nil:
			return nil, fmt.Errorf("the step record at offset %d of run %s: %w", s.Offset, run.RunID, err)
		case r.Step != "":
			j.finished[r.Step], j.excused = r, s.Epoch
			if r.Result != "" {
				tools[s.Offset-1] = r.Step
			}
		case r.Begin != "":
			j.begins[r.Begin]++
		case r.Released:
			j.excused++
		}
	}
	mayBeOpen := run.Tail > 1 && (run.Open == nil || len(run.Open.Messages)+len(run.Open.ToolCalls) > 0)
	if len(tools) == 0 && !mayBeOpen {
		return j, nil
	}
	if err := j.readEvents(ctx, c, run.RunID, tools); err != nil {
		return nil, err
	}
	return j, nil
}

// readEvents finds the values of the tools, and the spans that are open.
func (j *journal) readEvents(ctx context.Context, c *client.Client, id event.RunID, tools map[event.Offset]string) error {
	for q := (client.EventsQuery{Limit: 10_000, Read: client.Read{Linearizable: true}}); ; {
		page, err := c.Events(ctx, id, q)
		if err != nil {
			return err
		}
		for _, stored := range page.Records {
			if name, ok := tools[stored.Offset]; !ok {
				j.track(stored.Raw)
			} else if err := j.takeResult(name, stored.Raw); err != nil {
				return fmt.Errorf("the result of %s at offset %d of run %s: %w", name, stored.Offset, id, err)
			}
			q.From = stored.Offset + 1
		}
		if q.From >= page.Tail {
			return nil
		}
	}
}

// takeResult gives the record of a tool the value that its TOOL_CALL_RESULT has.
func (j *journal) takeResult(name string, raw []byte) error {
	var result struct{ Content json.RawMessage }
	if err := json.Unmarshal(raw, &result); err != nil {
		return err
	}
	r := j.finished[name]
	r.Value = result.Content
	if r.Result == jsonResult {
		var text string
		if err := json.Unmarshal(result.Content, &text); err != nil {
			return err
		}
		r.Value = json.RawMessage(text)
	}
	j.finished[name] = r
	return nil
}

var (
	starts = map[event.Type]spanKind{event.TypeTextMessageStart: textSpan, event.TypeReasoningMessageStart: reasoningSpan, event.TypeToolCallStart: callSpan}
	ends   = map[event.Type]spanKind{event.TypeTextMessageEnd: textSpan, event.TypeReasoningMessageEnd: reasoningSpan, event.TypeToolCallEnd: callSpan}
)

// track notes that an event starts or ends a span.
func (j *journal) track(raw []byte) {
	e, _ := event.ParseEvent(raw) // the cluster has checked it
	if kind, ok := starts[e.Header.Type]; ok {
		j.open = append(j.open, span{kind, e.Header.ID})
		if kind == callSpan {
			j.calls = append(j.calls, e.Header.ID)
		}
	} else if kind, ok := ends[e.Header.Type]; ok {
		j.open = slices.DeleteFunc(j.open, func(s span) bool { return s == span{kind, e.Header.ID} })
	}
}
