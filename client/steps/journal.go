package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// past is what earlier hosts have stored about one step.
type past struct {
	begins    int
	outcome   *record       // nil if the step has not finished. The record of a tool also has its Value
	cancelled bool          // a Python agent has cancelled the step
	first     event.Offset  // of the first record
	after     time.Duration // the longest time that a host has needed to reach a record of the step
}

func (p past) called() bool { return p.begins > 0 || p.outcome != nil }

// pasts has the past of each step, and the order of the calls in each scope.
type pasts struct {
	steps  map[string]past
	scopes map[string][]string // the names of the steps, by the prefix of their scope
}

func newPasts() pasts { return pasts{map[string]past{}, map[string][]string{}} }

// prefixOf returns the part of a step's name that names its scope.
func prefixOf(name string) string { return name[:strings.LastIndex(name, "/")+1] }

// add notes a record of a step. after is its time since the first record that its host has stored in the scope.
func (ps pasts) add(r *record, at event.Offset, after time.Duration) {
	name := r.name()
	p := ps.steps[name]
	if !p.called() && r.Cancelled == "" {
		p.first, p.after = at, after
		ps.scopes[prefixOf(name)] = append(ps.scopes[prefixOf(name)], name)
	}
	switch {
	case r.Step != "":
		p.outcome = r
	case r.Begin != "":
		p.begins++
		p.after = max(p.after, after, time.Duration(r.Ms)*time.Millisecond)
	default:
		p.cancelled = true
	}
	ps.steps[name] = p
}

// expected returns the calls of one scope.
func (ps pasts) expected(prefix string) (calls []expectedCall) {
	for _, name := range ps.scopes[prefix] {
		calls = append(calls, expectedCall{name[len(prefix):], ps.steps[name].after})
	}
	return calls
}

// journal is what the earlier hosts of a run have stored.
type journal struct {
	pasts
	excused event.Epoch // the epoch in which a step last finished, plus the releases since then

	// The following are known only if the events were read.
	open     []span
	calls    map[string]event.Offset // the first TOOL_CALL_START with each id
	answered map[string]bool         // the ids of the calls with a TOOL_CALL_RESULT
}

// takeovers returns the number of takeovers in a row without a finished step.
func (j *journal) takeovers(epoch event.Epoch) int { return int(epoch) - int(j.excused) }

// readJournal reads a run that this host has just acquired. It also returns the steps of earlier runs that count for it.
func readJournal(ctx context.Context, c *client.Client, run event.Run) (*journal, []event.EarlierStep, error) {
	stored, earlier, err := c.StepRecordsWithEarlier(ctx, run.RunID, client.Read{Linearizable: true})
	if err == nil && earlier == nil {
		err = checkNoEarlierRuns(ctx, c, run)
	}
	if err != nil {
		return nil, nil, err
	}
	j := &journal{pasts: newPasts(), excused: 1, calls: map[string]event.Offset{}, answered: map[string]bool{}}
	tools, err := j.addRecords(stored)
	mayBeOpen := run.Open == nil || len(run.Open.Messages)+len(run.Open.ToolCalls) > 0
	if err == nil && run.Tail > 1 && (len(tools) > 0 || len(earlier) > 0 || mayBeOpen) {
		err = j.readEvents(ctx, c, run.RunID, tools)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("run %s: %w", run.RunID, err)
	}
	return j, earlier, nil
}

// addRecords returns the records of the tools that have succeeded, by the offset of their TOOL_CALL_RESULT.
func (j *journal) addRecords(stored []event.Record) (map[event.Offset]*record, error) {
	tools := map[event.Offset]*record{}
	firsts := map[string]event.Record{} // of the newest epoch, by the prefix of the scope
	for _, s := range stored {
		var e struct{ Event json.RawMessage }
		_ = json.Unmarshal(s.Raw, &e) // the cluster has checked it
		r, err := parseRecord(e.Event)
		if err != nil {
			return nil, fmt.Errorf("the step record at offset %d: %w", s.Offset, err)
		}
		if r.name() == "" {
			if r.Released {
				j.excused++
			}
			continue
		}
		prefix := prefixOf(r.name())
		if first, ok := firsts[prefix]; !ok || first.Epoch != s.Epoch {
			firsts[prefix] = s
		}
		j.add(r, s.Offset, time.Duration(s.Time-firsts[prefix].Time)*time.Millisecond)
		if r.Step != "" {
			j.excused = s.Epoch
		}
		if r.Result != "" {
			tools[s.Offset-1] = r
		}
	}
	return tools, nil
}

// readEvents finds the values of the tools, the calls, and the spans that are open.
func (j *journal) readEvents(ctx context.Context, c *client.Client, id event.RunID, tools map[event.Offset]*record) error {
	for q := (client.EventsQuery{Limit: 10_000, Read: client.Read{Linearizable: true}}); ; {
		page, err := c.Events(ctx, id, q)
		if err != nil {
			return err
		}
		for _, stored := range page.Records {
			j.track(stored)
			if r, ok := tools[stored.Offset]; ok {
				if err := r.takeResult(stored.Raw); err != nil {
					return fmt.Errorf("the result of %s at offset %d: %w", r.Step, stored.Offset, err)
				}
			}
			q.From = stored.Offset + 1
		}
		if q.From >= page.Tail {
			return nil
		}
	}
}

var (
	starts = map[event.Type]spanKind{event.TypeTextMessageStart: textSpan, event.TypeReasoningMessageStart: reasoningSpan, event.TypeToolCallStart: callSpan}
	ends   = map[event.Type]spanKind{event.TypeTextMessageEnd: textSpan, event.TypeReasoningMessageEnd: reasoningSpan, event.TypeToolCallEnd: callSpan}
)

// track notes that an event starts or ends a span, or answers a call.
func (j *journal) track(stored event.Record) {
	e, _ := event.ParseEvent(stored.Raw) // the cluster has checked it
	id := e.Header.ID
	if kind, ok := starts[e.Header.Type]; ok {
		j.open = append(j.open, span{kind, id})
		if kind == callSpan {
			j.calls[id] = cmp.Or(j.calls[id], stored.Offset)
		}
	} else if kind, ok := ends[e.Header.Type]; ok {
		j.open = slices.DeleteFunc(j.open, func(s span) bool { return s == span{kind, id} })
	} else if e.Header.Type == event.TypeToolCallResult {
		j.answered[id] = true
	}
}
