package projection

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// To shorten a conversation for a model, runlog omits older messages and cuts long texts. But providers reject a tool call
// without its result, and a result without its call. So this file divides a transcript into groups, which are kept or omitted as
// a whole. It also cuts the texts of a group, and writes a group as plain text.
//
// The shortened conversation is called an "envelope", or a "prompt" if it is for the next call of a model. Reasoning is "signed"
// if the provider has added a signature to it (field encrypted, or the metadata), and needs both back unchanged.
//
// Messages keep their strings as JSON: ids with their quotes, and texts and arguments as a "body", without the quotes. quote and
// jsonbytes.BodyOf encode a Go string in these two forms. jsonbytes.WithQuotes puts quotes around a body, and decoded returns the Go string.

// messageGroup is one message, followed by exactly one result for each of its tool calls. Signed reasoning can precede a reply.
//
// The messages are copies, without the data that only the original run can use. Reasoning, tool calls and results keep their
// metadata, which is not copied but shared with the transcript.
type messageGroup struct {
	messages     []*message
	messageCount int // how many of the transcript's messages it represents
	noteChars    int // the room for placeholders that a prompt adds after it, as for a missing reply

	// Only a [promptSizer] uses the following.
	reasoning   []*message // the transcript's reasoning that belongs to the group, also if it has no signature
	pinnedChars int        // the size of what is sent even above the size limit, such as the user's files
	userMessage *message   // the user's message with its files, after [promptSizer.pinFiles]
}

// total adds up the sizes of groups.
func total(groups []messageGroup, size func(messageGroup) int) (n int) {
	for _, g := range groups {
		n += size(g)
	}
	return n
}

func (g messageGroup) isSummary() bool { return g.messages[0].isSummary }

// staysFirst reports whether a shortened conversation keeps the group at its start.
func (g messageGroup) staysFirst() bool {
	return g.messages[0].role == roleSystem || g.messages[0].role == roleDeveloper || g.isSummary()
}

// isConversational reports whether an envelope keeps and counts such a message. Reasoning, activities, untrusted messages and
// the messages of another envelope do not count.
func (m *message) isConversational() bool {
	return m.role != roleReasoning && m.role != roleActivity && !m.isFromEnvelope() && !m.untrusted()
}

// countConversational returns the number of messages that an envelope could keep.
func countConversational(msgs []*message) (n int) {
	for _, m := range msgs {
		if m.isConversational() {
			n++
		}
	}
	return n
}

// groupsOf divides messages into groups, the oldest first.
func groupsOf(msgs []*message) []messageGroup {
	return groupsWith(msgs, func(*message) []messageGroup { return nil })
}

// groupsWith is groupsOf for a caller that keeps some activity messages. ofActivity returns the groups for one activity, or nil.
func groupsWith(msgs []*message, ofActivity func(*message) []messageGroup) (groups []messageGroup) {
	results := make(map[string][]*message)
	for _, m := range msgs {
		if m.role == roleTool {
			results[jsonbytes.KeyOf(m.toolCallID)] = append(results[jsonbytes.KeyOf(m.toolCallID)], m)
		}
	}
	seen := make(map[string]bool) // the calls so far
	var signed []*message         // reasoning that providers need back, before the message that follows it
	var reasoning []*message      // all reasoning that has no group yet
	// flushReasoning gives the reasoning that no reply has taken to the last group so far.
	flushReasoning := func() {
		if last := len(groups) - 1; last >= 0 {
			groups[last].reasoning, reasoning = append(groups[last].reasoning, reasoning...), nil
		}
	}
	for _, m := range msgs {
		if m.role == roleReasoning {
			reasoning = append(reasoning, m)
		}
		if m.role == roleReasoning && m.hasProviderData() {
			signed = append(signed, &message{id: m.id, role: m.role, kind: m.kind, text: m.text, encrypted: m.encrypted, meta: m.meta})
		}
		if m.role == roleActivity {
			groups = append(groups, ofActivity(m)...)
		}
		if !m.isConversational() {
			continue
		}
		if m.role == roleTool {
			continue // it belongs to its call's group, or it has no call
		}
		group := newGroup(m, results, seen)
		if len(group.messages) > 0 {
			if m.role == roleAssistant {
				group.messages = append(signed, group.messages...)
				group.reasoning, reasoning = reasoning, nil
			}
			flushReasoning()
			groups = append(groups, group)
		}
		signed = nil
	}
	flushReasoning()
	return groups
}

