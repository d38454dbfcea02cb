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

// texts has what the people and models of a run have said. All methods of a nil value do nothing, so no text gets into a span.
type texts struct {
	input   []message
	open    map[string]*joined // the assistant's messages, by id
	chunk   string             // the id of the last TEXT_MESSAGE_CHUNK that had one
	said    []part             // since the last step has ended
	answer  *joined            // the newest message
	told    map[string]string  // instructions, by their digest
	failure string             // the message of the agent's exception
	joined  int                // bytes of deltas that were kept
	sent    int                // bytes in spans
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

// joined has the insides of JSON strings. They are decoded together, because a character can be split between two deltas.
type joined []byte

func (j joined) String() string { return string(scan.Text(j)) }

func newTexts() *texts { return &texts{open: map[string]*joined{}, told: map[string]string{}} }

// join adds the delta of an event.
func (t *texts) join(to *joined, raw []byte) {
	if t == nil || len(*to) > 2*maxTextBytes || t.joined > 2*maxTextsBytes {
		return
	}
	if delta := scan.Member(raw, "delta"); scan.IsString(delta) {
		*to, t.joined = append(*to, delta[1:len(delta)-1]...), t.joined+len(delta)
	}
}

func (t *texts) add(raw []byte, kind string) {
	if t == nil {
		return
	}
	switch id := textIn(raw, "messageId"); kind {
	case "RUN_STARTED":
		t.readInput(scan.Member(raw, "input"))
	case "TEXT_MESSAGE_START":
		if role := textIn(raw, "role"); role == "" || role == "assistant" {
			t.open[id] = new(joined)
		}
	case "TEXT_MESSAGE_CONTENT":
		if text := t.open[id]; text != nil {
			t.join(text, raw)
		}
	case "TEXT_MESSAGE_CHUNK":
		if id != "" && id != t.chunk || t.answer == nil {
			t.chunk, t.answer = id, new(joined)
		}
		t.join(t.answer, raw)
	case "TEXT_MESSAGE_END":
		if text := t.open[id]; text != nil && len(*text) > 0 && !isWithdrawal(raw) {
			t.answer, t.said = text, append(t.said, textPart(text.String()))
		}
		delete(t.open, id)
	}
}

// readInput keeps the messages after the assistant's last one. The others belong to earlier runs. A job has none, and its whole
// input counts.
func (t *texts) readInput(input []byte) {
	messages := elements(scan.Member(input, "messages"))
	if len(messages) == 0 && len(input) > len("{}") {
		t.input = []message{{Role: "user", Parts: []part{textPart(string(input))}}}
	}
	for _, m := range messages {
		role, content := textIn(m, "role"), scan.Member(m, "content")
		var parts []part
		if scan.IsString(content) {
			parts = append(parts, textPart(textOf(content)))
		}
		for _, p := range elements(content) { // without files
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

func (t *texts) noteCall(c *call) {
	if t != nil && len(t.said) < maxSpans {
		t.said = append(t.said, part{Type: "tool_call", ID: c.id, Name: c.name, Arguments: cut(c.arguments.String(), maxTextBytes)})
	}
}

func (t *texts) noteFailure(message string) {
	if t != nil {
		t.failure = message
	}
}

// takeSaid returns the messages and calls of the step whose record follows. They end in the same append.
func (t *texts) takeSaid() (said []part) {
	if t != nil {
		said, t.said = t.said, nil
	}
	return said
}

// set adds an attribute with a text.
func (t *texts) set(s *Span, key, text string) {
	if t != nil && text != "" {
		t.setWhole(s, key, cut(text, maxTextBytes))
	}
}

func (t *texts) setWhole(s *Span, key, text string) {
	if t.sent+len(text) <= maxTextsBytes {
		s.Attributes, t.sent = append(s.Attributes, Attribute{key, text}), t.sent+len(text)
	}
}

func (t *texts) setMessages(s *Span, key string, messages []message) {
	if len(messages) > 0 {
		text, _ := json.Marshal(messages) // texts cannot fail
		t.setWhole(s, key, string(text))
	}
}

func (t *texts) setMessage(s *Span, text string) {
	if t != nil {
		s.Message = cut(text, 4*maxNameBytes)
	}
}

// instructionsIn returns what a step record says that a model was told. Only the first record with a digest has the text.
func (t *texts) instructionsIn(content []byte) string {
	if t == nil {
		return ""
	}
	digest := textIn(content, "digest")
	if text := textIn(content, "instructions"); text != "" && t.joined <= 2*maxTextsBytes {
		t.told[digest] = cut(text, maxTextBytes)
		t.joined += len(t.told[digest])
	}
	return t.told[digest]
}

func (t *texts) setInstructions(s *Span, told string) {
	if t != nil && told != "" {
		text, _ := json.Marshal([]part{{Type: "text", Content: told}}) // texts cannot fail
		t.setWhole(s, "gen_ai.system_instructions", string(text))
	}
}

// setOutput adds the answer of a model.
func (t *texts) setOutput(s *Span, said []part) {
	if t == nil || len(said) == 0 {
		return
	}
	reason := "stop"
	if said[len(said)-1].Type == "tool_call" {
		reason = "tool_call"
	}
	t.setMessages(s, "gen_ai.output.messages", []message{{"assistant", said, reason}})
}

// setConversation adds the question and the answer of a run, and the message of the agent's exception.
func (t *texts) setConversation(s *Span, result []byte, status event.Status) {
	if t == nil {
		return
	}
	t.setMessages(s, "gen_ai.input.messages", t.input)
	t.set(s, "runlog.result", string(result))
	reason := "stop"
	if status == event.StatusFailed || status == event.StatusLost {
		reason = "error"
		t.setMessage(s, cmp.Or(t.failure, s.Message))
	}
	if t.answer != nil {
		t.setMessages(s, "gen_ai.output.messages", []message{{"assistant", []part{textPart(t.answer.String())}, reason}})
	}
}
