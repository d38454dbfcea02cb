package export

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
)

// Format names the API of a provider.
type Format string

// The formats are those of Chat Completions, Responses, Anthropic's Messages and Gemini's generateContent.
const (
	FormatOpenAI    Format = "openai"
	FormatResponses Format = "responses"
	FormatAnthropic Format = "anthropic"
	FormatGemini    Format = "gemini"
)

// form describes a format. A piece is one of the objects that an answer consists of: a message, an item, a block or a part.
type form struct {
	maxID int
	write func(turns []turn, alternate bool) (system string, out []json.RawMessage)
	// takes reports whether an attachment is a part of its own in an [entry]. Other attachments become text.
	takes func(part) bool

	stored      string // the format in a step record
	modelInPath bool   // an address can name the model
	callID      string // the member of a call that has its id
	// pieces reads the value of a step record. It leaves out what a prompt may not have.
	pieces func(value []byte) []json.RawMessage
	// shown returns what the transcript has of a piece: its text, as the body of a JSON string, and its calls of functions.
	shown func(piece json.RawMessage) (text []byte, calls []json.RawMessage)
	// complete adapts the restored answers to the rest of the prompt. It can be nil.
	complete func([]turn)
}

var forms = map[Format]form{
	FormatOpenAI: {maxID: openAIMaxID, write: writeOpenAI, takes: chatTakes, stored: "chat", callID: "id", pieces: chatPieces, shown: chatShown},
	FormatResponses: {
		maxID: openAIMaxID, write: writeResponses, takes: responsesTakes, stored: "responses", callID: "call_id",
		pieces: responsesPieces, shown: responsesShown, complete: completeResponses,
	},
	FormatAnthropic: {
		maxID: anthropicMaxID, write: writeAnthropic, stored: "anthropic", modelInPath: true, callID: "id",
		pieces: anthropicPieces, shown: anthropicShown, complete: completeAnthropic,
	},
	FormatGemini: {
		maxID: openAIMaxID, write: writeGemini, takes: geminiTakes, stored: "gemini", modelInPath: true, callID: "id",
		pieces: geminiPieces, shown: geminiShown, complete: completeGemini,
	},
}

// Prompt is a conversation in the form of a provider's API.
type Prompt struct {
	// System is the text of the system and developer messages, for Anthropic and Gemini.
	System string
	// Messages are also the input of Responses, and the contents of Gemini. They can share bytes with [Options.Answers].
	Messages []json.RawMessage
	// Pictures has the ids of the activities whose pictures are shown in a message of the user.
	Pictures []string
}

// Options adapt a prompt to one model.
type Options struct {
	// Answers replace the messages that show them. They must have the format of the prompt.
	Answers []Answer
	// LeftOut has the attachments that a note replaces. A key is the first 4 bytes of the SHA-256 of a message's id in hex,
	// a dot, and the index of the part.
	LeftOut map[string]bool
	// Alternate makes the user begin, and the roles take turns. A note stands for each missing answer.
	Alternate bool
	// ChatFilesOnly gives Responses and Gemini only the attachments that Chat Completions takes.
	ChatFilesOnly bool
	// AfterSummary says that the first message of the assistant can be the note that follows a summary.
	AfterSummary bool
}

// Convert returns messages in one of the four formats.
//
// messages must be those of an envelope: the arguments of each call are valid JSON, and a message with calls is followed
// by one result for each call, in the same order. The content of an activity is absent, or a list with a picture that
// the model has made.
func Convert(messages []json.RawMessage, format Format, o Options) (p Prompt) {
	f := forms[format]
	if o.ChatFilesOnly {
		f.takes = chatTakes
	}
	turns := f.restore(turnsOf(messages, f.maxID), o.Answers)
	turns = slices.DeleteFunc(turns, func(t turn) bool { return t.role == "activity" && !slices.ContainsFunc(t.parts(), part.isImage) })
	for i := range turns {
		t := &turns[i]
		t.takes = f.takes
		if len(o.LeftOut) > 0 {
			sum := sha256.Sum256([]byte(t.id))
			t.isLeftOut = func(part int) bool { return o.LeftOut[fmt.Sprintf("%x.%d", sum[:4], part)] }
		}
		if t.role == "activity" { // only the user's messages take pictures in all formats
			t.role, t.content = "user", array(first(t.content), texts("type", "text", "text", "[The assistant has made this picture.]"))
			p.Pictures = append(p.Pictures, t.id)
		}
	}
	p.System, p.Messages = f.write(turns, o.Alternate)
	if o.AfterSummary && format == FormatOpenAI {
		addEmptyReasoning(p.Messages, o.Answers)
	}
	return p
}
