package earlier

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A retry is a new run that continues failed runs, its "chain". Its host replays their step records, so finished steps do not run
// again. A record that is left out makes its step run again. This file has the entry points, which plan a retry and return its records.
//
// The rules below say which records are left out. A scope is the agent's function, or the function of one step. A wait is a step that
// waits until a time. These are fields of step records: "by" names the steps whose errors an exception wraps, "seen" counts the results
// that the caller had got, and "late" marks a step that began after its caller had thrown.
//
// A failure with the code result_not_stored stays, unless it has by or runId. The node leaves out each other failure,
// cancel and interruption, unless a step of the same scope was called after it and has finished, or has a finished step
// inside. Steps that were called after such a failure are optional: the agent need not call them. They count as attempts
// and keep their results, but seen does not count these results.
//
// From level 10 on, the retry's metadata has byCause, and these rules apply, too:
//
//   - The failures in by are always left out. Without by, the node leaves out the last failure whose text the exception
//     quotes. If there is none, it takes the last failure outside tools, unless the exception is a fault in the code.
//   - A step with late does not make an earlier failure stay.
//   - A step keeps its failure if it has lost a race against a wait that began with it, and the agent went on. Its child is
//     not continued.
//   - Waits that were open are left out, so they start again. A run that was only lost keeps them.
//
// From level 16 on, the metadata has byCancel, and these rules apply, too:
//
//   - A cancel is left out if it came after a failure that is left out. So is the failure of a function whose context such a
//     failure has cancelled.
//   - If the program says that a step has lost a race, the step keeps its failure or its cancel. Its child is not continued.
//   - A wait that is over stays if the program has reacted to it.
//   - With retryKept, the failures that stay only by a guess are left out.
//   - Calls and cancels for which other steps wait say how long their host has needed.
//   - Optional records have the field turn. Hosts hand over their results in that order, and only then start such a step again.
//
// metadata["runlog.retry"] of the new RUN_STARTED lists the messages and calls that the failed run left open, and
// projections withdraw them. With from, it lists all that came after the first start of that step. If two of these calls
// had the same id, calls has the id twice. Of the later records, only the begin records of functions stay, as optional.

// Retried returns what a retry continues. chain has the failed runs before it, the oldest first.
//
// If the result would be larger than [MaxBytes], the error is an *[event.TooLarge].
func Retried(log Log, chain []*Run, retry *Run) (out event.RetriedSteps, err error) {
	t, err := readChainOfRetry(log, chain, retry)
	if err != nil {
		return out, err
	}
	x, err := t.excerpt(log)
	if err != nil {
		return out, err
	}
	out = event.RetriedSteps{Records: []event.RetriedRecord{}, Calls: sortedIDs(t.calls), Results: sortedIDs(t.results)}
	for i, m := range t.records {
		content := withoutUsage(scan.Member(x.events[eventRef{m.run, m.offset}], "event"))
		if t.note.ByCancel {
			content = withElapsedMs(content, m.ms)
		}
		if t.note.ByCancel && m.optional && !m.behindCut {
			content = withNumber(content, "turn", int64(i))
		}
		r := event.RetriedRecord{Event: withRenewedExpiry(content, m.time, retry.StartedAt), Optional: m.optional}
		for at := m.offset - m.refers; at < m.offset; at++ {
			r.Events = append(r.Events, x.events[eventRef{m.run, at}])
		}
		out.Records = append(out.Records, r)
	}
	return out, nil
}

// Outrun returns the steps of the chain that have lost a race, and have no outcome. The agent has gone on, so the
// retry leaves their children as they are.
func Outrun(log Log, chain []*Run, retry *Run) ([]string, error) {
	t, err := readChainOfRetry(log, chain, retry)
	if err != nil {
		return nil, err
	}
	return t.undone.outrun, nil
}

