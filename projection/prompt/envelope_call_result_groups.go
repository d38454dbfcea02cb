package prompt

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// To shorten a conversation for a model, runlog omits older messages and cuts long texts. But providers reject a tool call
// without its result, and a result without its call. So this file divides a transcript into groups, which are kept or omitted as
// a whole. It also cuts the texts of a group, and writes a group as plain text.
//
// The shortened conversation is called an "envelope", or a "prompt" if it is for the next call of a model. Reasoning is "signed"
// if the provider has added a signature to it (field encrypted, or the metadata), and needs both back unchanged.
//
// Messages keep their strings as JSON: ids with their quotes, and texts and arguments as a "body", without the quotes.
// [jsonbytes.Quote] and [jsonbytes.BodyOf] encode a Go string in these two forms. [jsonbytes.WithQuotes] puts quotes around a body, and
// [jsonbytes.Decoded] returns the Go string.

// messageGroup is one message, followed by exactly one result for each of its tool calls. Signed reasoning can precede a reply.
//
// The messages are copies, without the data that only the original run can use. Reasoning, tool calls and results keep their
// metadata, which is not copied but shared with the transcript.
type messageGroup struct {
	messages     []*chat.Message
	messageCount int // how many of the transcript's messages it represents
	noteChars    int // the room for placeholders that a prompt adds after it, as for a missing reply

	// Only a [promptSizer] uses the following.
	reasoning   []*chat.Message // the transcript's reasoning that belongs to the group, also if it has no signature
	pinnedChars int             // the size of what is sent even above the size limit, such as the user's files
	userMessage *chat.Message   // the user's message with its files, after [promptSizer.pinFiles]
}

// total adds up the sizes of groups.
func total(groups []messageGroup, size func(messageGroup) int) (n int) {
	for _, g := range groups {
		n += size(g)
	}
	return n
}

func (g messageGroup) isSummary() bool { return g.messages[0].IsSummary }

// staysFirst reports whether a shortened conversation keeps the group at its start.
func (g messageGroup) staysFirst() bool {
	return g.messages[0].Role == chat.RoleSystem || g.messages[0].Role == chat.RoleDeveloper || g.isSummary()
}

// isConversational reports whether an envelope keeps and counts such a message. Reasoning, activities, untrusted messages and
// the messages of another envelope do not count.
func isConversational(m *chat.Message) bool {
	return m.Role != chat.RoleReasoning && m.Role != chat.RoleActivity && !m.IsFromEnvelope() && !m.Untrusted()
}

// countConversational returns the number of messages that an envelope could keep.
func countConversational(msgs []*chat.Message) (n int) {
	for _, m := range msgs {
		if isConversational(m) {
			n++
		}
	}
	return n
}

// groupsOf divides messages into groups, the oldest first.
func groupsOf(msgs []*chat.Message) []messageGroup {
	return groupsWith(msgs, func(*chat.Message) []messageGroup { return nil })
}

