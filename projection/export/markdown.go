package export

import (
	"encoding/json"
	"regexp"
	"strings"
	"unicode"

	"github.com/runlog/runlog/event/scan"
)

// Markdown returns the messages of a transcript as a CommonMark document. Its title is the kind, such as "Thread", and
// the id.
//
// Arguments and results of tools are in code blocks, which their text cannot end. The text of other messages usually is
// Markdown, and stays as it is. But if it has HTML or leaves a code block open, it is also put into a code block.
func Markdown(kind, id string, messages []json.RawMessage) []byte {
	all := decode(messages)
	results := map[string][]*message{} // those that were not written yet, by the id of their call
	made := map[string]bool{}          // the ids of all calls. A result without its call is written on its own
	for i, m := range all {
		if m.role == "tool" {
			results[m.callID] = append(results[m.callID], &all[i])
		}
		for _, c := range m.calls {
			made[c.id] = true
		}
	}
	d := &document{b: []byte("# " + kind + " " + codeSpan(id) + "\n")}
	for _, m := range all {
		if m.role != "tool" {
			d.message(&m)
		} else if !made[m.callID] {
			d.result("Result of call "+codeSpan(m.callID), &m)
		}
		for _, c := range m.calls {
			d.call(c, results[c.id])
			delete(results, c.id)
		}
	}
	return d.b
}

// document is Markdown that is being written.
type document struct {
	b       []byte
	heading string // the last heading of a message
}

// block adds a block after an empty line.
func (d *document) block(s string) { d.b = append(append(append(d.b, '\n'), s...), '\n') }

var headings = map[string]string{
	"user": "User", "assistant": "Assistant", "system": "System", "developer": "Developer", "reasoning": "Reasoning", "activity": "Activity",
}

func (d *document) message(m *message) {
	heading, known := headings[m.role]
	if !known {
		heading = codeSpan(m.role)
	}
	if name := m.name + m.activity; name != "" {
		heading += " " + codeSpan(name)
	}
	parts := m.parts()
	// A message with content always gets its heading. A message with only tool calls gets it unless the last heading was the same.
	if len(parts) > 0 || scan.IsObject(m.content) || len(m.calls) > 0 && heading != d.heading {
		d.block("## " + heading)
		d.heading = heading
	}
	if scan.IsObject(m.content) {
		d.code(string(m.content))
	}
	for _, p := range parts {
		switch text := strings.Trim(printable(p.text), "\n"); {
		case p.kind != "text":
			d.attachment(p)
		case isSelfContained(text):
			d.block(text)
		default:
			d.code(text)
		}
	}
}

func (d *document) attachment(p part) { d.block("Attachment: " + codeSpan(p.description())) }

func (d *document) call(c call, results []*message) {
	d.block("### Call of " + codeSpan(c.name))
	if c.arguments != "" {
		d.code(c.arguments)
	}
	if len(results) == 0 {
		d.block("No result was recorded.")
	}
	for _, m := range results {
		d.result("Result", m)
	}
}

func (d *document) result(label string, m *message) {
	if m.interrupted() {
		label += " (interrupted)"
	} else if m.failed() {
		label += " (failed)"
	}
	d.block(label + ":")
	parts := m.parts()
	if len(parts) == 0 {
		d.code("")
	}
	for _, p := range parts {
		if p.kind == "text" {
			d.code(p.text)
		} else {
			d.attachment(p)
		}
	}
}

// code adds a code block whose fence is longer than any in the text.
func (d *document) code(s string) {
	s = strings.TrimSuffix(printable(s), "\n")
	fence, language := backticks(s, 3), ""
	if b := []byte(s); (scan.IsObject(b) || scan.IsArray(b)) && json.Valid(b) {
		language = "json"
	}
	d.block(fence + language + "\n" + s + "\n" + fence)
}

