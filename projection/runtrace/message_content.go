package runtrace

import (
	"cmp"
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// Tracing tools reject large spans, so texts are cut.
const (
	maxTextBytes  = 16 << 10 // of one text
	maxTextsBytes = 4 << 20  // of one run
)

// spanTexts collects the texts of a run for its spans: user messages, replies, instructions and errors. A trace without texts
// uses a nil *spanTexts, which collects nothing and adds nothing to a span.
type spanTexts struct {
	input        []message
	open         map[string]*joinedDeltas // the assistant's messages, by id
	chunk        string                   // the id of the last TEXT_MESSAGE_CHUNK that had one
	output       []part                   // the messages and calls since the last step has ended
	reply        *joinedDeltas            // the newest message
	instructions map[string]string        // instructions, by their digest
	failure      string                   // the message of the agent's exception
	keptBytes    int                      // bytes of deltas that were kept
	spanBytes    int                      // bytes in spans
}

// message and part have the JSON of gen_ai.input.messages and gen_ai.output.messages.
type message struct {
	Role         string `json:"role"`
	Parts        []part `json:"parts"`
	FinishReason string `json:"finish_reason,omitempty"`
}

type part struct {
	Type      string `json:"type"`
	Content   string `json:"content,omitempty"`
	ID        string `json:"id,omitempty"`
	Name      string `json:"name,omitempty"`
	Arguments string `json:"arguments,omitempty"`
}

func textPart(text string) part { return part{Type: "text", Content: cut(text, maxTextBytes)} }

// joinedDeltas has the bodies of JSON strings. They are decoded together, because a character can be split between two deltas.
type joinedDeltas []byte

func (j joinedDeltas) String() string { return string(scan.Text(j)) }

func newTexts() *spanTexts {
	return &spanTexts{open: map[string]*joinedDeltas{}, instructions: map[string]string{}}
}

// join adds the delta of an event to a text. It stops at twice the limits, which leaves room for the escapes of JSON.
func (t *spanTexts) join(to *joinedDeltas, raw []byte) {
	if t == nil || len(*to) > 2*maxTextBytes || t.keptBytes > 2*maxTextsBytes {
		return
	}
	if delta := scan.Field(raw, "delta"); scan.IsString(delta) {
		*to, t.keptBytes = append(*to, delta[1:len(delta)-1]...), t.keptBytes+len(delta)
	}
}

// add reads an event. kind is its type.
func (t *spanTexts) add(raw []byte, kind string) {
	if t == nil {
		return
	}
	switch id := textIn(raw, "messageId"); kind {
	case "RUN_STARTED":
		t.readInput(scan.Field(raw, "input"))
	case "TEXT_MESSAGE_START":
		if role := textIn(raw, "role"); role == "" || role == "assistant" {
			t.open[id] = new(joinedDeltas)
		}
	case "TEXT_MESSAGE_CONTENT":
		if text := t.open[id]; text != nil {
			t.join(text, raw)
		}
	case "TEXT_MESSAGE_CHUNK":
		// A chunk with a new id begins a message. A chunk without an id continues the last one.
		if id != "" && id != t.chunk || t.reply == nil {
			t.chunk, t.reply = id, new(joinedDeltas)
		}
		t.join(t.reply, raw)
	case "TEXT_MESSAGE_END":
		// A host withdraws the unfinished message of a step that was cut off. Such a message is no reply.
		if text := t.open[id]; text != nil && len(*text) > 0 && !isWithdrawal(raw) {
			t.reply, t.output = text, append(t.output, textPart(text.String()))
		}
		delete(t.open, id)
	}
}

// readInput keeps the messages after the assistant's last one. The others belong to earlier runs. The input of a job has no messages,
// and its whole JSON counts as one user message.
func (t *spanTexts) readInput(input []byte) {
	messages := elements(scan.Field(input, "messages"))
	if len(messages) == 0 && len(input) > len("{}") {
		t.input = []message{{Role: "user", Parts: []part{textPart(string(input))}}}
	}
	for _, m := range messages {
		role, content := textIn(m, "role"), scan.Field(m, "content")
		var parts []part
		if scan.IsString(content) {
			parts = append(parts, textPart(textOf(content)))
		}
		for _, p := range elements(content) { // content can also be a list of parts. Only those with a text are kept
			if text := textIn(p, "text"); text != "" {
				parts = append(parts, textPart(text))
			}
		}
		if role == "assistant" {
			t.input = nil
		} else if parts != nil {
			t.input = append(t.input, message{Role: role, Parts: parts})
		}
	}
}

// recordCall adds a tool call to the output of the current step. maxSpans, the limit for spans, also limits this list.
func (t *spanTexts) recordCall(c *call) {
	if t != nil && len(t.output) < maxSpans {
		t.output = append(t.output, part{Type: "tool_call", ID: c.id, Name: c.name, Arguments: cut(c.arguments.String(), maxTextBytes)})
	}
}

func (t *spanTexts) recordFailure(message string) {
	if t != nil {
		t.failure = message
	}
}

// popOutput returns and clears the messages and calls since the last step has ended. It is called at the record that ends a step.
// A host writes the end of a step's messages in the same append as that record, so they belong to this step.
func (t *spanTexts) popOutput() (output []part) {
	if t != nil {
		output, t.output = t.output, nil
	}
	return output
}

// set adds an attribute with a text.
func (t *spanTexts) set(s *Span, key, text string) {
	if t != nil && text != "" {
		t.setWhole(s, key, cut(text, maxTextBytes))
	}
}

// setWhole adds an attribute without cutting it, unless the texts of the run would exceed their limit.
func (t *spanTexts) setWhole(s *Span, key, text string) {
	if t.spanBytes+len(text) <= maxTextsBytes {
		s.Attributes, t.spanBytes = append(s.Attributes, Attribute{key, text}), t.spanBytes+len(text)
	}
}

func (t *spanTexts) setMessages(s *Span, key string, messages []message) {
	if len(messages) > 0 {
		text, _ := json.Marshal(messages) // a value with only strings cannot fail
		t.setWhole(s, key, string(text))
	}
}

// setErrorMessage sets the error message of a failed span. It may be four times as long as a name.
func (t *spanTexts) setErrorMessage(s *Span, text string) {
	if t != nil {
		s.Message = cut(text, 4*maxNameBytes)
	}
}

// instructionsIn returns a model's instructions from a step record. Records name instructions by a digest. Only the first record
// with a digest has the text, so the text is kept for the later ones.
func (t *spanTexts) instructionsIn(content []byte) string {
	if t == nil {
		return ""
	}
	digest := textIn(content, "digest")
	if text := textIn(content, "instructions"); text != "" && t.keptBytes <= 2*maxTextsBytes {
		t.instructions[digest] = cut(text, maxTextBytes)
		t.keptBytes += len(t.instructions[digest])
	}
	return t.instructions[digest]
}

func (t *spanTexts) setInstructions(s *Span, instructions string) {
	if t != nil && instructions != "" {
		text, _ := json.Marshal([]part{{Type: "text", Content: instructions}}) // a value with only strings cannot fail
		t.setWhole(s, "gen_ai.system_instructions", string(text))
	}
}

// setOutput adds the reply of a model.
func (t *spanTexts) setOutput(s *Span, output []part) {
	if t == nil || len(output) == 0 {
		return
	}
	reason := "stop"
	if output[len(output)-1].Type == "tool_call" {
		reason = "tool_call"
	}
	t.setMessages(s, "gen_ai.output.messages", []message{{"assistant", output, reason}})
}

// setConversation adds the input and the reply of a run, and the message of the agent's exception.
func (t *spanTexts) setConversation(s *Span, result []byte, status event.Status) {
	if t == nil {
		return
	}
	t.setMessages(s, "gen_ai.input.messages", t.input)
	t.set(s, "runlog.result", string(result))
	reason := "stop"
	if status == event.StatusFailed || status == event.StatusLost {
		reason = "error"
		t.setErrorMessage(s, cmp.Or(t.failure, s.Message))
	}
	if t.reply != nil {
		t.setMessages(s, "gen_ai.output.messages", []message{{"assistant", []part{textPart(t.reply.String())}, reason}})
	}
}
