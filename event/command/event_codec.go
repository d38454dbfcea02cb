package command

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// An event in a command consists of its type (uint8), a mask of the fields that follow (uvarint), these fields in the
// order of their bits, and the raw JSON (uvarint length, bytes). The fields are those of the event's [event.Header]: what the state
// machine needs for its decisions, so that it need not parse the JSON. They are strings, except where noted.
const (
	bitID = 1 << iota
	bitMessageID
	bitLane // the subagent that has sent the event
	bitRunID
	bitThreadID
	bitParentRunID
	bitOutcome     // u8: 1 interrupt, 2 cancelled
	bitNamed       // no field: a TOOL_CALL_CHUNK has a toolCallName
	bitFlaw        // the first error by AG-UI's schemas
	bitDialogue    // a count and the ids of interrupts, then a count and the decisions (id, u8: 1 if cancelled)
	bitReview      // uvarint: the thread's version at which the proposing node has checked the decisions. See [event.Review]
	bitCallsReview // uvarint: the same for an event that could replace an approved tool call
)

func appendEventBytes(dst []byte, e *event.Event) []byte {
	h := &e.Header
	var mask uint64
	for _, f := range [...]struct {
		bit uint64
		set bool
	}{
		{bitID, h.ID != ""}, {bitMessageID, h.MessageID != ""}, {bitLane, h.SubagentRunID != ""},
		{bitRunID, h.RunID != ""}, {bitThreadID, h.ThreadID != ""}, {bitParentRunID, h.ParentRunID != ""},
		{bitOutcome, h.Outcome != 0}, {bitNamed, h.Named}, {bitFlaw, h.Flaw != ""},
		{bitDialogue, h.Dialogue != nil}, {bitReview, h.Dialogue != nil && h.Dialogue.Review != 0},
		{bitCallsReview, h.CallsReview != 0},
	} {
		if f.set {
			mask |= f.bit
		}
	}
	dst = append(dst, byte(h.Type))
	dst = binary.AppendUvarint(dst, mask)
	for _, f := range [...]struct {
		bit uint64
		s   string
	}{
		{bitID, h.ID}, {bitMessageID, h.MessageID}, {bitLane, h.SubagentRunID},
		{bitRunID, string(h.RunID)}, {bitThreadID, string(h.ThreadID)}, {bitParentRunID, string(h.ParentRunID)},
	} {
		if mask&f.bit != 0 {
			dst = encoding.AppendBytes(dst, f.s)
		}
	}
	if mask&bitOutcome != 0 {
		dst = append(dst, byte(h.Outcome))
	}
	if mask&bitFlaw != 0 {
		dst = encoding.AppendBytes(dst, h.Flaw)
	}
	if mask&bitDialogue != 0 {
		dst = appendDialogue(dst, h.Dialogue)
		if mask&bitReview != 0 {
			dst = binary.AppendUvarint(dst, uint64(h.Dialogue.Review))
		}
	}
	if mask&bitCallsReview != 0 {
		dst = binary.AppendUvarint(dst, uint64(h.CallsReview))
	}
	return encoding.AppendBytes(dst, e.Raw)
}

func (w *wireDecoder) event(e *event.Event) {
	h := &e.Header
	h.Type = event.Type(w.Byte())
	mask := w.Uvarint()
	if mask&bitID != 0 {
		h.ID = w.Text()
	}
	if mask&bitMessageID != 0 {
		h.MessageID = w.Text()
	}
	if mask&bitLane != 0 {
		h.SubagentRunID = w.Text()
	}
	if mask&bitRunID != 0 {
		h.RunID = event.RunID(w.Text())
	}
	if mask&bitThreadID != 0 {
		h.ThreadID = event.ThreadID(w.Text())
	}
	if mask&bitParentRunID != 0 {
		h.ParentRunID = event.RunID(w.Text())
	}
	if mask&bitOutcome != 0 {
		h.Outcome = event.Outcome(w.Byte())
	}
	h.Named = mask&bitNamed != 0
	if mask&bitFlaw != 0 {
		h.Flaw = w.Text()
	}
	if mask&bitDialogue != 0 {
		h.Dialogue = w.dialogue()
		if mask&bitReview != 0 {
			h.Dialogue.Review = event.Review(w.Uvarint())
		}
	}
	if mask&bitCallsReview != 0 {
		h.CallsReview = event.Review(w.Uvarint())
	}
	e.Raw = w.Bytes()
}

// appendDialogue writes: count and ids of the raised interrupts; count and, per decision, id and cancelled (uint8).
func appendDialogue(dst []byte, d *event.Dialogue) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(d.Raised)))
	for _, id := range d.Raised {
		dst = encoding.AppendBytes(dst, id)
	}
	dst = binary.AppendUvarint(dst, uint64(len(d.Decisions)))
	for _, a := range d.Decisions {
		dst = encoding.AppendFlag(encoding.AppendBytes(dst, a.InterruptID), a.Cancelled)
	}
	return dst
}

// dialogue reads what [appendDialogue] writes. The argument of Count is the smallest size of an element, in bytes.
func (w *wireDecoder) dialogue() *event.Dialogue {
	var d event.Dialogue
	for range w.Count(1) {
		d.Raised = append(d.Raised, w.Text())
	}
	for range w.Count(2) {
		d.Decisions = append(d.Decisions, event.DecisionRef{InterruptID: w.Text(), Cancelled: w.Byte() != 0})
	}
	return &d
}