// codeSpan returns a name as inline code.
func codeSpan(s string) string {
	s = strings.ReplaceAll(printable(s), "\n", " ")
	fence := backticks(s, 1)
	if s == "" || len(fence) > 1 {
		s = " " + s + " "
	}
	return fence + s + fence
}

// backticks returns at least n backticks, and more than the text has in a row.
func backticks(s string, n int) string {
	for row := range strings.FieldsFuncSeq(s, func(r rune) bool { return r != '`' }) {
		n = max(n, len(row)+1)
	}
	return strings.Repeat("`", n)
}

// printable converts all line ends to LF. Other control characters except tab become Unicode's pictures of them, because
// a terminal would execute them. Characters that override the direction of text become U+FFFD.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n', r == '\r':
			return '\n'
		case r >= 0x202a && r <= 0x202e, r >= 0x2066 && r <= 0x2069: // these override the direction, and are replaced below
		case r == '\t', !unicode.IsControl(r):
			return r
		case r < ' ':
			return '␀' + r
		}
		return unicode.ReplacementChar
	}, strings.ReplaceAll(s, "\r\n", "\n"))
}

// The patterns of isSelfContained. A span is inline code, and NUL (\x00) stands for a span that was cut out of the line.
//
//	openingFence   the line that begins a code block, with its indentation and its fence
//	simpleSpan     `code` in single backticks, without a "|", which would split it in a table
//	htmlStart      the beginning of a tag, a comment or a declaration
//	autolink       <https://example.com>, which looks like a tag and is none
//	plainTarget    the ](path) of a link, without a title, a span or special characters
var (
	openingFence = regexp.MustCompile("^( {0,3})(```+|~~~+)[^`]*$")
	simpleSpan   = regexp.MustCompile("`[^`|]+`")
	htmlStart    = regexp.MustCompile(`<[a-zA-Z/!?]`)
	autolink     = regexp.MustCompile("<https?://[^\\s<>`]+>")
	plainTarget  = regexp.MustCompile(`\]\([^\s()<>"'\\\x00]*\)`)
	// mayHideSpan finds the parts of links that can contain backticks: targets, titles, labels and addresses.
	mayHideSpan = regexp.MustCompile(`(?i)\][(\[:]|(<|://|www\.)\S*\x00`)
)

// isSelfContained reports whether Markdown cannot change what follows it: it has no HTML, and it closes its code blocks. The
// result is false if only a complete parser could decide this.
func isSelfContained(text string) bool {
	var indent, fence string // of the open code block
	simple := true           // all inline code so far has single backticks, ends in its line, and is no part of a link
	for line := range strings.SplitSeq(text, "\n") {
		switch {
		case fence == "":
			if open := openingFence.FindStringSubmatch(line); open != nil {
				indent, fence = open[1], open[2]
				continue
			}
			// HTML in inline code is harmless, so the spans are cut out before the search for HTML. That is safe only while simple is
			// true. After that, it is not certain what is code, and the whole line is searched.
			outside := simpleSpan.ReplaceAllString(line, "\x00") // NUL marks inline code, because the text has no control characters
			simple = simple && !mayHideSpan.MatchString(plainTarget.ReplaceAllString(outside, " "))
			simple = simple && !strings.Contains(outside, "`") && !strings.Contains(line, "\\`") && !strings.Contains(line, "``")
			if !simple {
				outside = line
			}
			// A fence that openingFence has not matched can still begin a code block, for example in a list or a quote.
			if strings.Contains(line, "```") || strings.Contains(line, "~~~") || htmlStart.MatchString(autolink.ReplaceAllString(outside, " ")) {
				return false
			}
		case strings.TrimRight(line, " ") == indent+fence:
			fence = ""
		// In a code block: the line begins like the closing fence but differs from it, or it has text with less indentation.
		case strings.HasPrefix(strings.TrimSpace(line), fence), !strings.HasPrefix(line, indent) && strings.Trim(line, " ") != "":
			return false // inside a list, such a line can end the block
		}
	}
	return fence == ""
}