// hasProviderData reports whether a reasoning message can have a provider's signature. The AI SDK stores signatures in the metadata.
func (m *message) hasProviderData() bool { return m.encrypted != "" || m.meta.set }

// newGroup returns the group of m: a copy of m, and one result for each of its tool calls. results has the transcript's tool results
// by call id. seen has the ids of the earlier calls: newGroup skips these calls, and adds the new ids.
func newGroup(m *message, results map[string][]*message, seen map[string]bool) messageGroup {
	copied := &message{id: m.id, role: m.role, kind: m.kind, text: m.text, name: m.name, encrypted: m.encrypted, isSummary: m.isSummary}
	if m.role == roleOther { // AG-UI does not define the role, so no provider knows it. activityType has its name
		copied.role = roleAssistant
		copied.setText("[" + jsonbytes.Decoded(m.activityType) + "] " + m.plainText())
	}
	g := messageGroup{messages: []*message{copied}, messageCount: 1}
	for _, c := range m.calls {
		if c.id == "" { // only in lenient runs
			named := *c
			named.id = jsonbytes.Quote("call-without-id-" + strconv.Itoa(len(seen)+1))
			c = &named
		}
		key := jsonbytes.KeyOf(c.id)
		if seen[key] {
			continue // with two calls of one id, a model could not match the results
		}
		seen[key] = true
		copied.hasCalls = true
		copied.calls = append(copied.calls, &call{id: c.id, name: jsonbytes.OrEmpty(c.name), args: validArguments(c.args), encrypted: c.encrypted, meta: c.meta})
		g.messages = append(g.messages, resultOf(c, results[key]))
		g.messageCount += len(results[key])
	}
	if copied.kind == contentNone && !copied.hasCalls {
		return messageGroup{messageCount: 1}
	}
	return g
}

// resultOf returns the one result that an envelope has for a call. This is the first real result. If there is none, it is a
// text about how the call ended.
func resultOf(c *call, results []*message) *message {
	result := &message{id: jsonbytes.Quote(jsonbytes.KeyOf(c.id) + export.UnansweredSuffix), role: roleTool, toolCallID: c.id}
	var interrupted *message
	for _, r := range results {
		if r.meta.isTrue("interrupted") {
			if interrupted == nil {
				interrupted = r
			}
			continue
		}
		result.id, result.kind, result.text, result.errorText, result.encrypted = r.id, r.kind, r.text, r.errorText, r.encrypted
		result.meta = r.meta
		if r.kind == contentNone {
			result.setText("")
		}
		return result
	}
	if interrupted == nil {
		result.setText("No result of this call was recorded. It may have taken effect all the same: check before making it again.")
		return result
	}
	result.id, result.meta = interrupted.id, interrupted.meta
	result.setText("This call was interrupted: its run ended before a result was recorded. " +
		"It may have taken effect all the same: check before making it again. " +
		"What was recorded: " + interrupted.plainText())
	return result
}

// validArguments returns the body of a JSON string that contains JSON. Hosts parse the arguments of every call in a
// history, and fail if they are incomplete.
func validArguments(args []byte) []byte {
	text := jsonbytes.Decoded(jsonbytes.WithQuotes(args))
	switch {
	case strings.TrimSpace(text) == "":
		return []byte(`{}`)
	case json.Valid([]byte(text)):
		return args
	}
	return jsonbytes.BodyOf(`{"incomplete":` + jsonbytes.Quote(text) + `}`)
}

