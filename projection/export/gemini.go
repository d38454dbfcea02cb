package export

import (
	"cmp"
	"encoding/json"
	"path"
	"strings"
)

// geminiContent has the parts of neighbours with the same role, because all results of an answer must be in one content.
type geminiContent struct {
	role  string // as in Chat Completions
	parts []json.RawMessage
}

type geminiContents []geminiContent

// writeGemini returns the system instruction and the contents for Gemini. They follow from the messages for Chat Completions.
func writeGemini(turns []turn) (system string, out []json.RawMessage) {
	var (
		instructions []string
		contents     geminiContents
	)
	for _, t := range turns {
		if t.own != nil {
			contents.addAnswer(t)
			continue
		}
		left := t.exchanges
		for _, m := range openAITurn(t) {
			switch said, _ := m.Content.(string); m.Role {
			case "system", "developer":
				instructions = append(instructions, said)
			case "tool":
				contents.add(m.Role, functionResponse(texts("name", left[0].name), encode(said)))
				left = left[1:]
			default:
				contents.add(m.Role, geminiParts(m)...)
			}
		}
	}
	out = make([]json.RawMessage, len(contents))
	for i, c := range contents {
		role := "user"
		if c.role == "assistant" {
			role = "model"
		}
		out[i] = with(texts("role", role), "parts", array(c.parts...))
	}
	return strings.Join(instructions, "\n\n"), out
}

func (c *geminiContents) add(role string, parts ...json.RawMessage) {
	if n := len(*c); n > 0 && (*c)[n-1].role == role {
		(*c)[n-1].parts = append((*c)[n-1].parts, parts...)
	} else {
		*c = append(*c, geminiContent{role, parts})
	}
}

// functionResponse returns the part with a result. call has the members that name the call.
func functionResponse(call, output []byte) json.RawMessage {
	return with(nil, "functionResponse", with(call, "response", with(nil, "output", output)))
}

func geminiParts(m openAIMessage) (parts []json.RawMessage) {
	switch content := m.Content.(type) {
	case string:
		parts = append(parts, texts("text", content))
	case []openAIPart:
		for _, p := range content {
			parts = append(parts, geminiPart(p))
		}
	}
	for _, c := range m.ToolCalls {
		parts = append(parts, with(nil, "functionCall", with(texts("name", c.Function.Name), "args", []byte(c.Function.Arguments))))
	}
	return parts
}

var imageExtensions = map[string]string{".png": "image/png", ".gif": "image/gif", ".webp": "image/webp", ".heic": "image/heic", ".heif": "image/heif"}

func geminiPart(p openAIPart) json.RawMessage {
	switch source := p.source; {
	case !p.isAttachment():
		return texts("text", p.Text)
	case p.Audio != nil:
		return with(nil, "inlineData", texts("mimeType", "audio/"+p.Audio["format"], "data", p.Audio["data"]))
	case source.data != nil:
		return with(nil, "inlineData", texts("mimeType", source.mime, "data", source.base64()))
	case source.url != "": // Vertex AI requires a type
		file, _, _ := strings.Cut(strings.ToLower(source.url), "?")
		return with(nil, "fileData", texts("fileUri", source.url, "mimeType", cmp.Or(source.mime, imageExtensions[path.Ext(file)], "image/jpeg")))
	}
	return texts("text", "[a file that only OpenAI can read]")
}
