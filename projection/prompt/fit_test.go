package prompt

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/chat"
)

// filePart returns a part with so many bytes of base64, which begin with the name. That has four letters.
func filePart(kind, mime, name string, bytes int) string {
	return fmt.Sprintf(`{"type":%q,"source":{"type":"data","mimeType":%q,"value":"%s"}}`, kind, mime, name+strings.Repeat("A", bytes-len(name)))
}

// chatWithFiles has one message of the user for each list of parts.
func chatWithFiles(lists ...string) projection.Fold {
	var messages []*chat.Message
	for i, parts := range lists {
		if i > 0 {
			messages = append(messages, noteGroup(chat.RoleAssistant, "I see.").messages[0])
		}
		messages = append(messages, &chat.Message{ID: fmt.Sprintf(`"u%d"`, i), Role: chat.RoleUser, Kind: chat.ContentJSON, Text: []byte("[" + parts + "]")})
	}
	return projection.ViewOf(projection.New(projection.KindTranscript)).WithMessages(messages)
}

func TestFilesInAPromptWithALimit(t *testing.T) {
	t.Parallel()
	pdf, userMessage := filePart("document", "application/pdf", "BILL", 40_000), `{"type":"text","text":"WHEN"}`
	long := strings.Replace(userMessage, "WHEN", "WHEN"+strings.Repeat(" so", 5000), 1)
	seen := regexp.MustCompile(`BILL|WHEN|NOTES|characters cut|left out: \w+`)
	for name, c := range map[string]struct {
		chat     []string
		maxChars int
		want     string
	}{
		"an older file counts as its estimate": {[]string{pdf, userMessage}, 10_000, "BILL WHEN"},
		"the newest file exceeds the limit":    {[]string{pdf, userMessage + "," + pdf}, 1000, "WHEN BILL"},
		"it takes the room of older turns":     {[]string{pdf, pdf}, 10_000, "BILL"},
		"its text is cut":                      {[]string{long + "," + pdf + "," + userMessage}, 2000, "WHEN characters cut BILL"},
		"it is a text file":                    {[]string{filePart("document", "text/plain", "Tk9URVMg", 8000)}, 1000, "NOTES"},
		"no format takes it":                   {[]string{filePart("document", "application/zip", "BILL", 40_000), userMessage}, 2000, "left out: document WHEN"},
	} {
		for format := range requestRules {
			_, prompt, _ := promptOf(chatWithFiles(c.chat...), Packing{MaxChars: c.maxChars, Format: format, Weighed: true})
			if got := strings.Join(seen.FindAllString(prompt, -1), " "); got != c.want {
				t.Errorf("%s, %s: got %q, want %q", name, format, got, c.want)
			}
		}
	}
}
