package projection

import (
	"bytes"
	"encoding/json"
	"iter"
	"regexp"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Reading computes the messages of one run as the plain text that people read, for a search. It has the same messages
// with the same ids as the run's transcript. Only one goroutine can use a Reading.
//
// It also records in which event each message first appeared, so that a search can tell new messages from repeated history. The
// second half of this file removes the escapes from JSON in arguments and results, so that a search finds "Köln" in "K\u00f6ln".
type Reading struct {
	transcript *transcriptFold
	origins    map[string]origin // by the key of the message's id
	// The next two fields serve a [Tallier], which takes the titles for lists of runs and threads from the first messages. They
	// tell it when it has seen enough.
	hasUserMessage bool // the run has a message of the user
	hasReply       bool // after it, the run began a message with another role
}

// origin is the event in which a message first appeared.
type origin struct {
	offset event.Offset
	typ    event.Type
}

// NewReading returns the reading of a run without events. number is the run's number in its thread, from 1: see [NumberRun].
func NewReading(number uint64) *Reading {
	r := &Reading{transcript: newTranscript(), origins: make(map[string]origin)}
	r.transcript.ids.beginRun(number)
	return r
}

// Apply processes one record, like [Fold.Apply].
func (r *Reading) Apply(rec event.Record) {
	var f agui.Event
	if f.Parse(rec.Raw) {
		r.apply(&f, rec.Offset)
	}
}

// apply applies an event to the transcript, and records the origin of each message that the event has added.
func (r *Reading) apply(f *agui.Event, offset event.Offset) {
	t := r.transcript
	before := t.conv.len
	t.ids.apply(f)
	t.apply(f)
	at := origin{offset, f.Type}
	switch {
	case at.hasMessageList():
		for e := t.conv.head; e != nil; e = e.next {
			r.recordOrigin(e.msg, at)
		}
	case f.Type == event.TypeCustom: // it appends the messages that the run has taken from its inbox
		for e, n := t.conv.tail, t.conv.len; n > before; e, n = e.prev, n-1 {
			r.recordOrigin(e.msg, at)
		}
	case t.conv.len > before: // the event has added one message
		added := t.conv.tail
		// Usually the new message is the last one. But a tool result is inserted after the message that has its call (owner),
		// at the end of the sequence of results that follows that message.
		if call, ok := t.conv.calls[string(f.Key(agui.FieldToolCallID))]; ok && f.Type == event.TypeToolCallResult && f.Has(agui.FieldToolCallID) {
			added = call.owner.next.sequence.last
		}
		r.recordOrigin(added.msg, at)
		r.hasReply = r.hasReply || r.hasUserMessage && added.msg.Role != chat.RoleUser
	}
}

// hasMessageList reports whether the event has a list of messages. Such a list can repeat earlier runs.
func (o origin) hasMessageList() bool {
	return o.typ == event.TypeRunStarted || o.typ == event.TypeMessagesSnapshot
}

// recordOrigin records the event in which a message has appeared, unless an earlier one had it.
func (r *Reading) recordOrigin(m *chat.Message, at origin) {
	r.hasUserMessage = r.hasUserMessage || m.Role == chat.RoleUser
	key := jsonbytes.KeyOf(m.ID)
	if _, known := r.origins[key]; !known {
		r.origins[key] = at
	}
}

// Source says how a message came into its run.
type Source uint8

// The sources of a message.
const (
	// SourceStream is a message that the run wrote with events of its own. It is always new. This is the zero value.
	SourceStream Source = iota
	// SourceTurn is a message of the input or of a snapshot, from the last user message on. Usually it is new.
	SourceTurn
	// SourceHistory is an older message of the input or of a snapshot. Usually an earlier run has it too.
	SourceHistory
)

// PlainMessage is a message of a [Reading].
type PlainMessage struct {
	ID     string
	Role   string
	Offset event.Offset // of the event that began it
	Source Source
	// Texts are its content, and the name and the arguments of each call. They are valid until the next message.
	Texts [][]byte
}

// Hash returns a hash of the role and the texts.
func (m *PlainMessage) Hash() uint64 {
	d := xxhash.New()
	d.WriteString(m.Role)
	for _, text := range m.Texts {
		if len(text) > 0 { // clients write no content in several ways
			d.WriteString("\x00")
			d.Write(text)
		}
	}
	return d.Sum64()
}

// Messages returns the messages in the order of the transcript. Activities are left out, because they are not text.
func (r *Reading) Messages() iter.Seq[PlainMessage] {
	return func(yield func(PlainMessage) bool) {
		// replaced has the unsuccessful tool results whose calls have got another result from a later run. They are left out.
		turnStart, replaced := r.turnStart(), r.transcript.replacedResults()
		source := SourceHistory
		var texts [][]byte
		for e := r.transcript.conv.head; e != nil; e = e.next {
			if e == turnStart {
				source = SourceTurn
			}
			m := e.msg
			if m.Role == chat.RoleActivity || replaced[m] {
				continue
			}
			texts = appendTexts(m, texts[:0])
			at := r.origins[jsonbytes.KeyOf(m.ID)]
			plain := PlainMessage{ID: jsonbytes.GoString([]byte(m.ID)), Role: roleNameOf(m), Offset: at.offset, Texts: texts}
			if at.hasMessageList() {
				plain.Source = source
			}
			if !yield(plain) {
				return
			}
		}
	}
}

// turnStart returns the first message that is not history: the last user message, or the message after the last reply in the
// input. The latter is for a run that continues with the results of the client's tools.
func (r *Reading) turnStart() *entry {
	conv := &r.transcript.conv
	for e := conv.tail; e != nil; e = e.prev {
		at := r.origins[jsonbytes.KeyOf(e.msg.ID)]
		switch {
		case e.msg.Role == chat.RoleUser:
			return e
		case e.msg.Role == chat.RoleAssistant && at.typ == event.TypeRunStarted:
			return e.next
		}
	}
	return conv.head
}

// Withdrawn contains the hashed ids of the messages and calls that a run has withdrawn, which means removed from its transcript.
// For example, a host withdraws a half-written reply before its step runs again. Clients can send such messages back as history.
type Withdrawn map[uint64]bool

// Withdrawn returns what the run has withdrawn.
func (r *Reading) Withdrawn() Withdrawn { return r.transcript.ids.withdrawn }

// Has reports whether the message with this id was withdrawn.
func (w Withdrawn) Has(id string) bool { return w[hashID(messageIDs, id)] }

func roleNameOf(m *chat.Message) string {
	if m.Role == chat.RoleOther { // AG-UI does not define this role. Its name is then stored in activityType
		return jsonbytes.GoString([]byte(m.ActivityType))
	}
	return chat.RoleNames[m.Role]
}

// appendTexts appends the decoded texts of the message and of its calls. They are stored as JSON: jsonbytes.KeyBytes decodes a string
// with its quotes, and scan.Text one without them.
func appendTexts(m *chat.Message, texts [][]byte) [][]byte {
	from := len(texts)
	texts = appendContentTexts(m, texts)
	if m.Role == chat.RoleTool {
		for i, text := range texts[from:] {
			if bytes.IndexByte(text, '\\') >= 0 {
				texts[from+i] = appendReadable(nil, text, maxJSONLayers) // many tools return JSON that escapes all letters outside of ASCII
			}
		}
	}
	if m.ErrorText != "" {
		texts = append(texts, jsonbytes.KeyBytes([]byte(m.ErrorText)))
	}
	for _, c := range m.Calls {
		if c.Name != "" {
			texts = append(texts, jsonbytes.KeyBytes([]byte(c.Name)))
		}
		args := scan.Text(c.Args)
		if start := args[scan.SkipSpace(args, 0):]; scan.IsObject(start) || scan.IsArray(start) || scan.IsString(start) {
			args = appendDecoded(nil, args, maxJSONLayers) // JSON, which can be incomplete
		}
		texts = append(texts, args)
	}
	return texts
}

// maxJSONLayers limits how often JSON is decoded that is nested in the strings of other JSON.
const maxJSONLayers = 4

// appendReadable appends a text without the escapes of the JSON in it. The JSON can stand between other words, and there can
// be several values. Other backslashes stay, for example those of a path.
func appendReadable(dst, text []byte, layers int) []byte {
	if layers == 0 || bytes.IndexByte(text, '\\') < 0 {
		return append(dst, text...)
	}
	if json.Valid(text) {
		return appendDecoded(dst, text, layers)
	}
	// One stray quote in the other words would swap the inside and the outside of all strings. So each part between two quotes
	// is checked.
	from := bytes.IndexByte(text, '"') + 1
	if from == 0 {
		return append(dst, text...)
	}
	// In each round, text[from:to] is the part between a quote and the next one, or the end of the text.
	for dst = append(dst, text[:from]...); from < len(text); {
		to := scan.StringEnd(text, from-1) - 1
		if to < 0 {
			to = len(text)
		}
		if isEscapedString(text, from, to) {
			dst = appendReadable(dst, scan.Text(text[from:to]), layers-1)
		} else {
			dst = append(dst, text[from:to]...)
		}
		dst, from = append(dst, text[to:min(to+1, len(text))]...), to+1
	}
	return dst
}

var escapedLetter = regexp.MustCompile(`\\u[[:xdigit:]]{4}`)

// isEscapedString reports whether text[from:to], which follows a quote, is a JSON string with escapes. It must have an
// escaped letter, or stand where JSON has strings.
func isEscapedString(text []byte, from, to int) bool {
	if bytes.IndexByte(text[from:to], '\\') < 0 {
		return false
	}
	if escapedLetter.Match(text[from:to]) {
		return true
	}
	// In JSON, a string comes after one of { [ , : and before one of : , ] }.
	before, after := bytes.TrimRight(text[:from-1], " \t\r\n"), bytes.TrimLeft(text[min(to+1, len(text)):], " \t\r\n")
	return bytes.ContainsAny(before[max(0, len(before)-1):], "{[,:") && bytes.ContainsAny(after[:min(1, len(after))], ":,]}") &&
		json.Valid(text[from-1:to+1])
}

// appendDecoded appends JSON without its escapes, also those of JSON inside its strings. The JSON can be incomplete.
func appendDecoded(dst, text []byte, layers int) []byte {
	for {
		start := bytes.IndexByte(text, '"')
		end := -1
		if start >= 0 {
			end = scan.StringEnd(text, start)
		}
		// No complete string is left.
		if end < start+2 {
			break
		}
		dst = appendReadable(append(dst, text[:start+1]...), scan.Text(text[start+1:end-1]), layers-1)
		dst, text = append(dst, '"'), text[end:]
	}
	return append(dst, scan.Text(text)...)
}

// appendContentTexts appends the decoded content, without images and other attachments.
func appendContentTexts(m *chat.Message, texts [][]byte) [][]byte {
	switch m.Kind {
	case chat.ContentText:
		return append(texts, scan.Text(m.Text))
	case chat.ContentJSON:
		parts := scan.Elements(m.Text)
		for part, ok := parts.Next(); ok; part, ok = parts.Next() {
			if text := scan.Field(part, "text"); scan.IsString(text) {
				texts = append(texts, jsonbytes.KeyBytes(text))
			}
		}
	}
	return texts
}
