package steps

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// This file reads a run's [journal] when a host takes the run. For example, host A has died, and the log has:
//
//	0  RUN_STARTED
//	1  {"begin":"charge#1"}                 a step record: an attempt of a tool's step starts
//	2  TOOL_CALL_RESULT "paid"
//	3  {"step":"charge#1","result":"text"}  the outcome of that step. A tool's value is in the event before it
//	4  TEXT_MESSAGE_START
//
// The step records are read first. The other events are read only if they are needed: here for the value at offset 2, and for
// the open message at offset 4.

// readJournal also returns the steps of earlier runs: failed runs that have resumed the same interrupt as this one.
func readJournal(ctx context.Context, c *client.Client, run event.Run) (*journal, []event.EarlierStep, error) {
	history, err := c.PastSteps(ctx, run.RunID, client.Read{Linearizable: true})
	stored, earlier := history.Records, history.Earlier
	if err != nil {
		return nil, nil, err
	}
	j := newJournal()
	if err := j.addRetried(history.Retried); err != nil {
		return nil, nil, fmt.Errorf("the runs before run %s: %w", run.RunID, err)
	}
	toolOutcomes, err := j.addRecords(stored)
	// The host uses this number to judge whether a replay of the run is costly.
	j.replayed = len(j.histories.steps)
	if err == nil && needsEvents(run, toolOutcomes, earlier) {
		err = j.readEvents(ctx, c, run.RunID, toolOutcomes)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("run %s: %w", run.RunID, err)
	}
	return j, earlier, nil
}

// addRetried is for a run that is a retry. It adds the records of the failed runs before it, like those of an earlier host.
func (j *journal) addRetried(retried event.RetriedSteps) error {
	for _, stored := range retried.Records {
		r, err := parseCopied(stored.Event, stored.Events)
		if err != nil {
			return err
		}
		// The failed run has counted its tokens. Older hosts have stored them in the notes, which would reach this run's last event.
		for i := range r.Notes {
			r.Notes[i].Usage = nil
		}
		// An optional step began after the failure that is tried again, so the agent need not call it.
		r.optional = stored.Optional
		if r.isAboutStep() {
			j.histories.add(r, noPosition)
		}
	}
	// The failed attempts of those runs use up none of this run's attempts.
	for name, p := range j.histories.steps {
		p.failuresBeforeRetry = p.failures
		j.histories.steps[name] = p
	}
	for _, id := range retried.Calls {
		j.retriedCalls[id] = true
	}
	for _, id := range retried.Results {
		j.hasResult[id] = true
	}
	return nil
}

// addRecords adds the stored records of this run. It returns the outcomes of the tools that have succeeded, by the offset of
// their TOOL_CALL_RESULT. It also sets j.progressEpoch: the epochs after it count as takeovers without progress, by which a host
// notices a run that crashes each of its hosts.
func (j *journal) addRecords(stored []event.Record) (map[event.Offset]*record, error) {
	toolOutcomes := map[event.Offset]*record{}
	// firsts has the first record of the latest host in each scope, by the scope's prefix. The time since that record says
	// how long the host has needed to reach a step.
	firsts := map[string]event.Record{}
	for _, s := range stored {
		r, err := parseRecordEvent(s.Raw)
		if err != nil {
			return nil, fmt.Errorf("the step record at offset %d: %w", s.Offset, err)
		}
		isOutcome := r.Step != ""
		// In a stored outcome without TookMs, the field usage has something else than tokens.
		if !isOutcome || r.TookMs != nil {
			j.tokens.addList(r.Usage)
		}
		if !r.isAboutStep() {
			if r.Released { // a planned release is no crash
				j.progressEpoch++
			}
			continue
		}
		prefix := prefixOf(r.name())
		if first, ok := firsts[prefix]; !ok || first.Epoch != s.Epoch {
			firsts[prefix] = s
		}
		reachedAfter := time.Duration(s.Time-firsts[prefix].Time) * time.Millisecond
		j.histories.add(r, recordPosition{s.Offset, reachedAfter})
		// An outcome is progress. "Interrupted" is not, because a step that crashes each host also ends that way.
		if isOutcome && !r.Interrupted {
			j.progressEpoch = s.Epoch
		}
		if r.Result != "" {
			toolOutcomes[s.Offset-1] = r
		}
	}
	return toolOutcomes, nil
}

// needsEvents reports whether the host must also read the events that are no step records.
func needsEvents(run event.Run, toolOutcomes map[event.Offset]*record, earlier []event.EarlierStep) bool {
	switch {
	case run.Tail <= 1: // the run has only its RUN_STARTED
		return false
	case len(toolOutcomes) > 0: // for their values
		return true
	case len(earlier) > 0: // to tell a tool call of an earlier run from a new call with the same id
		return true
	case run.Open == nil: // it is unknown whether a dead host has left something open
		return true
	}
	return len(run.Open.Messages)+len(run.Open.ToolCalls) > 0
}

// readEvents gives the outcomes of tools their values. It also finds the tool calls, and the spans (messages and calls) that are open.
func (j *journal) readEvents(ctx context.Context, c *client.Client, id event.RunID, toolOutcomes map[event.Offset]*record) error {
	q := client.EventsQuery{Limit: 10_000, Linearizable: true}
	for {
		page, next, err := c.EventsWithoutRecords(ctx, id, q)
		if err != nil {
			return err
		}
		for _, stored := range page.Records {
			j.track(stored)
			if r, ok := toolOutcomes[stored.Offset]; ok {
				if err := r.takeResult(stored.Raw); err != nil {
					return fmt.Errorf("the result of %s at offset %d: %w", r.Step, stored.Offset, err)
				}
			}
		}
		if next >= page.Tail {
			return nil
		}
		q.From = next
	}
}

var (
	starts = map[event.Type]spanKind{event.TypeTextMessageStart: textSpan, event.TypeReasoningMessageStart: reasoningSpan, event.TypeToolCallStart: callSpan}
	ends   = map[event.Type]spanKind{event.TypeTextMessageEnd: textSpan, event.TypeReasoningMessageEnd: reasoningSpan, event.TypeToolCallEnd: callSpan}
)

// track records that an event starts or ends a span, or gives a call its result. j.calls keeps where each call first starts.
// [completeTranscript] later withdraws the spans that stay in j.open.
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
		j.hasResult[id] = true
	}
}
