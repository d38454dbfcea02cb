package steps

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// journal is what the earlier hosts of a run have stored: the records of their steps, and the messages and tool calls in
// the log. This file reads it when a host takes the run. The journal also gets the records that this host stores inside
// steps, because the next attempts of these steps need them.
type journal struct {
	mu        sync.Mutex
	histories stepHistories

	// progressEpoch serves to notice a run that crashes each of its hosts. Each new lease raises the run's epoch, and the epochs
	// after progressEpoch count as takeovers without progress. It is the epoch in which a step last finished, plus 1 for each
	// host that has since released the run on purpose, because that is no crash.
	progressEpoch event.Epoch
	replayed      int // the number of steps that earlier hosts have called

	tokens       tokens          // the model usage in all records of this run
	made         map[string]bool // the ids of the tool calls that this host has stored
	retriedCalls map[string]bool // the ids of the tool calls in the failed runs that this one retries

	// readEvents fills the following, if readJournal needs the events. addRetried also adds to hasResult: the results that a
	// retry keeps from the failed runs.
	open      []span                  // the messages and tool calls that have a START and no END
	calls     map[string]event.Offset // the first TOOL_CALL_START with each id
	hasResult map[string]bool         // the ids of the calls with a TOOL_CALL_RESULT
}

func (j *journal) history(name string) stepHistory {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.histories.steps[name]
}

// expected returns the steps that earlier hosts have called in one scope, and that this host must call, too. prefix names
// the scope: it is "outer#1/" inside the step outer#1, and empty for the agent.
func (j *journal) expected(prefix string) []expectedCall {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.histories.expected(prefix)
}

// allNamesHavePrefix reports whether the names of all recorded steps begin with prefix.
func (j *journal) allNamesHavePrefix(prefix string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	for name := range j.histories.steps {
		if !strings.HasPrefix(name, prefix) {
			return false
		}
	}
	return true
}

// add adds a record that this host has stored. It counts the tokens of each record. But it keeps only the records that
// another attempt can need: those of failed attempts (r.Retry is set), and those of steps inside steps.
func (j *journal) add(r record) {
	j.tokens.addList(r.Usage)
	if r.Retry != "" || prefixOf(r.name()) != "" {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.histories.add(&r, 0, 0) // offset and time are given only for the records of this run's earlier hosts
	}
}

// takeovers returns the number of takeovers in a row without a finished step, for a host with this epoch. Leases is the number
// of leases that the run has had up to an epoch.
func (j *journal) takeovers(epoch event.Epoch) int { return epoch.Leases() - j.progressEpoch.Leases() }

// recordCalls records the calls that this host has stored.
func (j *journal) recordCalls(events []event.Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range events {
		if e.Header.Type == event.TypeToolCallStart {
			j.made[e.Header.ID] = true
		}
	}
}

// hasMade reports whether this run is known to have made a call.
func (j *journal) hasMade(callID string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.made[callID] || j.calls[callID] != 0 // no call has offset 0, which is RUN_STARTED
}

func newJournal() *journal {
	return &journal{
		histories: newStepHistories(), progressEpoch: 1, made: map[string]bool{}, retriedCalls: map[string]bool{},
		calls: map[string]event.Offset{}, hasResult: map[string]bool{},
	}
}

