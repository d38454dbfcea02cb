package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// In a long chat, a model writes a summary that replaces the older messages in later prompts. A run stores it as an
// ACTIVITY_SNAPSHOT with the content {"text": the summary, "before": the id of the first message that it does not cover}.
// This file tracks the newest summary while a transcript is folded.
//
// It also tracks the "uncovered" tool calls, whose outcome the summary cannot know. For example, a call waits for an approval
// while the summary is written, and gets its result later. Such a call must stay in the prompt, even if it is older than
// "before".

// SummaryType is the activityType of a summary, and the field of the metadata that marks it in a prompt.
const SummaryType = "runlog.summary"

// NewestSummary is what a transcript knows about its newest summary. It is taken from the summary's
// event, not from the message that this event adds to the transcript. When a user edits the chat, that message can be copied into
// a branch of the conversation that the summary does not describe.
type NewestSummary struct {
	ID, Text, before string            // JSON strings, or "" without a summary. before is the first message that it does not cover
	Uncovered        map[string]bool   // the calls whose outcome the summary cannot know
	InterruptCalls   map[string]string // the call that each interrupt is about, by the interrupt's id
}

// SummaryID returns the messageId of an event, and whether the event is a summary.
func SummaryID(raw []byte) (id string, ok bool) {
	var f agui.Event
	if !f.Parse(raw) || !isSummaryEvent(&f) {
		return "", false
	}
	return string(f.Key(agui.FieldMessageID)), true
}

func isSummaryEvent(f *agui.Event) bool {
	hasText := func(name string) bool {
		value := scan.Field(f.Get(agui.FieldContent), name)
		return scan.IsString(value) && len(value) > len(`""`)
	}
	return f.Type == event.TypeActivitySnapshot && string(f.Key(agui.FieldActivityType)) == SummaryType && hasText("text") && hasText("before")
}

// apply updates s with the next event. The ids in the event have been made unique: see [uniqueIDs].
func (s *NewestSummary) apply(f *agui.Event, conv *conversation) {
	switch {
	case isSummaryEvent(f):
		content := f.Get(agui.FieldContent)
		s.ID, s.Text, s.before = string(f.Get(agui.FieldMessageID)), string(scan.Field(content, "text")), string(scan.Field(content, "before"))
		s.Uncovered = conv.openCalls()
	// Record which call each interrupt is about, for the case RUN_STARTED below.
	case f.Type == event.TypeRunFinished:
		interrupts := scan.Elements(scan.Field(f.Get(agui.FieldOutcome), "interrupts"))
		for v, ok := interrupts.Next(); ok; v, ok = interrupts.Next() {
			if call := scan.Field(v, "toolCallId"); scan.IsString(call) {
				put(&s.InterruptCalls, jsonbytes.GoString(scan.Field(v, "id")), string(jsonbytes.KeyBytes(call)))
			}
		}
	case s.ID == "": // without a summary, no call is uncovered
	case f.Type == event.TypeToolCallResult: // the result is newer than the summary
		put(&s.Uncovered, string(f.Key(agui.FieldToolCallID)), true)
	// A decision on an interrupt is newer than the summary, too. Its call may have a result already, and so not be uncovered yet:
	// after a tool has failed, its interrupt opens again.
	case f.Type == event.TypeRunStarted:
		decisions := scan.Elements(scan.Field(f.Get(agui.FieldInput), "resume"))
		for v, ok := decisions.Next(); ok; v, ok = decisions.Next() {
			if call, found := s.InterruptCalls[jsonbytes.GoString(scan.Field(v, "interruptId"))]; found {
				put(&s.Uncovered, call, true)
			}
		}
	}
}

// openCalls returns the calls without a result.
func (c *conversation) openCalls() (open map[string]bool) {
	for key := range c.calls {
		put(&open, key, true)
	}
	for e := c.head; e != nil; e = e.next {
		delete(open, jsonbytes.KeyOf(e.msg.ToolCallID))
	}
	return open
}

// summary writes s into a checkpoint of the fold.
func (e *encoder) summary(s *NewestSummary) {
	for _, text := range []string{s.ID, s.Text, s.before} {
		e.Text(text)
	}
	e.Uvarint(uint64(len(s.Uncovered)))
	for _, call := range sortedKeys(s.Uncovered) {
		e.Text(call)
	}
	e.Uvarint(uint64(len(s.InterruptCalls)))
	for _, id := range sortedKeys(s.InterruptCalls) {
		e.Text(id)
		e.Text(s.InterruptCalls[id])
	}
}

// summary reads what [encoder.summary] has written.
func (d *decoder) summary(s *NewestSummary) {
	s.ID, s.Text, s.before = d.jsonString(), d.jsonString(), d.jsonString()
	for range d.count() {
		put(&s.Uncovered, d.Text(), true)
	}
	for range d.count() {
		put(&s.InterruptCalls, d.Text(), d.Text())
	}
}
