package projection

import (
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Models use the ids of messages and tool calls again, so a transcript renames repeated ids: see [uniqueIDs]. A client that joins
// a thread gets that transcript as a snapshot of messages, and then the raw events that follow. This file applies the same renaming
// to those events, and to interrupts.

// Names replaces ids in the events after a snapshot, so that they match the ids in the snapshot. Otherwise a client
// that joins a thread could confuse a call of the open run with an earlier call that had the same id.
type Names struct{ ids uniqueIDs }

// NamesOf returns the Names for the events after those in transcript. The fold must take no more events.
func NamesOf(transcript Fold) *Names { return &Names{transcript.(*transcriptFold).ids} }

// Event returns raw itself, or a copy with other ids. Events must come in the order of the log.
func (n *Names) Event(raw []byte) []byte {
	var f agui.Event
	if !f.Parse(raw) {
		return raw
	}
	// raw can be a record around the event. f.Raw is a slice of raw, so the difference of their capacities is where it starts.
	start, length := cap(raw)-cap(f.Raw), len(f.Raw)
	isRebuilt := n.ids.addMissingIDs(&f) // f.Raw is then no longer a slice of raw
	edits := n.ids.edits(&f)
	if isRebuilt {
		return slices.Concat(raw[:start], jsonbytes.Splice(f.Raw, edits), raw[start+length:])
	}
	if len(edits) == 0 {
		return raw
	}
	for i := range edits {
		edits[i].From += start
		edits[i].To += start
	}
	return jsonbytes.Splice(raw, edits)
}

// IgnoresResult reports whether an event from [Names.Event] is a result that the transcript ignores, such as that of a withdrawn call.
func (n *Names) IgnoresResult(f *agui.Event) bool { return n.ids.ignoresResult(f) }

// NameInterrupts replaces the call ids in interrupts by the ids that the transcript uses.
func NameInterrupts(transcript Fold, interrupts []event.Interrupt) {
	names := &transcript.(*transcriptFold).ids
	for i := range interrupts {
		uniqueID, renamed := names.interruptCalls[interrupts[i].InterruptID]
		callID := scan.Field(interrupts[i].Interrupt, "toolCallId")
		if !renamed || !scan.IsString(callID) {
			continue
		}
		at := cap(interrupts[i].Interrupt) - cap(callID) // callID is a slice of the interrupt, so its capacity shows where it starts
		interrupts[i].Interrupt = json.RawMessage(jsonbytes.Splice(interrupts[i].Interrupt, []jsonbytes.Edit{{From: at, To: at + len(callID), Text: jsonbytes.Quote(uniqueID)}}))
	}
}
