package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// summaryType is the activityType of a summary, and the member of the metadata that marks it in a [ShortConversation].
const summaryType = "runlog.summary"

// newestSummary is what a transcript knows about its newest summary. It comes from the event and not from the message, because an
// edit can copy the message into a branch that it does not describe.
type newestSummary struct {
	id, text, before string            // JSON strings. They are "" if there is no summary
	uncovered        map[string]bool   // the calls whose outcome the summary cannot know
	questions        map[string]string // the calls that interrupts have asked about, by interrupt
}

// SummaryID returns the messageId of an event, and whether the event is a summary.
func SummaryID(raw []byte) (id string, ok bool) {
	var f fields
	if !f.parse(raw) || !f.isSummary() {
		return "", false
	}
	return string(f.key(fMessageID)), true
}

func (f *fields) isSummary() bool {
	hasText := func(name string) bool {
		value := scan.Member(f.get(fContent), name)
		return scan.IsString(value) && len(value) > len(`""`)
	}
	return f.typ == event.TypeActivitySnapshot && string(f.key(fActivityType)) == summaryType && hasText("text") && hasText("before")
}

// take processes an event whose ids are unique.
func (s *newestSummary) take(f *fields, conv *conversation) {
	switch {
	case f.isSummary():
		content := f.get(fContent)
		s.id, s.text, s.before = string(f.get(fMessageID)), string(scan.Member(content, "text")), string(scan.Member(content, "before"))
		s.uncovered = conv.openCalls()
	case f.typ == event.TypeRunFinished:
		interrupts := scan.Elements(scan.Member(f.get(fOutcome), "interrupts"))
		for v, ok := interrupts.Next(); ok; v, ok = interrupts.Next() {
			if call := scan.Member(v, "toolCallId"); scan.IsString(call) {
				put(&s.questions, goString(scan.Member(v, "id")), string(keyBytes(call)))
			}
		}
	case s.id == "":
	case f.typ == event.TypeToolCallResult:
		put(&s.uncovered, string(f.key(fToolCallID)), true)
	case f.typ == event.TypeRunStarted: // after a failed tool, its question opens again although the call has a result
		answers := scan.Elements(scan.Member(f.get(fInput), "resume"))
		for v, ok := answers.Next(); ok; v, ok = answers.Next() {
			if call, asked := s.questions[goString(scan.Member(v, "interruptId"))]; asked {
				put(&s.uncovered, call, true)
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
		delete(open, keyOf(e.msg.toolCallID))
	}
	return open
}

func (e *encoder) summary(s *newestSummary) {
	for _, text := range []string{s.id, s.text, s.before} {
		e.Text(text)
	}
	e.Uvarint(uint64(len(s.uncovered)))
	for _, call := range sortedKeys(s.uncovered) {
		e.Text(call)
	}
	e.Uvarint(uint64(len(s.questions)))
	for _, id := range sortedKeys(s.questions) {
		e.Text(id)
		e.Text(s.questions[id])
	}
}

func (d *decoder) summary(s *newestSummary) {
	s.id, s.text, s.before = d.raw(), d.raw(), d.raw()
	for range d.count() {
		put(&s.uncovered, d.Text(), true)
	}
	for range d.count() {
		put(&s.questions, d.Text(), d.Text())
	}
}