func (m *message) markAsEnvelope() { m.meta.merge([]byte(`{"` + envelopeMark + `":1}`)) }

func (m *message) setText(s string) { m.kind, m.text = contentText, jsonbytes.BodyOf(s) }

// plainText returns the content as readable text.
func (m *message) plainText() string {
	if m.kind == contentText {
		return jsonbytes.Decoded(jsonbytes.WithQuotes(m.text))
	}
	var parts []string
	it := scan.Elements(m.text)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		if text := scan.Field(v, "text"); scan.IsString(text) {
			parts = append(parts, jsonbytes.GoString(text))
		} else {
			parts = append(parts, "["+jsonbytes.GoString(scan.Field(v, "type"))+" left out]")
		}
	}
	return strings.Join(parts, "\n")
}

// cut returns the group with each text cut to about limit characters. If a signed text is cut, the provider's signature
// is removed.
func (g messageGroup) cut(limit int) messageGroup {
	out := g
	out.messages = nil
	for _, m := range g.messages {
		short := *m
		// Without encrypted, the signature is in the metadata. Reasoning is left out if that is too long.
		if m.role == roleReasoning && m.encrypted == "" && m.meta.size() > limit {
			continue
		}
		if utf8.RuneCount(m.text) > limit || len(m.encrypted) > limit {
			if m.role == roleReasoning {
				continue // it is useless without its signature
			}
			short.encrypted = ""
		}
		if utf8.RuneCount(m.text) > limit {
			short.setText(clip(m.plainText(), limit))
		}
		if utf8.RuneCountInString(m.errorText) > limit {
			short.errorText = jsonbytes.Quote(clip(jsonbytes.Decoded(m.errorText), limit))
		}
		short.calls = nil
		for _, c := range m.calls {
			copied := *c
			if utf8.RuneCount(c.args) > limit || len(c.encrypted) > limit {
				copied.encrypted = ""
			}
			if utf8.RuneCount(c.args) > limit {
				copied.args = jsonbytes.BodyOf(`{"cut":` + jsonbytes.Quote(clip(jsonbytes.Decoded(jsonbytes.WithQuotes(c.args)), limit)) + `}`)
			}
			short.calls = append(short.calls, &copied)
		}
		out.messages = append(out.messages, &short)
	}
	return out
}

// clip returns the first limit characters of a text, and a note that says how many it has cut.
func clip(s string, limit int) string {
	runes := []rune(s)
	if len(runes) <= limit {
		return s
	}
	return fmt.Sprintf("%s [… %d characters cut]", string(runes[:limit]), len(runes)-limit)
}

// text returns the group as lines, ending in a line break.
func (g messageGroup) text() string {
	var b strings.Builder
	for _, m := range g.messages {
		if m.role == roleReasoning {
			continue
		}
		if m.role == roleTool {
			fmt.Fprintf(&b, "[result of %s]\n%s\n", jsonbytes.Decoded(m.toolCallID), m.plainText())
			if m.errorText != "" {
				fmt.Fprintf(&b, "[error] %s\n", jsonbytes.Decoded(m.errorText))
			}
			continue
		}
		fmt.Fprintf(&b, "\n[%s]\n", roleNames[m.role])
		if m.kind != contentNone {
			b.WriteString(m.plainText() + "\n")
		}
		for _, c := range m.calls {
			fmt.Fprintf(&b, "[call %s of %s] %s\n", jsonbytes.Decoded(c.id), jsonbytes.Decoded(c.name), jsonbytes.Decoded(jsonbytes.WithQuotes(c.args)))
		}
	}
	// The marker lines around a text envelope contain "runlog-envelope". No message may be mistaken for one of them.
	return strings.ReplaceAll(b.String(), "runlog-envelope", "runlog_envelope")
}
