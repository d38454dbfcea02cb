package continuation

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
	"github.com/runlog/runlog/event/scan"
)

// A retry is a new run that continues failed runs, its "chain". Its host replays their step records ([Retried]), so finished steps do
// not run again. This file decides whether there can be a retry, and what it begins with. It also finds the steps whose child
// runs the retry must not continue ([Outrun]).
//
// For example, "reserve" succeeds, "charge" fails, and the agent throws in the middle of a message. The plan says that "charge" is the
// cause, and that transcripts leave the half message out. If the agent has called "unreserve" before it threw, the stored result of
// "reserve" may no longer hold. The user must then force the retry.

// PlanRetry returns what the RUN_STARTED of a new retry needs. id is the retry's run id, and note has its options. causes are
// the steps whose failures have ended the last run, or that its timeout has cut off. If the retry would repeat effects or could
// not work, the error is an *[event.NotRetryable].
func PlanRetry(log Log, chain []*Run, id event.RunID, note retries.Note) (plan retries.Plan, causes []string, err error) {
	history, err := readChainToPlan(log, chain, note)
	if err != nil {
		return plan, nil, err
	}
	if history.failure.laterStep != "" && !note.Forced { // such as "unreserve"
		return plan, nil, &event.NotRetryable{Reason: event.RetryLaterStep, Step: history.failure.laterStep}
	}
	if history.usedTools && !history.hasSteps { // a retry would call the tools again
		return plan, nil, &event.NotRetryable{Reason: event.RetryNoSteps}
	}
	plan.Leftover = history.leftover()
	plan.Input = history.inputOfRetry(id, chain[len(chain)-1].ID)
	if note.ByCancel { // set from [command.LevelCancelCauses] on
		plan.Doubts = history.plan.report.doubts       // the steps whose outcome stays only by a guess
		plan.Continued = history.plan.report.continued // the steps that run again, or go on
	}
	return plan, history.failure.causes, nil
}

// readChainToPlan is [readChain] for a retry that does not exist yet. It also checks that the records are not too large for a host.
func readChainToPlan(log Log, chain []*Run, note retries.Note) (*chainHistory, error) {
	history, err := readChain(log, chain, note)
	// A host gets an event once for each use, so it can get twice the bytes of the chain. Above half the limit, read what it would
	// get, only to see whether that fails.
	if err == nil && history.bytes > MaxBytes/2 {
		_, err = history.excerpt(log)
	}
	if errors.Is(err, errTooLarge) {
		return nil, &event.NotRetryable{Reason: event.RetryTooLarge}
	}
	return history, err
}

// leftover returns the messages and tool calls of the last failed run that transcripts leave out.
func (history *chainHistory) leftover() retries.Leftover {
	if !history.hasSteps { // the agent writes all its messages again
		return retries.Leftover{Messages: sortedIDs(history.output.messages)}
	}
	return retries.Leftover{Messages: sortedIDs(history.output.openMessages), Calls: sortedIDs(history.output.openCalls)}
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

// Outrun returns the steps of the chain that have lost a race, for example against a timeout, and have no outcome. The agent
// has gone on without them, so the retry does not continue their child runs.
func Outrun(log Log, chain []*Run, retry *Run) ([]string, error) {
	history, err := readChainOfRetry(log, chain, retry)
	if err != nil {
		return nil, err
	}
	return history.plan.report.raceLosers, nil
}

// sortedIDs returns the ids in a set, without the empty one. The result is never nil.
func sortedIDs(set map[string]bool) []string {
	ids := slices.AppendSeq([]string{}, maps.Keys(set))
	slices.Sort(ids)
	return slices.DeleteFunc(ids, func(id string) bool { return id == "" || !set[id] })
}
