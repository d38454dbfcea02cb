package projection

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/export"
)

// turn is a message with the results of its calls. An envelope includes or omits it as a whole. Its messages are
// copies. They do not contain data that only the original run can use, except for the metadata of reasoning, calls and
// results, which they share with the transcript.
type turn struct {
	messages  []*message
	spoken    int // how many of the transcript's messages it represents
	noteChars int // the room for the notes that a prompt adds after it

	// Only a [scale] uses the following.
	thoughts    []*message // the transcript's reasoning that belongs to the turn, also if it has no signature
	pinnedChars int        // of what is sent even above the limit
	request     *message   // the whole message, after [scale.pinFiles]
}

// total adds up the sizes of turns.
func total(turns []turn, size func(turn) int) (n int) {
	for _, t := range turns {
		n += size(t)
	}
	return n
}

func (t turn) isSummary() bool { return t.messages[0].isSummary }

// staysFirst reports whether a shortened conversation keeps the turn at its start.
func (t turn) staysFirst() bool {
	return t.messages[0].role == roleSystem || t.messages[0].role == roleDeveloper || t.isSummary()
}

// isSpoken reports whether an envelope counts the message.
func (m *message) isSpoken() bool {
	return m.role != roleReasoning && m.role != roleActivity && !m.envelope() && !m.untrusted()
}

// spoken returns the number of messages that an envelope could keep.
func spoken(msgs []*message) (n int) {
	for _, m := range msgs {
		if m.isSpoken() {
			n++
		}
	}
	return n
}

// turnsOf divides messages into turns, the oldest first.
func turnsOf(msgs []*message) []turn { return turnsWith(msgs, func(*message) []turn { return nil }) }

// turnsWith is turnsOf with the turns that a function makes of activities.
func turnsWith(msgs []*message, ofActivity func(*message) []turn) (turns []turn) {
	results := make(map[string][]*message)
	for _, m := range msgs {
		if m.role == roleTool {
			results[keyOf(m.toolCallID)] = append(results[keyOf(m.toolCallID)], m)
		}
	}
	seen := make(map[string]bool)
	var signed []*message // reasoning that providers need back, before the message that follows it
	var thoughts []*message
	endThoughts := func() {
		if last := len(turns) - 1; last >= 0 {
			turns[last].thoughts, thoughts = append(turns[last].thoughts, thoughts...), nil
		}
	}
	for _, m := range msgs {
		if m.role == roleReasoning {
			thoughts = append(thoughts, m)
		}
		if m.role == roleReasoning && m.hasProviderData() {
			signed = append(signed, &message{id: m.id, role: m.role, kind: m.kind, text: m.text, encrypted: m.encrypted, meta: m.meta})
		}
		if m.role == roleActivity {
			turns = append(turns, ofActivity(m)...)
		}
		if !m.isSpoken() {
			continue
		}
		if m.role == roleTool {
			continue // it belongs to its call's turn, or it has no call
		}
		one := newTurn(m, results, seen)
		if len(one.messages) > 0 {
			if m.role == roleAssistant {
				one.messages = append(signed, one.messages...)
				one.thoughts, thoughts = thoughts, nil
			}
			endThoughts()
			turns = append(turns, one)
		}
		signed = nil
	}
	endThoughts()
	return turns
}

// hasProviderData reports whether reasoning can have a signature. The AI SDK has that in the metadata.
func (m *message) hasProviderData() bool { return m.encrypted != "" || m.meta.set }

// newTurn copies m, with one result for each call that no earlier message has made.
func newTurn(m *message, results map[string][]*message, seen map[string]bool) turn {
	own := &message{id: m.id, role: m.role, kind: m.kind, text: m.text, name: m.name, encrypted: m.encrypted, isSummary: m.isSummary}
	if m.role == roleOther { // providers know only the other roles
		own.role = roleAssistant
		own.setText("[" + decoded(m.activityType) + "] " + m.plain())
	}
	t := turn{messages: []*message{own}, spoken: 1}
	for _, c := range m.calls {
		if c.id == "" { // only in lenient runs
			named := *c
			named.id = quote("call-without-id-" + strconv.Itoa(len(seen)+1))
			c = &named
		}
		key := keyOf(c.id)
		if seen[key] {
			continue // a model could not know to which of them a result belongs
		}
		seen[key] = true
		own.hasCalls = true
		own.calls = append(own.calls, &call{id: c.id, name: orEmpty(c.name), args: validArguments(c.args), encrypted: c.encrypted, meta: c.meta})
		t.messages = append(t.messages, answerOf(c, results[key]))
		t.spoken += len(results[key])
	}
	if own.kind == contentNone && !own.hasCalls {
		return turn{spoken: 1}
	}
	return t
}

