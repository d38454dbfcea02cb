package export

import (
	"cmp"
	"path"
	"strings"
)

// Providers need the MIME type of an attachment, or the extension of its name. This file derives each from the other.

// documentTypes has the MIME types of the documents that OpenAI's Responses API reads, by their extensions. No type appears
// twice.
var documentTypes = map[string]string{
	".pdf":  "application/pdf",
	".rtf":  "application/rtf",
	".odt":  "application/vnd.oasis.opendocument.text",
	".doc":  "application/msword",
	".xls":  "application/vnd.ms-excel",
	".ppt":  "application/vnd.ms-powerpoint",
	".docx": "application/vnd.openxmlformats-officedocument.wordprocessingml.document",
	".xlsx": "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
	".pptx": "application/vnd.openxmlformats-officedocument.presentationml.presentation",
}

// typesByKind has the MIME types for each kind of content part of a message, by their extensions. The empty extension stands for
// all others.
var typesByKind = map[string]map[string]string{
	"document": documentTypes,
	"image":    {"": "image/jpeg", ".png": "image/png", ".gif": "image/gif", ".webp": "image/webp", ".heic": "image/heic", ".heif": "image/heif"},
	"audio":    {"": "audio/mpeg", ".wav": "audio/wav", ".ogg": "audio/ogg", ".flac": "audio/flac", ".aac": "audio/aac", ".m4a": "audio/mp4"},
	"video":    {"": "video/mp4", ".webm": "video/webm", ".mov": "video/quicktime", ".mpeg": "video/mpeg"},
}

// typeAt returns the type of an attachment with an address. It is empty for a document of an unknown type.
func (p part) typeAt(address string) string {
	file, _, _ := strings.Cut(strings.ToLower(address), "?")
	types := typesByKind[p.kind]
	return cmp.Or(p.mime, types[path.Ext(file)], types[""])
}

// documentExtension returns the extension for one of [documentTypes], or "".
func documentExtension(mime string) string {
	for extension, known := range documentTypes {
		if known == mime {
			return extension
		}
	}
	return ""
}

func isTextType(mime string) bool {
	return strings.HasPrefix(mime, "text/") || mime == "application/json"
}
