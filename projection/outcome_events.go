package projection

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// This file reads what an [outcomeTracker] needs from events whose ids are unique: results, decisions and the ends of runs.

// withheldResult is what runlog's packages write instead of a result that the program's checks have not passed.
const withheldResult = `{"status":"withheld","detail":"The tool has finished, but its result is withheld."}`

// standInResults are the texts that runlog writes instead of a tool's result. They count without their metadata, which the
// middleware of a framework or a snapshot can drop.
var standInResults = map[string]resultKind{
	withheldResult: resultWithheld,
	`{"status":"interrupted","reason":"host_lost"}`:    resultInterrupted,
	`{"status":"interrupted","reason":"timeout"}`:      resultInterrupted,
	`{"status":"interrupted","reason":"cancelled"}`:    resultInterrupted,
	`{"status":"interrupted","reason":"not_answered"}`: resultInterrupted,
}

// maxStandInBytes is the size of the longest of these as a JSON string, if an encoder escapes each character.
const maxStandInBytes = len(`\u0000`)*len(withheldResult) + len(`""`)

// kindOfResult takes the content and the metadata of a result as JSON. hasError says that its message has AG-UI's field error.
func kindOfResult(content, metadata []byte, hasError bool) resultKind {
	if len(content) <= maxStandInBytes && scan.IsString(content) {
		if kind, isStandIn := standInResults[string(jsonbytes.KeyBytes(content))]; isStandIn {
			return kind
		}
	}
	switch {
	case string(scan.Field(metadata, "interrupted")) == "true":
		return resultInterrupted
	case string(scan.Field(metadata, "denied")) == "true", textOf(scan.Field(metadata, "tanstack"), "toolResultOutcome") == "denied":
		return resultDenial
	case hasError || event.MarksFailure(metadata):
		return resultFailed
	}
	return resultSucceeded
}

func resultKindOfEvent(f *agui.Event) resultKind {
	return kindOfResult(f.Get(agui.FieldContent), f.Get(agui.FieldMetadata), false)
}

func resultKindOfMessage(m *chat.Message) resultKind {
	var metadata, content []byte
	if m.Meta.Set {
		metadata = m.Meta.AppendJSON(nil)
	}
	if m.Kind == chat.ContentText && len(m.Text) <= maxStandInBytes {
		content = m.AppendContent(nil)
	}
	return kindOfResult(content, metadata, len(m.ErrorText) > len(`""`))
}

// textOf returns the text of a field, or "" if it is no string.
func textOf(object []byte, name string) string {
	if value := scan.Field(object, name); scan.IsString(value) {
		return string(jsonbytes.KeyBytes(value))
	}
	return ""
}

func interruptKeyOf(id string) interruptKey { return interruptKey(xxhash.Sum64String(id)) }

// decisionsOf returns those of a RUN_STARTED.
func decisionsOf(f *agui.Event) (all []decision) {
	entries := scan.Elements(scan.Field(f.Get(agui.FieldInput), "resume"))
	for entry, ok := entries.Next(); ok && len(all) < event.MaxInterrupts; entry, ok = entries.Next() {
		d, payload := decision{interrupt: interruptKeyOf(textOf(entry, "interruptId"))}, scan.Field(entry, "payload")
		switch event.InterruptStatus(textOf(entry, "status")) {
		case event.InterruptResolved:
			d.verdict, d.reviewed = verdictOf(payload), reviewVerdicts(payload)
		case event.InterruptCancelled:
			d.verdict = verdictCancels
		default:
			continue
		}
		all = append(all, d)
	}
	return all
}

// decisionsOnCalls is [decisionsOf] for a tool history. Hosts take a list of LangChain's rejections as a denial, also if the
// interrupt is no review. A transcript keeps its rule: see [toolsFold.endOfRun].
func decisionsOnCalls(f *agui.Event) []decision {
	all := decisionsOf(f)
	for i, d := range all {
		if d.verdict == verdictUnclear && len(d.reviewed) > 0 && !slices.ContainsFunc(d.reviewed, verdict.permits) {
			all[i].verdict = verdictDenies
		}
	}
	return all
}

// denials are the values of the field approved after which none of runlog's packages runs a tool.
var denials = []string{`false`, `null`, `0`, `""`, `"false"`}

func verdictOf(payload []byte) verdict {
	switch approved := string(scan.Field(payload, "approved")); {
	case string(payload) == "true", approved == "true":
		return verdictApproves
	case string(payload) == "false", slices.Contains(denials, approved):
		return verdictDenies
	}
	return reviewVerdict(payload)
}

// runEndOf reads a terminal event. openCalls returns the calls that the run has streamed and left without a result.
func runEndOf(f *agui.Event, openCalls func() []Call) runEnd[string] {
	outcome := f.Get(agui.FieldOutcome)
	switch kind := textOf(outcome, "type"); {
	case f.Type == event.TypeRunError, kind == "cancelled":
		return runEnd[string]{kind: endCutOff}
	case kind == "interrupt":
		return runEnd[string]{kind: endInterrupt, raised: raisedInterrupts(scan.Field(outcome, "interrupts"), openCalls)}
	case kind != "success":
		return runEnd[string]{kind: endSuccess}
	}
	end, named := runEnd[string]{kind: endSuccess}, scan.Elements(scan.Field(outcome, "pendingToolCallIds"))
	for id, ok := named.Next(); ok; id, ok = named.Next() {
		if scan.IsString(id) {
			end.pending = append(end.pending, string(jsonbytes.KeyBytes(id)))
		}
	}
	return end
}

// endOfRun is [runEndOf] for the calls of a tool history. It also knows a run that no host has got. A transcript does not,
// because the prompt of a run must be the same for its hosts before and after an upgrade.
func (t *toolsFold) endOfRun(f *agui.Event, at event.Offset) runEnd[string] {
	if at == 1 && f.Type == event.TypeRunError && textOf(f.Raw, "code") == event.CodeHostLost && textOf(f.Raw, "message") == grammar.UnhostedMessage {
		return runEnd[string]{kind: endUnhosted}
	}
	return runEndOf(f, t.openCalls)
}

func raisedInterrupts(list []byte, openCalls func() []Call) (all []raisedInterrupt[string]) {
	var open *reviewableCalls // only a review needs them
	interrupts := scan.Elements(list)
	for v, ok := interrupts.Next(); ok && len(all) < event.MaxInterrupts; v, ok = interrupts.Next() {
		r, named := raisedInterrupt[string]{interrupt: interruptKeyOf(textOf(v, "id"))}, textOf(v, "toolCallId")
		switch reviewed := reviewedCalls(textOf(v, "message")); {
		case len(reviewed) > 0:
			if open == nil {
				open = newReviewableCalls(openCalls())
			}
			r.subjects, r.reviewsOtherCalls = open.match(reviewed, named)
		case named != "":
			r.subjects = []subject[string]{{call: named, role: roleOfNamedCall(v)}}
		}
		all = append(all, r)
	}
	return all
}

// roleOfNamedCall says whether an interrupt asks for an approval. The default reason, input_required, is also that of a tool that
// asks something while it runs.
func roleOfNamedCall(interrupt []byte) subjectRole {
	switch reason := textOf(interrupt, "reason"); {
	case interrupts.TermsOf(interrupt).ExpectsApproval, reason == "tool_call", reason == "tool_approval": // of AG-UI, and of the adapters
		return subjectOfApproval
	case reason == "approval":
		return subjectOfLabel
	}
	return subjectOfInput
}
