package export

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
)

// This file has [Convert], which turns AG-UI messages into a prompt for one provider's API, and the table of what differs between
// the providers. Convert works in three stages:
//
//  1. It joins each message with its tool calls and their results into a [messageGroup].
//  2. It "restores" the model's replies. The record of a model's step has the reply as the provider has sent it (a [Reply]),
//     with signatures and reasoning that the transcript lacks. That original replaces the messages that show it.
//  3. The format's writer turns the groups into the provider's JSON.
//
// An activity is an AG-UI message with the role "activity". Here it matters only if it has a picture that the model has made.

// Format names the API of a provider.
type Format string

// The formats are those of Chat Completions, Responses, Anthropic's Messages and Gemini's generateContent.
const (
	FormatOpenAI    Format = "openai"
	FormatResponses Format = "responses"
	FormatAnthropic Format = "anthropic"
	FormatGemini    Format = "gemini"
)

// formatSpec describes a format. A piece is one of the objects that a reply consists of: a message, an item, a block or a part.
type formatSpec struct {
	maxID int // the limit for the length of a call's id
	// write returns the system text and the messages of a prompt. alternate is [Options.Alternate].
	write func(groups []messageGroup, alternate bool) (system string, out []json.RawMessage)
	// accepts reports whether the format can carry an attachment, such as an image or a PDF, as a part of a message. Other
	// attachments become text.
	accepts func(part) bool

	stored      string // the name of the format in the record of a model's step
	modelInPath bool   // the URL of a request can name the model
	callID      string // the field of a call that has its id
	// pieces reads the value of a step record. It leaves out what a prompt may not have.
	pieces func(value []byte) []json.RawMessage
	// visible returns what the transcript has of a piece: its text, as the body of a JSON string, and its calls of functions.
	visible func(piece json.RawMessage) (text []byte, calls []json.RawMessage)
	// complete adapts the restored replies to the rest of the prompt. It can be nil.
	complete func([]messageGroup)
}

var formatSpecs = map[Format]formatSpec{
	FormatOpenAI: {maxID: openAIMaxID, write: writeOpenAI, accepts: chatAccepts, stored: "chat", callID: "id", pieces: chatPieces, visible: chatVisible},
	FormatResponses: {
		maxID: openAIMaxID, write: writeResponses, accepts: responsesAccepts, stored: "responses", callID: "call_id",
		pieces: responsesPieces, visible: responsesVisible, complete: completeResponses,
	},
	FormatAnthropic: {
		maxID: anthropicMaxID, write: writeAnthropic, stored: "anthropic", modelInPath: true, callID: "id",
		pieces: anthropicPieces, visible: anthropicVisible, complete: completeAnthropic,
	},
	FormatGemini: {
		maxID: openAIMaxID, write: writeGemini, accepts: geminiAccepts, stored: "gemini", modelInPath: true, callID: "id",
		pieces: geminiPieces, visible: geminiVisible, complete: completeGemini,
	},
}

// Prompt is a conversation in the form of a provider's API.
type Prompt struct {
	// System is the text of the system and developer messages, for Anthropic and Gemini.
	System string
	// Messages are also the input of Responses, and the contents of Gemini. They can share bytes with [Options.Replies].
	Messages []json.RawMessage
	// Pictures has the ids of the activities whose pictures are shown in a message of the user.
	Pictures []string
}

// Options adapt a prompt to one model.
type Options struct {
	// Replies are stored replies. They replace the messages that show them, and must have the format of the prompt.
	Replies []Reply
	// LeftOut has the attachments that a model has rejected, and that a short text replaces. A key is the first 4 bytes of the SHA-256 of a
	// message's id in hex, a dot, and the index of the content part.
	LeftOut map[string]bool
	// Alternate makes the user begin, and the roles alternate. It inserts a placeholder for each missing reply.
	Alternate bool
	// ChatFilesOnly gives Responses and Gemini only the attachments that Chat Completions takes.
	ChatFilesOnly bool
	// AfterSummary says that the first assistant message can be the short reply that runlog adds after a summary.
	AfterSummary bool
}

// Convert returns messages in one of the four formats.
//
// messages must be those of an envelope, which is a thread's transcript as it is prepared for a new run. There, the arguments of
// each call are valid JSON, and a message with calls is followed by one result for each call, in the same order. The content of
// an activity is absent, or a list with a picture that the model has made.
func Convert(messages []json.RawMessage, format Format, o Options) (p Prompt) {
	f := formatSpecs[format]
	if o.ChatFilesOnly {
		f.accepts = chatAccepts
	}
	groups := f.restore(groupsOf(messages, f.maxID), o.Replies)
	groups = slices.DeleteFunc(groups, func(g messageGroup) bool {
		return g.role == "activity" && !slices.ContainsFunc(g.parts(), part.isImage)
	})
	for i := range groups {
		g := &groups[i]
		g.accepts = f.accepts
		if len(o.LeftOut) > 0 {
			sum := sha256.Sum256([]byte(g.id))
			g.isLeftOut = func(part int) bool { return o.LeftOut[fmt.Sprintf("%x.%d", sum[:4], part)] }
		}
		if g.role == "activity" { // only the user's messages take pictures in all formats
			g.role, g.content = "user", array(firstObject(g.content), stringObject("type", "text", "text", "[The assistant has made this picture.]"))
			p.Pictures = append(p.Pictures, g.id)
		}
	}
	p.System, p.Messages = f.write(groups, o.Alternate)
	// DeepSeek can require reasoning_content in each assistant message, and runlog's own reply after a summary has none.
	if o.AfterSummary && format == FormatOpenAI {
		addEmptyReasoning(p.Messages, o.Replies)
	}
	return p
}