// groupsWith is groupsOf for a caller that keeps some activity messages. ofActivity returns the groups for one activity, or nil.
func groupsWith(msgs []*chat.Message, ofActivity func(*chat.Message) []messageGroup) (groups []messageGroup) {
	results := make(map[string][]*chat.Message)
	for _, m := range msgs {
		if m.Role == chat.RoleTool {
			results[jsonbytes.KeyOf(m.ToolCallID)] = append(results[jsonbytes.KeyOf(m.ToolCallID)], m)
		}
	}
	seen := make(map[string]bool) // the calls so far
	var signed []*chat.Message    // reasoning that providers need back, before the message that follows it
	var reasoning []*chat.Message // all reasoning that has no group yet
	// flushReasoning gives the reasoning that no reply has taken to the last group so far.
	flushReasoning := func() {
		if last := len(groups) - 1; last >= 0 {
			groups[last].reasoning, reasoning = append(groups[last].reasoning, reasoning...), nil
		}
	}
	for _, m := range msgs {
		if m.Role == chat.RoleReasoning {
			reasoning = append(reasoning, m)
		}
		if m.Role == chat.RoleReasoning && m.HasProviderData() {
			signed = append(signed, &chat.Message{ID: m.ID, Role: m.Role, Kind: m.Kind, Text: m.Text, Encrypted: m.Encrypted, Meta: m.Meta})
		}
		if m.Role == chat.RoleActivity {
			groups = append(groups, ofActivity(m)...)
		}
		if !isConversational(m) {
			continue
		}
		if m.Role == chat.RoleTool {
			continue // it belongs to its call's group, or it has no call
		}
		group := newGroup(m, results, seen)
		if len(group.messages) > 0 {
			if m.Role == chat.RoleAssistant {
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

// newGroup returns the group of m: a copy of m, and one result for each of its tool calls. results has the transcript's tool results
// by call id. seen has the ids of the earlier calls: newGroup skips these calls, and adds the new ids.
func newGroup(m *chat.Message, results map[string][]*chat.Message, seen map[string]bool) messageGroup {
	copied := &chat.Message{ID: m.ID, Role: m.Role, Kind: m.Kind, Text: m.Text, Name: m.Name, Encrypted: m.Encrypted, IsSummary: m.IsSummary}
	if m.Role == chat.RoleOther { // AG-UI does not define the role, so no provider knows it. activityType has its name
		copied.Role = chat.RoleAssistant
		copied.SetText("[" + jsonbytes.Decoded(m.ActivityType) + "] " + m.PlainText())
	}
	g := messageGroup{messages: []*chat.Message{copied}, messageCount: 1}
	for _, c := range m.Calls {
		if c.ID == "" { // only in lenient runs
			named := *c
			named.ID = jsonbytes.Quote("call-without-id-" + strconv.Itoa(len(seen)+1))
			c = &named
		}
		key := jsonbytes.KeyOf(c.ID)
		if seen[key] {
			continue // with two calls of one id, a model could not match the results
		}
		seen[key] = true
		copied.HasCalls = true
		copied.Calls = append(copied.Calls, &chat.ToolCall{ID: c.ID, Name: jsonbytes.OrEmpty(c.Name), Args: validArguments(c.Args), Encrypted: c.Encrypted, Meta: c.Meta})
		g.messages = append(g.messages, resultOf(c, results[key]))
		g.messageCount += len(results[key])
	}
	if copied.Kind == chat.ContentNone && !copied.HasCalls {
		return messageGroup{messageCount: 1}
	}
	return g
}

// resultOf returns the one result that an envelope has for a call. This is the first real result. If there is none, it is a
// text about how the call ended.
func resultOf(c *chat.ToolCall, results []*chat.Message) *chat.Message {
	result := &chat.Message{ID: jsonbytes.Quote(jsonbytes.KeyOf(c.ID) + export.UnansweredSuffix), Role: chat.RoleTool, ToolCallID: c.ID}
	var interrupted *chat.Message
	for _, r := range results {
		if r.Meta.IsTrue("interrupted") {
			if interrupted == nil {
				interrupted = r
			}
			continue
		}
		result.ID, result.Kind, result.Text, result.ErrorText, result.Encrypted = r.ID, r.Kind, r.Text, r.ErrorText, r.Encrypted
		result.Meta = r.Meta
		if r.Kind == chat.ContentNone {
			result.SetText("")
		}
		return result
	}
	if interrupted == nil {
		result.SetText("No result of this call was recorded. It may have taken effect all the same: check before making it again.")
		return result
	}
	result.ID, result.Meta = interrupted.ID, interrupted.Meta
	result.SetText("This call was interrupted: its run ended before a result was recorded. " +
		"It may have taken effect all the same: check before making it again. " +
		"What was recorded: " + interrupted.PlainText())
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

// cut returns the group with each text cut to about limit characters. If a signed text is cut, the provider's signature
// is removed.
func (g messageGroup) cut(limit int) messageGroup {
	out := g
	out.messages = nil
	for _, m := range g.messages {
		short := *m
		// Without encrypted, the signature is in the metadata. Reasoning is left out if that is too long.
		if m.Role == chat.RoleReasoning && m.Encrypted == "" && m.Meta.Size() > limit {
			continue
		}
		if utf8.RuneCount(m.Text) > limit || len(m.Encrypted) > limit {
			if m.Role == chat.RoleReasoning {
				continue // it is useless without its signature
			}
			short.Encrypted = ""
		}
		if utf8.RuneCount(m.Text) > limit {
			short.SetText(clip(m.PlainText(), limit))
		}
		if utf8.RuneCountInString(m.ErrorText) > limit {
			short.ErrorText = jsonbytes.Quote(clip(jsonbytes.Decoded(m.ErrorText), limit))
		}
		short.Calls = nil
		for _, c := range m.Calls {
			copied := *c
			if utf8.RuneCount(c.Args) > limit || len(c.Encrypted) > limit {
				copied.Encrypted = ""
			}
			if utf8.RuneCount(c.Args) > limit {
				copied.Args = jsonbytes.BodyOf(`{"cut":` + jsonbytes.Quote(clip(jsonbytes.Decoded(jsonbytes.WithQuotes(c.Args)), limit)) + `}`)
			}
			short.Calls = append(short.Calls, &copied)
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
		if m.Role == chat.RoleReasoning {
			continue
		}
		if m.Role == chat.RoleTool {
			fmt.Fprintf(&b, "[result of %s]\n%s\n", jsonbytes.Decoded(m.ToolCallID), m.PlainText())
			if m.ErrorText != "" {
				fmt.Fprintf(&b, "[error] %s\n", jsonbytes.Decoded(m.ErrorText))
			}
			continue
		}
		fmt.Fprintf(&b, "\n[%s]\n", chat.RoleNames[m.Role])
		if m.Kind != chat.ContentNone {
			b.WriteString(m.PlainText() + "\n")
		}
		for _, c := range m.Calls {
			fmt.Fprintf(&b, "[call %s of %s] %s\n", jsonbytes.Decoded(c.ID), jsonbytes.Decoded(c.Name), jsonbytes.Decoded(jsonbytes.WithQuotes(c.Args)))
		}
	}
	// The marker lines around a text envelope contain "runlog-envelope". No message may be mistaken for one of them.
	return strings.ReplaceAll(b.String(), "runlog-envelope", "runlog_envelope")
}