// readJournal reads a run that this host has just acquired. It also returns the steps of earlier runs that count for it, such
// as a tool that a failed run has begun when it resumed the same interrupt.
func readJournal(ctx context.Context, c *client.Client, run event.Run) (*journal, []event.EarlierStep, error) {
	history, err := c.PastSteps(ctx, run.RunID, client.Read{Linearizable: true})
	stored, earlier := history.Records, history.Earlier
	if err == nil && earlier == nil {
		// The node is too old to report the steps of earlier runs. Go on only if there can be none.
		err = checkNoEarlierRuns(ctx, c, run)
	}
	if err != nil {
		return nil, nil, err
	}
	j := newJournal()
	if err := j.addRetried(history.Retried); err != nil {
		return nil, nil, fmt.Errorf("the runs before run %s: %w", run.RunID, err)
	}
	tools, err := j.addRecords(stored)
	j.replayed = len(j.histories.steps)
	// The events that are no step records are read only for one of three purposes:
	//
	//   - to get the values of tools, which are in their TOOL_CALL_RESULT;
	//   - to tell a tool call of an earlier run from a new call with the same id (see inheritTool);
	//   - to find the messages and calls that a dead host has left open. A nil run.Open means unknown.
	//
	// A run with a Tail of 1 has only its RUN_STARTED.
	mayBeOpen := run.Open == nil || len(run.Open.Messages)+len(run.Open.ToolCalls) > 0
	if err == nil && run.Tail > 1 && (len(tools) > 0 || len(earlier) > 0 || mayBeOpen) {
		err = j.readEvents(ctx, c, run.RunID, tools)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("run %s: %w", run.RunID, err)
	}
	return j, earlier, nil
}

// addRetried adds the records of the failed runs that this one continues, like those of an earlier host.
func (j *journal) addRetried(retried event.RetriedSteps) error {
	for _, stored := range retried.Records {
		r, err := parseCopied(stored.Event, stored.Events)
		if err != nil {
			return err
		}
		// A note is something that a step has added to the end of the run. Older hosts have put their usage there.
		for i := range r.Notes {
			r.Notes[i].Usage = nil // the failed run has counted these tokens
		}
		// The agent need not call a step whose records are optional. Only the records of steps are added: one without a name is
		// about the whole run.
		if r.optional = stored.Optional; r.name() != "" {
			j.histories.add(r, 0, 0) // without offset and time, which belong to the other run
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

// addRecords adds the stored records of this run. It returns the records of the tools that have succeeded, by the offset of
// their TOOL_CALL_RESULT. That event is directly before the record, and has the tool's value.
//
// An outcome is the record with which a step ends. Only an outcome has r.Step, and only that of a tool has r.Result. r.name() is
// the step's name in any record of a step, and is empty in a record about the whole run.
func (j *journal) addRecords(stored []event.Record) (map[event.Offset]*record, error) {
	tools := map[event.Offset]*record{}
	// firsts has the first record of the latest host in each scope, by the scope's prefix. The time since that record says
	// how long the host has needed to reach a step.
	firsts := map[string]event.Record{}
	for _, s := range stored {
		r, err := parseRecordEvent(s.Raw)
		if err != nil {
			return nil, fmt.Errorf("the step record at offset %d: %w", s.Offset, err)
		}
		// In an outcome without TookMs, an older package has used the field usage for something else than tokens.
		if r.Step == "" || r.TookMs != nil {
			j.tokens.addList(r.Usage)
		}
		if r.name() == "" {
			if r.Released {
				j.progressEpoch++
			}
			continue
		}
		prefix := prefixOf(r.name())
		if first, ok := firsts[prefix]; !ok || first.Epoch != s.Epoch {
			firsts[prefix] = s
		}
		j.histories.add(r, s.Offset, time.Duration(s.Time-firsts[prefix].Time)*time.Millisecond)
		// An outcome is progress. "Interrupted" is not, because a step that crashes each host also ends that way.
		if r.Step != "" && !r.Interrupted {
			j.progressEpoch = s.Epoch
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
		page, next, err := c.EventsWithoutRecords(ctx, id, q)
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
		}
		if q.From = next; next >= page.Tail {
			return nil
		}
	}
}

var (
	starts = map[event.Type]spanKind{event.TypeTextMessageStart: textSpan, event.TypeReasoningMessageStart: reasoningSpan, event.TypeToolCallStart: callSpan}
	ends   = map[event.Type]spanKind{event.TypeTextMessageEnd: textSpan, event.TypeReasoningMessageEnd: reasoningSpan, event.TypeToolCallEnd: callSpan}
)

// track records that an event starts or ends a span, or gives a call its result.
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
