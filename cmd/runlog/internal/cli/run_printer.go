package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// Screen prints a run for people while it happens: text as it is streamed, one line for each complete tool
// call, and one for its result.
type Screen struct {
	w       io.Writer
	open    string            // the message whose text was printed last; empty after any other line
	midLine bool              // the current line is not empty
	halves  map[string]string // by message: the first half of a split surrogate pair, as its escape
	calls   map[string]*screenCall
	users   map[string]bool // ids of the user messages that have come as text events; see [Screen.custom]
}

type screenCall struct {
	name, args string
	withdrawn  bool
}

// NewScreen returns a screen that prints to w.
func NewScreen(w io.Writer) *Screen {
	return &Screen{w: w, halves: map[string]string{}, calls: map[string]*screenCall{}, users: map[string]bool{}}
}

// eventFields has the fields of an event that a [Screen] uses.
type eventFields struct {
	MessageID    string          `json:"messageId"`
	Role         string          `json:"role"`
	Delta        json.RawMessage `json:"delta"`
	ToolCallID   string          `json:"toolCallId"`
	ToolCallName string          `json:"toolCallName"`
	StepName     string          `json:"stepName"`
	Content      json.RawMessage `json:"content"`
	Metadata     json.RawMessage `json:"metadata"`
	Message      string          `json:"message"`
	Code         string          `json:"code"`
	Outcome      struct {
		Type string `json:"type"`
	} `json:"outcome"`
}

// withdraws reports whether an END event withdraws its message or call, which then no longer counts: see [Screen.endText].
func (v eventFields) withdraws() bool {
	var metadata map[string]json.RawMessage
	return json.Unmarshal(v.Metadata, &metadata) == nil && string(metadata[event.WithdrawnKey]) == "true"
}

// Show prints one event. Some events have nothing to print.
func (s *Screen) Show(r event.Record) {
	e, err := event.ParseEvent(r.Raw)
	var v eventFields
	if err != nil || json.Unmarshal(r.Raw, &v) != nil {
		return
	}
	switch e.Header.Type {
	case event.TypeTextMessageStart, event.TypeTextMessageContent, event.TypeTextMessageChunk:
		if v.Role == "user" {
			s.users[v.MessageID] = true
		}
		who := "assistant"
		if s.users[v.MessageID] {
			who = "user"
		}
		s.text(v.MessageID, who, v.Delta)
	case event.TypeCustom:
		s.custom(r.Raw)
	case event.TypeReasoningMessageContent, event.TypeReasoningMessageChunk:
		s.text(v.MessageID, "thinking", v.Delta)
	case event.TypeTextMessageEnd, event.TypeReasoningMessageEnd:
		s.endText(v)
	case event.TypeToolCallStart:
		s.calls[v.ToolCallID] = &screenCall{name: v.ToolCallName}
	case event.TypeToolCallArgs, event.TypeToolCallChunk:
		s.args(v)
	case event.TypeToolCallEnd:
		s.endCall(v)
	case event.TypeToolCallResult:
		s.result(v)
	case event.TypeStepStarted:
		s.line("· %s", v.StepName)
	case event.TypeRunFinished:
		s.line("✓ finished%s", outcome(v.Outcome.Type))
	case event.TypeRunError:
		s.line("✗ %s%s", v.Message, outcome(v.Code))
	}
}

// custom prints the CUSTOM events of runlog: what a run waits for, and the user messages that it has taken from its inbox. Such a
// message can have come as text events just before. It is then not printed again.
func (s *Screen) custom(raw []byte) {
	var v struct {
		Name  string
		Value struct {
			event.Wait
			Messages []client.Message
		}
	}
	if json.Unmarshal(raw, &v) != nil {
		return
	}
	switch v.Name {
	case event.WaitingEventName:
		s.line("… %s", Waits(event.Run{Wait: &v.Value.Wait}))
	case event.TakenEventName:
		for _, m := range v.Value.Messages {
			if !s.users[m.ID] {
				s.print(m.ID, OneLine(m.Role), cmp.Or(m.Text(), "(no text)"))
			}
			delete(s.users, m.ID)
		}
	}
}

func outcome(s string) string {
	if s == "" || s == "success" {
		return ""
	}
	return " (" + s + ")"
}

