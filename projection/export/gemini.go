package export

import (
	"encoding/json"
	"slices"
	"strings"
)

// This file converts a conversation to a prompt for Gemini's generateContent API, which calls a message a "content". The input is a list of
// groups, each a message with its tool calls and their results. A group with an original is a reply that is sent as the model has written
// it: see [Reply]. Other groups are first flattened into [entry] values.

// geminiContent is one content. It joins neighbouring messages with the same role, because all results for a reply must be in one
// content.
type geminiContent struct {
	role  string // as in an entry
	parts []json.RawMessage
}

type geminiContents []geminiContent

// noSignature is Google's placeholder "skip_thought_signature_validator" in base64. Gemini attaches a signature of its reasoning
// to its tool calls. After the user's newest message, Gemini 3 rejects a reply whose first call has neither a signature nor this.
const noSignature = "c2tpcF90aG91Z2h0X3NpZ25hdHVyZV92YWxpZGF0b3I="

// writeGemini returns the system instruction and the contents for Gemini.
//
// alternate is [Options.Alternate]: placeholder messages make the user begin and the roles alternate. It also turns on
// noSignature. It is false for runs that began before command.LevelLifetimes, because their prompts must not change.
func writeGemini(groups []messageGroup, alternate bool) (system string, out []json.RawMessage) {
	var (
		instructions []string
		contents     geminiContents
	)
	userAt := newestUserMessage(groups)
	for i, g := range groups {
		if g.original != nil {
			contents.addReply(g)
			continue
		}
		for _, e := range g.entries() {
			switch e.role {
			case "system", "developer":
				instructions = append(instructions, e.text)
			case "tool":
				contents.add(e.role, functionResponse(stringObject("name", e.resultOf.name), encode(e.text)))
			default:
				parts := geminiParts(e)
				// The calls are the last parts. A flattened reply has no signature, so its first call gets the placeholder.
				if firstCall := len(parts) - len(e.calls); alternate && i > userAt && len(e.calls) > 0 {
					parts[firstCall] = withText(parts[firstCall], "thoughtSignature", noSignature)
				}
				contents.add(e.role, parts...)
			}
		}
	}
	out = convertAll(contents, geminiContent.encode)
	if alternate {
		out = withMissingTurns(out, geminiText)
	}
	return strings.Join(instructions, "\n\n"), out
}

// newestUserMessage returns the index of the user's last group, or -1.
func newestUserMessage(groups []messageGroup) int {
	for i, g := range slices.Backward(groups) {
		if g.role == "user" {
			return i
		}
	}
	return -1
}

func (c geminiContent) encode() json.RawMessage {
	role := "user"
	if c.role == "assistant" {
		role = "model"
	}
	return withField(stringObject("role", role), "parts", array(c.parts...))
}

func geminiText(role, text string) json.RawMessage {
	return geminiContent{role, []json.RawMessage{stringObject("text", text)}}.encode()
}

func (c *geminiContents) add(role string, parts ...json.RawMessage) {
	if n := len(*c); n > 0 && (*c)[n-1].role == role {
		(*c)[n-1].parts = append((*c)[n-1].parts, parts...)
	} else {
		*c = append(*c, geminiContent{role, parts})
	}
}

// functionResponse returns the part with a result. call has the fields that name the call.
func functionResponse(call, output []byte) json.RawMessage {
	return withField(nil, "functionResponse", withField(call, "response", withField(nil, "output", output)))
}

func geminiParts(e entry) []json.RawMessage {
	parts := convertAll(e.parts, geminiPart)
	if e.text != "" {
		parts = append(parts, stringObject("text", e.text))
	}
	for _, c := range e.calls {
		parts = append(parts, withField(nil, "functionCall", withField(stringObject("name", c.name), "args", c.input)))
	}
	return parts
}

// geminiTypes are the MIME types that Gemini reads, beside audio, video and text.
var geminiTypes = []string{"application/pdf", "image/png", "image/jpeg", "image/gif", "image/webp", "image/heic", "image/heif"}

func geminiReads(mime string) bool {
	return strings.HasPrefix(mime, "audio/") || strings.HasPrefix(mime, "video/") || slices.Contains(geminiTypes, mime)
}

// geminiAccepts reports whether Gemini gets an attachment as a part of its own. Without an address, these are the attachments
// that OpenAI's Chat Completions takes (chatAccepts), and inline data of a type that Gemini reads.
func geminiAccepts(p part) bool {
	if address := geminiAddress(p); address != "" {
		// typeAt returns the declared MIME type, or guesses it from the address. It is "" for a document of an unknown type.
		mime := p.typeAt(address)
		return geminiReads(mime) || isTextType(mime) || mime == "" && p.kind == "document"
	}
	return chatAccepts(p) || p.data != nil && geminiReads(p.mime)
}

// geminiAddress returns where Gemini finds an attachment: its id in Google's file storage, or its URL. It is "" if it has none.
func geminiAddress(p part) string {
	if p.provider == "google" || p.provider == "gemini" {
		return p.fileID
	}
	return p.url
}

// geminiPart converts a text, or an attachment that geminiAccepts has accepted.
func geminiPart(p part) json.RawMessage {
	switch address := geminiAddress(p); {
	// Inline audio in a format that Chat Completions takes. openAIAudio has the format's short name for each MIME type.
	case p.isChatAudio():
		return withField(nil, "inlineData", stringObject("mimeType", "audio/"+openAIAudio[p.mime], "data", p.base64()))
	case p.kind == "text":
		return stringObject("text", p.text)
	case p.data != nil:
		return withField(nil, "inlineData", stringObject("mimeType", p.mime, "data", p.base64()))
	// The attachment has neither data nor an address, only an id in OpenAI's file storage.
	case address == "":
		return stringObject("text", "[a file that only OpenAI can read]")
	case p.typeAt(address) == "":
		return withField(nil, "fileData", stringObject("fileUri", address))
	default: // Vertex AI requires a type
		return withField(nil, "fileData", stringObject("fileUri", address, "mimeType", p.typeAt(address)))
	}
}
