package export

import (
	"encoding/base64"
	"strings"
	"unicode/utf8"
)

// A prompt has a size limit in characters, but a model does not read an image or a PDF as base64 text. This file estimates how many
// characters of text would use as much of the model's context as such a file.

// The estimates of [File.Chars] assume four characters for a token. Providers count about 1,500 tokens for a page, 32 for a
// second of audio, and 300 for a second of video. The "bytes per char" say how many bytes of a file count as one character of
// text. WAV is not compressed, so it has more bytes for each second than other audio.
const (
	pageChars            = 6000
	documentBytesPerChar = 50
	audioBytesPerChar    = 64
	wavBytesPerChar      = 250
	videoBytesPerChar    = 200
)

// fileFramingChars is the room for what a format writes around the data of a file.
const fileFramingChars = 200

// File is an attachment that a model does not read as text. Its methods estimate how much of a prompt it takes.
type File struct {
	head    part   // the decoded content part, with only the first bytes of the data
	encoded string // all data in base64. It is empty if the part only refers to a file
	address string // the URL or id to which the part refers
}

// FileOf reads a content part. It reports false for a text, and for a text file that comes with its text.
func FileOf(raw []byte) (f File, ok bool) {
	f.head = decodePartWith(raw, func(encoded string) []byte {
		f.encoded = encoded
		// A file can be large, so only its first 16 characters of base64 are decoded.
		return fromBase64(encoded[:min(len(encoded), 16)])
	})
	if f.encoded != "" {
		return f, !isTextType(f.head.mime) || !utf8.Valid(fromBase64(f.encoded))
	}
	if value := text(raw, "source", "value"); !strings.HasPrefix(value, "data:") {
		f.address = value
	}
	return f, f.head.kind != "text" && field(raw, "source") != nil
}

// TextOf returns the text of a content part that is no [File]. A text file begins with a line that names it.
func TextOf(raw []byte) string {
	if content := text(raw, "text"); content != "" {
		return content
	}
	return decodePart(raw).asText()
}

// Note returns the text that stands for the file, with its name and its address.
func (f File) Note() string {
	f.head.url = f.address
	return "[left out: " + f.head.description() + "]"
}

// IsSentIn reports whether a prompt in the format has the file itself. Otherwise the provider cannot read it, and gets a
// [File.Note].
func (f File) IsSentIn(format Format) bool {
	switch {
	case format == FormatAnthropic:
		// A file that Anthropic accepts becomes a content block with a source.
		return blocks([]part{f.head})[0].Source != nil
	case format == FormatResponses && f.head.isChatAudio():
		return false
	}
	return formatSpecs[format].accepts(f.head)
}

// Bytes returns the size of the data in a request.
func (f File) Bytes() int { return len(f.encoded) }

// Chars estimates the length of a text that takes as much of a model's context as the file. The prompts of open runs depend on
// it, and all nodes must agree on them. So a change of the estimate needs a new cluster level ([event.Level]).
func (f File) Chars() int {
	switch {
	case f.encoded != "":
		return min(f.charsOfData(), len(f.encoded)+fileFramingChars)
	case f.head.kind == "image":
		return ImageChars
	}
	return pageChars
}

// MostChars returns an upper limit of [File.Chars], without counting the pages of a PDF.
func (f File) MostChars() int {
	if f.encoded != "" && f.head.isPDF() {
		return len(f.encoded) + fileFramingChars
	}
	return f.Chars()
}

func (f File) charsOfData() int {
	size := base64.RawStdEncoding.DecodedLen(len(f.encoded))
	is := func(kind string) bool { return f.head.kind == kind || strings.HasPrefix(f.head.mime, kind+"/") }
	switch {
	case is("image"):
		return ImageChars
	case is("audio") && strings.Contains(f.head.mime, "wav"):
		return fileFramingChars + size/wavBytesPerChar
	case is("audio"):
		return fileFramingChars + size/audioBytesPerChar
	case is("video"):
		return fileFramingChars + size/videoBytesPerChar
	case isTextType(f.head.mime): // in another encoding than UTF-8
		return size
	case f.head.isPDF():
		if pages := pdfPages(fromBase64(f.encoded)); pages > 0 {
			return pages * pageChars
		}
	}
	return max(pageChars, size/documentBytesPerChar)
}
