package translation

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
)

// output is what a tool call has produced so far. Agents report it in three ways: as rawOutput, as content, and as terminal output.
// The texts are kept as bodies of JSON strings, which means without the quotes and with their escapes. They are never decoded.
// body removes the quotes of a JSON string, so body(encode(s)) gives this form of a Go string.
type output struct {
	raw      json.RawMessage // rawOutput
	content  []byte          // the text of the last content
	diffs    []diff          // of the last content that had any
	terminal []byte          // the chunks in _meta, where Codex sends the output of commands
	exitCode int
}

// diff is the change of a file.
type diff struct {
	Path    string `json:"path"`
	OldText string `json:"oldText"`
	NewText string `json:"newText"`
}

// block is a content block of ACP.
type block struct {
	Type     string
	Text     json.RawMessage
	URI      string
	Resource struct {
		Text json.RawMessage
		URI  string
	}
}

// merge adds what an update of the tool call reports. rawOutput and content replace the earlier ones, and terminal output is
// appended.
func (o *output) merge(u update) {
	if !absent(u.RawOutput) {
		o.raw = u.RawOutput
	}
	if !absent(u.Content) {
		o.setContent(u.Content)
	}
	var meta struct {
		Output struct{ Data json.RawMessage } `json:"terminal_output"`
		Delta  struct{ Data json.RawMessage } `json:"terminal_output_delta"`
		Exit   struct {
			Code int `json:"exit_code"`
		} `json:"terminal_exit"`
	}
	_ = json.Unmarshal(u.Meta, &meta) // _meta can have any form
	if len(o.terminal) < MaxEvent {   // more does not fit into a result
		o.terminal = append(append(o.terminal, body(meta.Output.Data)...), body(meta.Delta.Data)...)
	}
	o.exitCode = cmp.Or(meta.Exit.Code, o.exitCode)
}

func (o *output) setContent(content json.RawMessage) {
	var parts []struct {
		Type    string
		Content block
		diff
	}
	_ = json.Unmarshal(content, &parts) // parts of another form have no text
	var texts [][]byte
	var diffs []diff
	for _, p := range parts {
		switch p.Type {
		case "content":
			texts = append(texts, p.Content.text())
		case "diff":
			diffs = append(diffs, p.diff)
		}
	}
	o.content = lines(texts...)
	if diffs != nil {
		o.diffs = diffs
	}
}

// text returns a block's text. A picture or a link is only named.
func (b block) text() []byte {
	switch {
	case isString(b.Text):
		return body(b.Text)
	case isString(b.Resource.Text):
		return body(b.Resource.Text)
	}
	return body(encode("[" + strings.TrimSpace(b.Type+" "+b.URI+b.Resource.URI) + "]"))
}

// text returns the output for the transcript. withDiffs is false if the changes were not made.
func (o *output) text(withDiffs bool) []byte {
	var parts [][]byte
	// Take the best source of text. raw is the JSON of rawOutput, escaped as a text.
	switch raw := body(encode(string(o.raw))); {
	case len(body(o.raw)) > 0:
		// rawOutput is a string.
		parts = append(parts, body(o.raw))
	case len(o.terminal) > 0:
		parts = append(parts, o.terminal)
	case !hasValue(o.raw):
		// There is no rawOutput.
		parts = append(parts, o.content)
	case bytes.Contains(o.raw, o.content):
		// rawOutput is structured, and includes the text of the content.
		parts = append(parts, raw)
	default:
		parts = append(parts, o.content, raw)
	}
	if o.exitCode != 0 {
		parts = append(parts, fmt.Appendf(nil, "Exit code %d", o.exitCode))
	}
	for _, d := range o.diffs {
		if withDiffs {
			parts = append(parts, body(encode(d.String())))
		}
	}
	return lines(parts...)
}

// String returns the lines from the first change to the last one, marked as in a unified diff.
func (d diff) String() string {
	split := func(text string) []string {
		if text == "" {
			return nil
		}
		return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	}
	before, after := split(d.OldText), split(d.NewText)
	for len(before) > 0 && len(after) > 0 && before[0] == after[0] {
		before, after = before[1:], after[1:]
	}
	for len(before) > 0 && len(after) > 0 && before[len(before)-1] == after[len(after)-1] {
		before, after = before[:len(before)-1], after[:len(after)-1]
	}
	var b strings.Builder
	fmt.Fprintf(&b, "--- %s\n+++ %[1]s", d.Path)
	for _, line := range before {
		b.WriteString("\n-" + line)
	}
	for _, line := range after {
		b.WriteString("\n+" + line)
	}
	return b.String()
}

// lines joins the bodies of JSON strings, so that each one begins a line.
func lines(parts ...[]byte) []byte {
	var all []byte
	for _, p := range parts {
		if len(p) > 0 && len(all) > 0 && !endsLine(all) {
			all = append(all, `\n`...)
		}
		all = append(all, p...)
	}
	return all
}

// endsLine reports whether the body of a JSON string ends with a line break.
func endsLine(body []byte) bool {
	rest, ok := bytes.CutSuffix(body, []byte("n"))
	// The final n is an escape only after an odd number of backslashes: \n is a line break, but \\n is a backslash and an n.
	return ok && (len(rest)-len(bytes.TrimRight(rest, `\`)))%2 == 1
}