// PlanRetry returns the beginning of the run id, which continues the chain as note says. causes are the steps whose failures
// have ended the last run, or that its timeout has cut off. If the retry would repeat effects or could not work, the error is an
// *[event.NotRetryable].
func PlanRetry(log Log, chain []*Run, id event.RunID, note event.RetryNote) (plan event.RetryPlan, causes []string, err error) {
	t, err := readChainToPlan(log, chain, note)
	switch {
	case err != nil:
		return plan, nil, err
	case t.failure.laterStep != "" && !note.Forced:
		return plan, nil, &event.NotRetryable{Reason: event.RetryLaterStep, Step: t.failure.laterStep}
	case t.hasSteps:
		plan.Leftover = event.Leftover{Messages: sortedIDs(t.openMessages), Calls: sortedIDs(t.openCalls)}
	case t.usedTools:
		return plan, nil, &event.NotRetryable{Reason: event.RetryNoSteps}
	default: // the agent writes all its messages again
		plan.Leftover.Messages = sortedIDs(t.allMessages)
	}
	plan.Input = t.inputOfRetry(id, chain[len(chain)-1].ID)
	if note.ByCancel {
		plan.Doubts, plan.Continued = t.undone.doubts, t.undone.continued
	}
	return plan, t.failure.causes, nil
}

// readChainToPlan is [readChain] for a retry that does not exist yet. It also checks that the records are not too large for a host.
func readChainToPlan(log Log, chain []*Run, note event.RetryNote) (*chainHistory, error) {
	t, err := readChain(log, chain, note)
	if err == nil && t.bytes > MaxBytes/2 { // an event can count twice
		_, err = t.excerpt(log)
	}
	if errors.Is(err, errTooLarge) {
		return nil, &event.NotRetryable{Reason: event.RetryTooLarge}
	}
	return t, err
}

// inputOfRetry returns [event.RetryPlan.Input].
func (t *chainHistory) inputOfRetry(id, failed event.RunID) json.RawMessage {
	if !scan.IsObject(t.input) {
		return nil
	}
	return rewritten(t.input, func(name string, value []byte) []byte {
		switch name {
		case "messages":
			return []byte("[]")
		case "runId":
			return quote(string(id))
		case "parentRunId":
			return quote(string(failed))
		}
		return value
	})
}

// sortedIDs returns the ids in a set, without the empty one. The result is never nil.
func sortedIDs(set map[string]bool) []string {
	ids := slices.AppendSeq([]string{}, maps.Keys(set))
	slices.Sort(ids)
	return slices.DeleteFunc(ids, func(id string) bool { return id == "" || !set[id] })
}

// withoutUsage removes the token usage from the content of a record. The failed run has counted these tokens, so the retry must not
// count them again.
func withoutUsage(content []byte) json.RawMessage {
	return rewritten(content, func(name string, value []byte) []byte {
		switch name {
		case "usage":
			return nil
		case "notes":
			kept, notes := []byte("["), scan.Elements(value)
			for note, ok := notes.Next(); ok; note, ok = notes.Next() {
				if scan.Member(note, "usage") == nil {
					kept = append(appendComma(kept), note...)
				}
			}
			return append(kept, ']')
		}
		return value
	})
}

// rewritten returns an object with the values that change returns. nil removes the field.
func rewritten(object []byte, change func(name string, value []byte) []byte) []byte {
	out, fields := []byte("{"), scan.Members(object)
	for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
		if value = change(string(scan.Text(name)), value); value != nil {
			out = append(append(append(append(appendComma(out), '"'), name...), `":`...), value...)
		}
	}
	return append(out, '}')
}

// withNumber returns an object that has a field with that value.
func withNumber(object []byte, field string, number int64) []byte {
	out := rewritten(object, func(name string, value []byte) []byte {
		if name == field {
			return nil
		}
		return value
	})
	return fmt.Appendf(appendComma(out[:len(out)-1]), "%q:%d}", field, number)
}

// appendComma separates the next field or element from the one before it, if there is one.
func appendComma(container []byte) []byte {
	if len(container) == 1 {
		return container
	}
	return append(container, ',')
}
