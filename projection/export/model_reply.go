package export

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// This file reads a model's original reply from the record of the step that has called the model. To save space, a record need not repeat
// the texts that the step has also emitted as events. Its value is then under "runlog.shared", and has a reference instead of each such
// text: {"runlog.textAt": PATH}, where PATH leads into the list of these events. [Answer.WithTexts] resolves the references.

// Answer is a model's reply as the model has sent it, from the record of its step. Unlike the transcript, it has what only that
// model understands: signatures, reasoning, phases, compaction and unusual ids. A later prompt for the same model gets it
// instead of the transcript's messages. This is called restoring the reply.
type Answer struct {
	// MessageID identifies the reply. The ids of its messages in the transcript begin with it: see [AnswerIDsOf].
	MessageID string
	// Emitted is the number of events directly before the record that have texts of the reply. See [Answer.WithTexts].
	Emitted int

	format Format
	value  []byte            // the record's value, as long as it has unresolved references
	pieces []json.RawMessage // the reply's blocks, items or parts. Prompts share them, so they are never changed
}

// modelStep matches the name of a step that calls a model.
var modelStep = regexp.MustCompile(`(^|/)model:[^/]*$`)

// ReadAnswer reads the event of a step record, which must be valid JSON. ok reports whether the record has a reply of this model in this
// format. If the reply has Emitted > 0, it shares memory with raw until [Answer.WithTexts] is called.
func ReadAnswer(raw []byte, format Format, model string) (a Answer, ok bool) {
	record, spec := field(raw, "event"), formatSpecs[format]
	if !modelStep.MatchString(text(record, "step")) {
		return a, false
	}
	a.format, a.value = format, field(record, "value")
	if shared := field(a.value, "runlog.shared"); shared != nil {
		emitted, err := strconv.Atoi(string(field(record, "emitted")))
		if err != nil || emitted <= 0 {
			return a, false
		}
		a.value, a.Emitted = shared, emitted
	}
	a.MessageID = text(a.value, "messageId")
	storedModel := text(a.value, "model")
	// The record must have this format (spec.stored is its name in records) and this model. With some APIs (modelInPath), only
	// the URL of the request names the model, and the record then has a shortened name.
	ok = a.MessageID != "" && text(a.value, "format") == spec.stored && (storedModel == model || spec.modelInPath && storedModel == nameInPath(model))
	if ok && a.Emitted == 0 {
		a = a.withPieces(a.value)
	}
	return a, ok
}

// withPieces returns the reply with a copy of what a prompt needs from the complete value of its record.
func (a Answer) withPieces(value []byte) Answer {
	pieces := formatSpecs[a.format].pieces(value)
	for i, piece := range pieces {
		pieces[i] = slices.Clip(bytes.Clone(piece))
	}
	return Answer{MessageID: a.MessageID, format: a.format, pieces: pieces}
}

// nameInPath returns the name that a step stores for a model that is named only in the URL of the request. It is the part
// after the last slash, up to a colon: "models/gemini-pro:x" gives "gemini-pro".
func nameInPath(model string) string {
	name, _, _ := strings.Cut(model[strings.LastIndex(model, "/")+1:], ":")
	return name
}

// Size returns the number of bytes that the reply has.
func (a Answer) Size() int {
	const sliceBytes = 24 // the size of a slice header
	size := len(a.value) + sliceBytes*cap(a.pieces)
	for _, piece := range a.pieces {
		size += len(piece)
	}
	return size
}

// The limits of [Answer.WithTexts]. Without them, a small record could repeat a large text very often.
const (
	maxReferences  = 1024
	maxSharedBytes = 64 << 20
	maxPathLength  = 16
)

// WithTexts returns the reply with the texts of its events instead of the references to them. It reports whether the events
// have all of these texts.
func (a Answer) WithTexts(events []json.RawMessage) (Answer, bool) {
	if a.Emitted == 0 {
		return a, true
	}
	all, rest := array(events...), a.value
	// Each reference adds two fragments: the JSON before it, and the text that replaces it.
	var fragments [][]byte
	for size := 0; len(fragments) <= 2*maxReferences && size <= maxSharedBytes; {
		at := bytes.Index(rest, []byte(`{"runlog.textAt":`)) // inside a string, the quotes would be escaped
		if at < 0 {
			return a.withPieces(bytes.Join(append(fragments, rest), nil)), true
		}
		end := scan.ValueEnd(rest, at)
		found := valueAt(all, field(rest[at:end], "runlog.textAt"))
		if !scan.IsString(found) {
			break
		}
		fragments, rest, size = append(fragments, rest[:at], found), rest[end:], size+len(found)
	}
	return a, false
}

// valueAt follows a JSON array of field names and indexes. It returns nil if there is no such value.
func valueAt(value, path []byte) []byte {
	keys := scan.Elements(path)
	for range maxPathLength {
		key, more := keys.Next()
		if !more {
			return value
		}
		if index, err := strconv.Atoi(string(key)); err == nil {
			value = element(value, index)
		} else {
			value = field(value, text(key))
		}
	}
	return nil
}

func element(list []byte, index int) []byte {
	elements := scan.Elements(list)
	for v, ok := elements.Next(); ok; v, ok = elements.Next() {
		if index == 0 {
			return v
		}
		index--
	}
	return nil
}

// AnswerIDs returns one list for each message: the candidates for the [Answer.MessageID] of the reply that it is a part of.
// The list is nil for a message that cannot be from a model, such as a user's.
func AnswerIDs(messages []json.RawMessage) (ids [][]string) {
	for _, m := range decode(messages) {
		ids = append(ids, m.replyIDs())
	}
	return ids
}

// RunOfAnswer returns the run that an [Answer.MessageID] names, or "" if the id has another form. The form is the id of the run,
// an epoch and a number, joined with hyphens.
func RunOfAnswer(id string) event.RunID {
	id, _ = cutNumber(id)
	if run, found := cutNumber(id); found {
		return event.RunID(run)
	}
	return ""
}

// cutNumber removes a hyphen and digits from the end of an id.
func cutNumber(id string) (rest string, found bool) {
	if rest = strings.TrimRight(id, "0123456789"); len(rest) < len(id) && strings.HasSuffix(rest, "-") {
		return rest[:len(rest)-1], true
	}
	return id, false
}

// replyIDs returns the ids that the message's reply can have. An activity message can be a part of a reply, too, such as a
// generated picture.
func (m *message) replyIDs() []string {
	if m.role != "assistant" && m.role != "activity" {
		return nil
	}
	return AnswerIDsOf(m.id)
}

// AnswerIDsOf is [AnswerIDs] for the id of one assistant message. That id is usually the reply's id with a hyphen and a number. In older
// records, the first message has no number. So both readings are returned.
func AnswerIDsOf(id string) []string {
	rest, _ := cutNumber(id)
	return []string{id, rest}
}