// text prints a delta after the earlier text of its message. If another message was printed in between, it
// starts a new line with a heading.
func (s *Screen) text(id, who string, delta json.RawMessage) {
	if text := s.join(id, delta); text != "" {
		s.print(id, who, text)
	}
}

func (s *Screen) print(id, who, text string) {
	switch {
	case s.open != id:
		s.newline()
		fmt.Fprintf(s.w, "%s: ", who)
	case !s.midLine:
		fmt.Fprintf(s.w, "%s … ", who) // a note interrupted this message
		text = strings.TrimPrefix(text, " ")
	}
	s.open, s.midLine = id, true
	io.WriteString(s.w, strings.ReplaceAll(Printable(text), "\n", "\n  "))
}

// endText ends a message. A host withdraws a message that a step has left unfinished, before that step runs again. The text cannot be
// removed from the screen, so endText prints a line about it.
func (s *Screen) endText(v eventFields) {
	delete(s.halves, v.MessageID)
	switch {
	case !v.withdraws():
	case s.open == v.MessageID:
		s.line("↺ the text above was withdrawn")
	default:
		s.line("↺ the text of message %s was withdrawn", v.MessageID)
	}
}

// endCall prints a complete call. A withdrawn one is never printed.
func (s *Screen) endCall(v eventFields) {
	if c := s.calls[v.ToolCallID]; c != nil {
		if c.withdrawn = v.withdraws(); !c.withdrawn {
			s.line("→ %s(%s)", c.name, c.args)
		}
	}
}

// join decodes a delta. A producer may split a surrogate pair over two deltas ("\ud83d" and "\ude00"). The
// first half is then kept until the second arrives.
func (s *Screen) join(id string, delta json.RawMessage) string {
	if len(delta) < 2 || delta[0] != '"' {
		return ""
	}
	body := s.halves[id] + string(delta[1:len(delta)-1])
	delete(s.halves, id)
	// An escape such as \ud83d has six bytes.
	if n := len(body) - 6; n >= 0 && highSurrogate(body[n:]) && !escaped(body, n) {
		s.halves[id] = body[n:]
		body = body[:n]
	}
	var text string
	if json.Unmarshal([]byte(`"`+body+`"`), &text) != nil {
		return ""
	}
	return text
}

// highSurrogate reports whether s is an escape from \ud800 to \udbff, which is the first half of a pair.
func highSurrogate(s string) bool {
	return s[0] == '\\' && s[1] == 'u' && (s[2] == 'd' || s[2] == 'D') && strings.IndexByte("89abAB", s[3]) >= 0
}

// escaped reports whether the backslash at s[i] is itself escaped.
func escaped(s string, i int) bool {
	n := 0
	for i > n && s[i-1-n] == '\\' {
		n++
	}
	return n%2 == 1
}

func (s *Screen) args(v eventFields) {
	c := s.calls[v.ToolCallID]
	if c == nil {
		c = &screenCall{name: v.ToolCallName}
		s.calls[v.ToolCallID] = c
	}
	// The prefix keeps the id of a call apart from the ids of messages in s.halves.
	c.args += s.join("call "+v.ToolCallID, v.Delta)
}

func (s *Screen) result(v eventFields) {
	name := v.ToolCallID
	if c := s.calls[v.ToolCallID]; c != nil {
		name = c.name
		delete(s.calls, v.ToolCallID)
		if c.withdrawn {
			return
		}
	}
	content := string(v.Content)
	var text string
	if json.Unmarshal(v.Content, &text) == nil {
		content = text
	}
	s.line("← %s%s: %s", name, failedMark(v.Metadata, ""), Shorten(content, 100))
}

// line prints a separate line. Its arguments come from events.
func (s *Screen) line(format string, args ...any) {
	s.newline()
	io.WriteString(s.w, OneLine(fmt.Sprintf(format, args...))+"\n")
	s.midLine, s.open = false, ""
}

// Note prints a line that is not part of the run, between empty lines. An open message can continue after it.
func (s *Screen) Note(text string) {
	s.newline()
	fmt.Fprintf(s.w, "\n%s\n\n", text)
}

func (s *Screen) newline() {
	if s.midLine {
		io.WriteString(s.w, "\n")
	}
	s.midLine = false
}

// Finish ends the last line.
func (s *Screen) Finish() { s.newline() }

// Interrupt ends the current line, so that the caller can print a line of its own.
func (s *Screen) Interrupt() {
	s.newline()
	s.open = ""
}
