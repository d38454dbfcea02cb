package export

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
)

func TestFilesReachTheModel(t *testing.T) {
	for _, c := range []struct {
		format                        Format
		kind, from, value, mime, want string
	}{
		{FormatGemini, "document", "url", "https://f.example/a", "application/pdf", `{"fileUri":"https://f.example/a","mimeType":"application/pdf"}`},
		{FormatGemini, "document", "url", "https://f.example/a", "", `{"fileUri":"https://f.example/a"}`},
		{FormatGemini, "document", "url", "gs://b/a.pdf", "", `{"fileUri":"gs://b/a.pdf","mimeType":"application/pdf"}`},
		{FormatGemini, "document", "google", "https://f.example/files/a", "text/csv", `{"fileUri":"https://f.example/files/a","mimeType":"text/csv"}`},
		{FormatGemini, "video", "url", "https://f.example/watch?v=a.webm", "", `"mimeType":"video/mp4"}`},
		{FormatGemini, "audio", "url", "https://f.example/a.WAV?s=1", "", `"mimeType":"audio/wav"}`},
		{FormatGemini, "video", "data", "Zm94", "video/webm", `{"inlineData":{"mimeType":"video/webm","data":"Zm94"}}`},
		{FormatGemini, "audio", "data", "Zm94", "audio/ogg; codecs=opus", `{"mimeType":"audio/ogg","data":"Zm94"}`},
		{FormatGemini, "image", "data", "Zm94", "image/heic", `{"mimeType":"image/heic","data":"Zm94"}`},
		{FormatResponses, "document", "url", "https://f.example/a", "application/pdf", `{"file_url":"https://f.example/a","type":"input_file"}`},
		{FormatResponses, "document", "data", "Zm94", documentTypes[".docx"], `document;base64,Zm94","filename":"document.docx"`},
		{FormatResponses, "image", "openai", "file-1", "", `{"type":"input_image","file_id":"file-1","detail":"auto"}`},
	} {
		source := stringObject("type", c.from, "value", c.value, "mimeType", c.mime)
		if c.from != "url" && c.from != "data" {
			source = withText(withText(source, "type", "file"), "provider", c.from)
		}
		content := fmt.Sprintf(`"content":[{"type":%q,"source":%s}]`, c.kind, source)
		userMessage, sum := `{"id":"u","role":"user",`+content+`}`, sha256.Sum256([]byte("u"))
		check := func(messages string, o Options, want string) {
			if got := array(Convert(objects([]byte("["+messages+"]")), c.format, o).Messages...); !strings.Contains(string(got), want) {
				t.Errorf("%s, %+v:\ngot  %s\nwant %s", c.format, o, got, want)
			}
		}
		check(userMessage, Options{}, c.want)
		check(calling("{}", content), Options{}, c.want)
		check(userMessage, Options{LeftOut: map[string]bool{fmt.Sprintf("%x.0", sum[:4]): true}}, leftOutNote)
		check(userMessage, Options{ChatFilesOnly: true}, "[left out: "+c.kind)
	}
}

func TestUnreadableFilesBecomeNotes(t *testing.T) {
	messages := objects([]byte(`[{"role":"user","content":[{"type":"document","source":{"type":"data","value":"Zm94","mimeType":"application/zip"}},` +
		`{"type":"image","source":{"type":"url","value":"https://f.example/a","mimeType":"image/svg+xml"}}]}]`))
	for format := range formatSpecs {
		if got := array(Convert(messages, format, Options{}).Messages...); strings.Count(string(got), "[left out: ") != 2 {
			t.Errorf("%s: %s", format, got)
		}
	}
}
