package export

import (
	"cmp"

	"github.com/runlog/runlog/event"
)

// This file writes an interrupt and its decisions into a Markdown document, in the words of the web UI.

var verdictLabels = map[event.Verdict]string{
	event.VerdictApproved: "Approved", event.VerdictDenied: "Denied", event.VerdictMixed: "Partly approved", event.VerdictCancelled: "Cancelled",
}

var runEnds = map[event.Status]string{event.StatusFailed: "failed", event.StatusLost: "was lost", event.StatusCancelled: "was cancelled"}

// interrupt leaves out an interrupt that names a call, because the label of that call says what has become of it.
func (d *document) interrupt(i *event.Interrupt) {
	if text(i.Interrupt, "toolCallId") != "" {
		return
	}
	d.block("## Interrupt " + codeSpan(i.InterruptID) + interruptLabel(i.Status))
	d.heading = ""
	// In a code block, the question cannot pass for a decision.
	d.code(cmp.Or(text(i.Interrupt, "message"), text(i.Interrupt, "reason")))
	for _, earlier := range i.EarlierDecisions {
		d.decision(earlierDecisionText(&earlier), earlier.Response)
	}
	if i.ByRunID != "" {
		d.decision(verdictLabel(i.Verdict)+" in run "+codeSpan(string(i.ByRunID))+".", i.Response)
	}
}

func interruptLabel(status event.InterruptStatus) string {
	if status == event.InterruptPending {
		return " (waits for a decision)"
	}
	return " (" + string(status) + ")"
}

func verdictLabel(v event.Verdict) string { return cmp.Or(verdictLabels[v], "Resolved") }

func earlierDecisionText(e *event.EarlierDecision) string {
	verdict, run, end := verdictLabel(e.Verdict), codeSpan(string(e.RunID)), runEnds[e.RunStatus]
	if !e.Begun {
		return verdict + " before, but it was not carried out. Run " + run + " " + end + " before a host began it."
	}
	return verdict + " before, and that run " + end + ". A host had begun run " + run + "."
}

func (d *document) decision(words string, payload []byte) {
	d.block(words)
	if len(payload) > 0 {
		d.code(string(payload))
	}
}
