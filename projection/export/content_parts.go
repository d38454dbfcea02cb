package export

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/event/scan"
)

// The content of an AG-UI message is a string, or a list of parts: texts and attachments. This file decodes both into [part] values, from
// which the writers of all formats work. It also turns an attachment into text, for a model that cannot read it.

// part is a text or an attachment in the content of a message. An attachment has at most one of data, url and fileID.
type part struct {
	kind             string // "text", "image", "audio", "video", "document", or a type that AG-UI does not define
	text             string
	mime, filename   string
	data             []byte
	url              string // http or https
	provider, fileID string // a file that a provider stores
	leftOut          bool   // a model has rejected it
}

// leftOutNote replaces an attachment that a model has rejected.
const leftOutNote = "[left out: an attachment that could not be read]"

func textPart(s string) part { return part{kind: "text", text: s} }

// parts returns the content without blank texts, which providers reject. The error of a result is its last text.
func (m *message) parts() []part {
	// all[0] is the content if that is a string, and blank if it is a list. So len(all)-1 is the index of the next list element.
	all := []part{textPart(text(m.content))}
	elements := scan.Elements(m.content)
	for v, ok := elements.Next(); ok; v, ok = elements.Next() {
		p := decodePart(v)
		p.leftOut = m.isLeftOut != nil && m.isLeftOut(len(all)-1)
		all = append(all, p)
	}
	// Add the error unless the text has it already. Without an error, errorText is "", which every text contains.
	if !strings.Contains(all[0].text, m.errorText) {
		all = append(all, textPart("Error: "+m.errorText))
	}
	return slices.DeleteFunc(all, func(p part) bool { return p.kind == "text" && strings.TrimSpace(p.text) == "" })
}

func decodePart(raw []byte) part { return decodePartWith(raw, fromBase64) }

// decodePartWith decodes a part, and calls dataOf to decode the base64 of an attachment.
func decodePartWith(raw []byte, dataOf func(string) []byte) part {
	source := field(raw, "source")
	p := part{
		kind: cmp.Or(text(raw, "type"), "part"), text: text(raw, "text"),
		mime: text(source, "mimeType"), filename: text(raw, "metadata", "filename"),
	}
	value, from := text(source, "value"), text(source, "type")
	head, data, _ := strings.Cut(value, ";base64,")
	switch {
	case from == "file":
		p.provider, p.fileID = text(source, "provider"), value
	case strings.HasPrefix(head, "data:"):
		p.mime, p.data = cmp.Or(head[len("data:"):], p.mime), dataOf(data)
	case from == "data":
		p.data = dataOf(value)
	case strings.HasPrefix(value, "https://"), strings.HasPrefix(value, "http://"):
		p.url = value
	case strings.HasPrefix(value, "gs://"):
		p.provider, p.fileID = "google", value
	}
	p.mime, _, _ = strings.Cut(strings.ToLower(p.mime), ";")
	if p.kind == "image" {
		p.mime = imageType(p.mime, p.data)
	}
	return p
}

var standardAlphabet = strings.NewReplacer("-", "+", "_", "/", "=", "", " ", "")

// fromBase64 accepts both alphabets, with or without padding. It returns nil for other text.
func fromBase64(s string) []byte {
	data, err := base64.RawStdEncoding.DecodeString(standardAlphabet.Replace(s))
	if err != nil || len(data) == 0 {
		return nil
	}
	return data
}

// imageType prefers the type that the first bytes show, because Anthropic rejects an image that has another one.
func imageType(declared string, data []byte) string {
	switch head := string(data[:min(len(data), 12)]); {
	case strings.HasPrefix(head, "\x89PNG"):
		return "image/png"
	case strings.HasPrefix(head, "GIF8"):
		return "image/gif"
	case strings.HasPrefix(head, "RIFF") && strings.HasSuffix(head, "WEBP"):
		return "image/webp"
	case strings.HasPrefix(head, "\xff\xd8\xff"), declared == "image/jpg":
		return "image/jpeg"
	}
	return declared
}

// isImage reports whether the part is an image in a format that both OpenAI and Anthropic read. An image URL without a type counts too.
func (p part) isImage() bool {
	known := slices.Contains([]string{"image/png", "image/jpeg", "image/gif", "image/webp"}, p.mime)
	return p.kind == "image" && (p.data != nil && known || p.url != "" && (known || p.mime == ""))
}

func (p part) isPDF() bool { return p.kind == "document" && p.mime == "application/pdf" }

func (p part) base64() string { return base64.StdEncoding.EncodeToString(p.data) }

// asURL returns the URL of an attachment, or its data as a URL.
func (p part) asURL() string { return cmp.Or(p.url, "data:"+p.mime+";base64,"+p.base64()) }

// description names an attachment without its data.
func (p part) description() string {
	return strings.Join(strings.Fields(p.kind+" "+p.mime+" "+p.filename+" "+p.url), " ")
}

// asText returns a text, the content of an attached text file, or a note instead of another attachment.
func (p part) asText() string {
	switch {
	case p.kind == "text":
		return p.text
	case p.data != nil && isTextType(p.mime) && utf8.Valid(p.data):
		if p.leftOut {
			return "[" + p.description() + "]\n" + leftOutNote
		}
		return "[" + p.description() + "]\n" + string(p.data)
	}
	return "[left out: " + p.description() + "]"
}

// joinText returns all parts as one text.
func joinText(parts []part) string {
	texts := make([]string, len(parts))
	for i, p := range parts {
		texts[i] = p.asText()
	}
	return strings.Join(texts, "\n")
}
