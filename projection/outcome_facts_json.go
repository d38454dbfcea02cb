package projection

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// The archive's tables have one run at a time, so SQL must follow a call from run to run, as an [outcomeTracker] does. This file gives
// it a run's interrupts and decisions in the tracker's terms. The view finished_calls in docs/reference/operations.md reads them.

type factsJSON struct {
	Raised      []raisedJSON   `json:"raised,omitempty"`
	Decisions   []decisionJSON `json:"decisions,omitempty"`
	Results     []resultJSON   `json:"results,omitempty"`
	EditedTools []string       `json:"editedTools,omitempty"`
}

type raisedJSON struct {
	Interrupt string        `json:"interrupt"`
	Calls     []subjectJSON `json:"calls,omitempty"`
}

type subjectJSON struct {
	ID       json.RawMessage `json:"id"`
	Role     string          `json:"role"`
	Position *int            `json:"position,omitempty"` // in [decisionJSON.Reviewed], from 1
}

type decisionJSON struct {
	Interrupt string   `json:"interrupt"`
	Verdict   string   `json:"verdict"`
	Reviewed  []string `json:"reviewed,omitempty"`
}

type resultJSON struct {
	ID   json.RawMessage `json:"id"` // of the call
	Kind string          `json:"kind"`
}

// These names are stored in the tables.
var (
	subjectRoleNames = [...]string{
		subjectOfInput: "input", subjectOfApproval: "approval", subjectReviewed: "approval", subjectEnclosing: "enclosing", subjectOfLabel: "label",
	}
	verdictNames    = [...]string{verdictApproves: "approves", verdictUnclear: "unclear", verdictDenies: "denies", verdictCancels: "cancels"}
	resultKindNames = [...]string{
		resultSucceeded: "succeeded", resultFailed: "failed", resultWithheld: "withheld", resultDenial: "denied", resultInterrupted: "interrupted",
	}
)

func (k interruptKey) text() string { return strconv.FormatUint(uint64(k), 36) }

// OutcomeFacts returns what the outcomes of calls depend on, as far as the run's transcript and tool history lack it. The JSON object
// has no payloads. It is nil if there is nothing to say.
func (w *WholeRun) OutcomeFacts() []byte {
	out := factsJSON{Results: w.misleadingResults()}
	tools := w.tallier.tools
	out.EditedTools = sortedKeys(tools.ids.turn.editedTools)
	isOwn := func(s subject[string]) bool { return tools.byID[s.call] != nil }
	for _, r := range w.tallier.end.raised {
		// If the run only raises an earlier review again, the calls of that one still count.
		if subjects := tools.outcomes.requests[r.interrupt].subjects; !r.reviewsOtherCalls || slices.ContainsFunc(subjects, isOwn) {
			out.Raised = append(out.Raised, raisedJSON{r.interrupt.text(), subjectsJSON(subjects)})
		}
	}
	for _, d := range w.tallier.decisions {
		if w.tallier.end.kind == endUnhosted {
			break // no host has got them
		}
		entry := decisionJSON{Interrupt: d.interrupt.text(), Verdict: verdictNames[d.verdict]}
		for _, v := range d.reviewed {
			entry.Reviewed = append(entry.Reviewed, verdictNames[v])
		}
		out.Decisions = append(out.Decisions, entry)
	}
	if out.Raised == nil && out.Decisions == nil && out.Results == nil {
		return nil
	}
	encoded, _ := json.Marshal(out) // the ids are JSON strings, and SQL compares only their texts
	return encoded
}

// misleadingResults returns the results whose message in the transcript has other marks than their event. A snapshot can remove
// marks, and a result that corrects a message keeps that message's marks.
func (w *WholeRun) misleadingResults() (out []resultJSON) {
	if w.transcript == nil {
		return nil
	}
	late := make(map[CallKey]resultKind) // the tallier has only hashes of the ids of earlier runs' calls
	for _, r := range w.tallier.late.streamed {
		late[r.Call] = r.kind
	}
	listed := make(map[string]bool)
	for e := w.transcript.conv.head; e != nil; e = e.next {
		if e.msg.Role != chat.RoleTool || listed[jsonbytes.KeyOf(e.msg.ToolCallID)] {
			continue
		}
		id := jsonbytes.KeyOf(e.msg.ToolCallID)
		listed[id] = true
		kind := late[callKey(id)]
		if own := w.tools.byID[id]; own != nil {
			kind = own.resultKind
		}
		if kind != noResult && kind != resultKindOfMessage(e.msg) {
			out = append(out, resultJSON{json.RawMessage(jsonbytes.Quote(id)), resultKindNames[kind]})
		}
	}
	for _, c := range w.tools.list {
		if id := jsonbytes.KeyOf(c.id); c.resultKind != noResult && !listed[id] { // a snapshot has removed the whole message
			out = append(out, resultJSON{json.RawMessage(jsonbytes.Quote(id)), resultKindNames[c.resultKind]})
		}
	}
	return out
}

func subjectsJSON(subjects []subject[string]) (out []subjectJSON) {
	for _, s := range subjects {
		entry := subjectJSON{ID: json.RawMessage(jsonbytes.Quote(s.call)), Role: subjectRoleNames[s.role]}
		if s.role == subjectReviewed {
			entry.Position = new(s.position + 1)
		}
		out = append(out, entry)
	}
	return out
}
