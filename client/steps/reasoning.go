package steps

import (
	"strconv"
	"sync"
)

// Below, ids.reasoning(false) returns the current reasoning message. ids.reasoning(true) also ends it: see [messageIDs].

// Reasoning is like [Step.Text] for the step's reasoning message.
func (s *Step) Reasoning(delta string) {
	if delta != "" {
		s.live.write(s.ids.reasoning(false), delta)
	}
}

// SignReasoning ends the reasoning message, and stores its signature with the step's result. Call it as soon as a block of
// Anthropic's thinking has ended, also if the block has no text. [Prompt] gives Anthropic only signed reasoning. An empty
// signature has no effect.
func (s *Step) SignReasoning(signature string) {
	if signature == "" {
		return
	}
	message := s.ids.reasoning(true)
	s.live.begin(message, nil) // a block without text has not begun its message yet
	s.Emit(encode(fields{"type": "REASONING_ENCRYPTED_VALUE", "subtype": "message", "entityId": message.id, "encryptedValue": signature}))
}

// RedactedReasoning adds a reasoning message with the data of Anthropic's block redacted_thinking, for [Prompt].
func (s *Step) RedactedReasoning(data string) {
	// End the current reasoning message first, so that earlier reasoning without a signature stays a message of its own.
	s.ids.reasoning(true)
	// The data goes into the message's metadata, where the AI SDK has it. The JavaScript and Python packages do the same.
	s.live.begin(s.ids.reasoning(true), fields{"ai-sdk": fields{"providerMetadata": fields{"anthropic": fields{"redactedData": data}}}})
}

// messageIDs names the messages of an attempt. Reasoning that follows a signature begins a new pair of a reasoning message
// and an assistant message. So the transcript keeps the order of the model's blocks. If the first assistant message is "m",
// the pairs are "m-reasoning" with "m", then "m-1-reasoning" with "m-1", and so on.
type messageIDs struct {
	first string // of the first assistant message

	mu     sync.Mutex
	pair   int
	signed bool // the reasoning of this pair has ended
}

func (m *messageIDs) assistant() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.current()
}

// reasoning returns the message for further reasoning. If ends is true, the next call returns a new one.
func (m *messageIDs) reasoning(ends bool) span {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.signed {
		m.pair++
	}
	m.signed = ends
	return span{reasoningSpan, m.current() + "-reasoning"}
}

func (m *messageIDs) current() string {
	if m.pair == 0 {
		return m.first
	}
	return m.first + "-" + strconv.Itoa(m.pair)
}
