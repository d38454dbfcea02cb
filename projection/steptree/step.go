package steptree

import (
	"cmp"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// This file has one step of the tree, and updates it with the records that begin and end its attempts.

// step is a step while its records are read. Its Status is empty until it has an outcome.
type step struct {
	event.Step
	parent             *step
	children           int          // that are in the tree
	awaitsRetry        bool         // an attempt has failed, and the next one has not begun
	resultAt           event.Offset // of the TOOL_CALL_RESULT that has its value, or 0
	tokens             tokens
	pendingCalls       map[string]pendingCall // the model calls that were sent and have not ended, by their ids
	innerHasUsageNotes bool                   // a step inside it has tokens in its notes; see [step.addTokens]
}

// begin starts an attempt, and clears the step's outcome. There can be one, because a failed step runs again when the step around
// it does. r is the start record, and f has the fields of its JSON.
func (s *step) begin(r event.Record, f fields) {
	if len(s.Attempts) == maxAttempts {
		s.Attempts, s.AttemptsOmitted = slices.Delete(s.Attempts, 0, 1), s.AttemptsOmitted+1
	}
	s.Attempts = append(s.Attempts, event.StepAttempt{Epoch: r.Epoch, StartedAt: r.Time})
	s.Status, s.EndedAt, s.Until, s.awaitsRetry = "", 0, event.Time(f.number("until")), false
	s.Error, s.Stack, s.Result, s.ResultBytes, s.resultAt, s.Answer = "", "", nil, 0, 0, nil
}

// end reads a record that ends an attempt or the step.
func (s *step) end(how transition, r event.Record, f fields) {
	interrupted := string(f["interrupted"]) == "true"
	if a := &s.Attempts[len(s.Attempts)-1]; a.EndedAt == 0 && !interrupted {
		// The start record of a quick step is stored together with its result, so its time is too late. tookMs gives the real
		// start. The time stays above 0, however large tookMs is.
		a.StartedAt = max(min(a.StartedAt, r.Time-event.Time(f.number("tookMs"))), 1)
		a.EndedAt, a.Error = r.Time, cut(f.text("error"), maxTextBytes)
		s.StartedAt = min(s.StartedAt, a.StartedAt)
	}
	s.addTokens(f)
	failed := scan.IsString(f["error"])
	if failed {
		s.Error, s.Stack = cut(f.text("error"), maxStackBytes), cmp.Or(cut(f.text("stack"), maxStackBytes), s.Stack)
	}
	s.EndedAt = r.Time
	switch {
	case how == attemptFails: // "until" is the time of the next attempt
		s.Status, s.EndedAt, s.Until, s.awaitsRetry = "", 0, event.Time(f.number("until")), true
	case how == stepCancelled:
		s.Status = event.StepCancelled
	case interrupted:
		s.Status = event.StepInterrupted
	case failed:
		s.Status = event.StepFailed
	default:
		s.Status = event.StepFinished
		// The value of a tool is not in the record, but in the TOOL_CALL_RESULT directly before it. [Builder.Tree] reads that event.
		if (f.text("result") != "" || s.onlyStoresResult() && (f["value"] == nil || scan.IsNull(f["value"]))) && r.Offset > 0 {
			s.resultAt = r.Offset - 1
		} else if value := f["value"]; value != nil {
			s.setResult(string(value))
			s.Answer = replyOf(s.Label, value) // the model's reply; nil unless the step is a model call
		}
	}
}

// onlyStoresResult reports whether the step appends the result of a call without running a tool, as after a denial.
func (s *step) onlyStoresResult() bool {
	return strings.HasPrefix(s.Label, "result:") || strings.HasPrefix(s.Label, "denial:")
}

func (s *step) setResult(whole string) {
	s.Result, s.ResultBytes = new(cut(whole, maxTextBytes)), len(whole)
}

// setToolResult takes the step's result from a TOOL_CALL_RESULT.
func (s *step) setToolResult(raw []byte) {
	if textOf(scan.Field(raw, "type")) != "TOOL_CALL_RESULT" {
		return
	}
	if content := scan.Field(raw, "content"); scan.IsString(content) {
		s.setResult(textOf(content))
	} else if content != nil {
		s.setResult(string(content))
	}
}