// answerOf returns the one result that is shown for a call. This is the first real result. If there is none, it is a
// text about how the call ended.
func answerOf(c *call, results []*message) *message {
	answer := &message{id: quote(keyOf(c.id) + export.UnansweredSuffix), role: roleTool, toolCallID: c.id}
	var stopped *message
	for _, r := range results {
		if r.meta.isTrue("interrupted") {
			if stopped == nil {
				stopped = r
			}
			continue
		}
		answer.id, answer.kind, answer.text, answer.errorText, answer.encrypted = r.id, r.kind, r.text, r.errorText, r.encrypted
		answer.meta = r.meta
		if r.kind == contentNone {
			answer.setText("")
		}
		return answer
	}
	if stopped == nil {
		answer.setText("No result of this call was recorded. It may have taken effect all the same: check before making it again.")
		return answer
	}
	answer.id, answer.meta = stopped.id, stopped.meta
	answer.setText("This call was interrupted: its run ended before a result was recorded. " +
		"It may have taken effect all the same: check before making it again. " +
		"What was recorded: " + stopped.plain())
	return answer
}

// validArguments returns the body of a JSON string that contains JSON. Hosts parse the arguments of every call in a
// history, and fail if they are incomplete.
func validArguments(args []byte) []byte {
	text := decoded(quoted(args))
	switch {
	case strings.TrimSpace(text) == "":
		return []byte(`{}`)
	case json.Valid([]byte(text)):
		return args
	}
	return bodyOf(`{"incomplete":` + quote(text) + `}`)
}

// decoded is goString for a value that can be absent.
func decoded(raw string) string { return goString([]byte(raw)) }

func bodyOf(s string) []byte {
	q := quote(s)
	return []byte(q[1 : len(q)-1])
}

func (m *message) mark() { m.meta.merge([]byte(`{"` + envelopeMark + `":1}`)) }

func (m *message) setText(s string) { m.kind, m.text = contentText, bodyOf(s) }

// plain returns the content as readable text.
func (m *message) plain() string {
	if m.kind == contentText {
		return decoded(quoted(m.text))
	}
	var parts []string
	it := scan.Elements(m.text)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		if text := scan.Member(v, "text"); scan.IsString(text) {
			parts = append(parts, goString(text))
		} else {
			parts = append(parts, "["+goString(scan.Member(v, "type"))+" left out]")
		}
	}
	return strings.Join(parts, "\n")
}

// cut returns the turn with each text cut to about limit characters. If a signed text is cut, the provider's signature
// is removed.
func (t turn) cut(limit int) turn {
	out := t
	out.messages = nil
	for _, m := range t.messages {
		short := *m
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
			short.setText(clip(m.plain(), limit))
		}
		if utf8.RuneCountInString(m.errorText) > limit {
			short.errorText = quote(clip(decoded(m.errorText), limit))
		}
		short.calls = nil
		for _, c := range m.calls {
			own := *c
			if utf8.RuneCount(c.args) > limit || len(c.encrypted) > limit {
				own.encrypted = ""
			}
			if utf8.RuneCount(c.args) > limit {
				own.args = bodyOf(`{"cut":` + quote(clip(decoded(quoted(c.args)), limit)) + `}`)
			}
			short.calls = append(short.calls, &own)
		}
		out.messages = append(out.messages, &short)
	}
	return out
}

func clip(s string, limit int) string {
	runes := []rune(s)
	if len(runes) <= limit {
		return s
	}
	return fmt.Sprintf("%s [… %d characters cut]", string(runes[:limit]), len(runes)-limit)
}

// text returns the turn as lines, ending in a line break.
func (t turn) text() string {
	var b strings.Builder
	for _, m := range t.messages {
		if m.role == roleReasoning {
			continue
		}
		if m.role == roleTool {
			fmt.Fprintf(&b, "[result of %s]\n%s\n", decoded(m.toolCallID), m.plain())
			if m.errorText != "" {
				fmt.Fprintf(&b, "[error] %s\n", decoded(m.errorText))
			}
			continue
		}
		fmt.Fprintf(&b, "\n[%s]\n", roleNames[m.role])
		if m.kind != contentNone {
			b.WriteString(m.plain() + "\n")
		}
		for _, c := range m.calls {
			fmt.Fprintf(&b, "[call %s of %s] %s\n", decoded(c.id), decoded(c.name), decoded(quoted(c.args)))
		}
	}
	return strings.ReplaceAll(b.String(), "runlog-envelope", "runlog_envelope")
}
