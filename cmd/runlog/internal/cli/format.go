package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// This file formats values for a terminal.

// Printable makes text from events safe to print. A terminal must not execute escape sequences that a model or
// a tool wrote: they can move the cursor, set the title or fill the clipboard. Control characters other than
// line feed and tab are printed as Unicode's pictures of them. Characters that reorder text ("Trojan Source",
// CVE-2021-42574) are printed as their code points.
func Printable(s string) string {
	if !strings.ContainsFunc(s, unsafeRune) && utf8.ValidString(s) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		switch {
		case !unsafeRune(r):
			b.WriteRune(r)
		case r < 0x20:
			b.WriteRune(0x2400 + r) // the pictures ␀ to ␟ are in the order of their characters
		case r == 0x7f:
			b.WriteRune(0x2421) // ␡
		default:
			fmt.Fprintf(&b, "<U+%04X>", r)
		}
	}
	return b.String()
}

func unsafeRune(r rune) bool {
	switch {
	case r == '\n' || r == '\t':
		return false
	case r < 0x20, r >= 0x7f && r < 0xa0:
		return true
	}
	// These characters of Unicode change the direction of text.
	embedsOrOverrides := r >= 0x202a && r <= 0x202e
	isolates := r >= 0x2066 && r <= 0x2069
	marks := r == 0x200e || r == 0x200f || r == 0x061c
	return embedsOrOverrides || isolates || marks
}

// OneLine returns printable text on one line.
func OneLine(s string) string {
	return strings.NewReplacer("\n", "␊", "\t", "␉").Replace(Printable(s))
}

// Shorten returns the text on one line, cut to at most n characters.
func Shorten(s string, n int) string {
	s = OneLine(s)
	if utf8.RuneCountInString(s) <= n {
		return s
	}
	return string([]rune(s)[:n-1]) + "…"
}

// Indent puts two spaces before every line.
func Indent(s string) string {
	return "  " + strings.ReplaceAll(strings.TrimRight(s, "\n"), "\n", "\n  ")
}

// Clock formats a time in the local time zone, to the second.
func Clock(t event.Time) string {
	return time.UnixMilli(int64(t)).Format("2006-01-02 15:04:05")
}

// Plural returns "1 event" or "2 events".
func Plural(n uint64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Span returns the offsets at which a call started, ended and got its result.
func Span(c client.ToolCall) string {
	s := c.StartedOffset.String()
	if c.EndedOffset != nil {
		s += "–" + c.EndedOffset.String()
	}
	switch {
	case c.ResultRunID != "" && c.ResultOffset != nil: // the offset belongs to a later run
		s += " → " + c.ResultOffset.String()
	case c.ResultOffset != nil:
		s += "–" + c.ResultOffset.String()
	}
	return s
}

// FailedMark returns " failed" if a tool message reports an error, and otherwise "".
func FailedMark(message json.RawMessage) string {
	var m struct {
		Metadata json.RawMessage `json:"metadata"`
		Error    string          `json:"error"`
	}
	_ = json.Unmarshal(message, &m) // a field of another form counts as absent
	return failedMark(m.Metadata, m.Error)
}

func failedMark(metadata json.RawMessage, errorText string) string {
	if errorText != "" || event.MarksFailure(metadata) {
		return " failed"
	}
	return ""
}

// ResultText returns the result of a call as text, or as JSON if it has no text.
func ResultText(c client.ToolCall) string {
	if text := c.ResultText(); text != "" || len(c.Result) == 0 {
		return text
	}
	return string(c.Result)
}
