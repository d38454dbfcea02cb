package earlier

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A retry is a new run that continues failed runs, its "chain". Its host replays their step records, so finished steps do not run
// again. A record that is left out makes its step run again. This file has the entry points, which plan a retry and return its records.
//
// A retry's "note" ([event.RetryNote]) has its options, and says which rules it follows. The flag ByCancel is set for retries
// that were created at [event.LevelCancelCauses] or later. Their rules also look at cancelled steps and at races.
// doc.go lists the rules for that, and the files that apply them.

// Retried returns what a retry continues. chain has the failed runs before it, the oldest first.
//
// If the result would be larger than [MaxBytes], the error is an *[event.TooLarge].
func Retried(log Log, chain []*Run, retry *Run) (out event.RetriedSteps, err error) {
	history, err := readChainOfRetry(log, chain, retry)
	if err != nil {
		return out, err
	}
	contents, err := history.excerpt(log)
	if err != nil {
		return out, err
	}
	out = event.RetriedSteps{Records: []event.RetriedRecord{}, Calls: sortedIDs(history.calls), Results: sortedIDs(history.results)}
	for i, rec := range history.records {
		content := withoutUsage(scan.Member(contents.events[eventRef{rec.run, rec.offset}], "event"))
		// "ms" is how long the host has needed to reach the record in its scope. A retry without ByCancel must keep the records
		// with which it began, so it gets neither "ms" nor "turn".
		if history.note.ByCancel {
			content = withElapsedMs(content, rec.elapsedMs)
		}
		// An optional record is of a step that the agent need not call again. Hosts hand over the results of such steps in
		// the order of "turn". A user can also retry from an earlier step (note.From). The start records from there on (behindCut)
		// only count as attempts, and get no turn.
		if history.note.ByCancel && rec.optional && !rec.behindCut {
			content = withNumber(content, "turn", int64(i))
		}
		// An interrupt in the record that has expired before the retry began gets its original duration again.
		out.Records = append(out.Records, event.RetriedRecord{
			Event:    withRenewedExpiry(content, rec.time, retry.StartedAt),
			Events:   contents.eventsOf(rec.run, &rec.record),
			Optional: rec.optional,
		})
	}
	return out, nil
}

// Outrun returns the steps of the chain that have lost a race, for example against a timeout, and have no outcome. The agent
// has gone on without them, so the retry does not continue their child runs.
func Outrun(log Log, chain []*Run, retry *Run) ([]string, error) {
	history, err := readChainOfRetry(log, chain, retry)
	if err != nil {
		return nil, err
	}
	return history.plan.report.raceLosers, nil
}

// PlanRetry returns what the RUN_STARTED of a new retry needs. id is the retry's run id, and note has its options. causes are
// the steps whose failures have ended the last run, or that its timeout has cut off. If the retry would repeat effects or could
// not work, the error is an *[event.NotRetryable].
func PlanRetry(log Log, chain []*Run, id event.RunID, note event.RetryNote) (plan event.RetryPlan, causes []string, err error) {
	history, err := readChainToPlan(log, chain, note)
	switch {
	case err != nil:
		return plan, nil, err
	// A step has begun after the failure. It may have undone earlier work, as a refund does, so the user must force the retry.
	case history.failure.laterStep != "" && !note.Forced:
		return plan, nil, &event.NotRetryable{Reason: event.RetryLaterStep, Step: history.failure.laterStep}
	// The finished steps keep their events. Only what is unfinished is "left over", which means that transcripts leave it out.
	case history.hasSteps:
		plan.Leftover = event.Leftover{Messages: sortedIDs(history.openMessages), Calls: sortedIDs(history.openCalls)}
	// The agent has called tools without steps, so a retry would call them again.
	case history.usedTools:
		return plan, nil, &event.NotRetryable{Reason: event.RetryNoSteps}
	default: // the agent writes all its messages again
		plan.Leftover.Messages = sortedIDs(history.allMessages)
	}
	plan.Input = history.inputOfRetry(id, chain[len(chain)-1].ID)
	// Doubts are the steps whose outcome the retry keeps only by a guess. Continued are the steps that it runs again or resumes.
	if note.ByCancel {
		plan.Doubts, plan.Continued = history.plan.report.doubts, history.plan.report.continued
	}
	return plan, history.failure.causes, nil
}

// readChainToPlan is [readChain] for a retry that does not exist yet. It also checks that the records are not too large for a host.
func readChainToPlan(log Log, chain []*Run, note event.RetryNote) (*chainHistory, error) {
	history, err := readChain(log, chain, note)
	// history.bytes counts each event once. The excerpt, which is what a host would get, counts an event once for each use, and
	// so can be twice as large. So above half the limit, read the excerpt only to see whether it fails with errTooLarge.
	if err == nil && history.bytes > MaxBytes/2 {
		_, err = history.excerpt(log)
	}
	if errors.Is(err, errTooLarge) {
		return nil, &event.NotRetryable{Reason: event.RetryTooLarge}
	}
	return history, err
}

// inputOfRetry returns the input for the RUN_STARTED of the retry id: that of the chain's first run, with the ids of the retry
// and its parent. It has no messages, because the conversation has them already.
func (history *chainHistory) inputOfRetry(id, failed event.RunID) json.RawMessage {
	if !scan.IsObject(history.input) {
		return nil
	}
	return rewritten(history.input, func(name string, value []byte) []byte {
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
		// A record can have a list of JSON objects, "notes", which is unrelated to the retry's note. Drop those with a usage.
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
