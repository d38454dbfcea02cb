package export

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// Answer is what a model has sent, from the record of its step. Unlike the transcript, it has what only that model
// understands: signatures, reasoning, phases, compaction and unusual ids.
type Answer struct {
	// MessageID is the beginning of the ids of its messages.
	MessageID string
	// Emitted is the number of events directly before the record that have texts of the answer. See [Answer.WithTexts].
	Emitted int
	value   []byte
}

var modelStep = regexp.MustCompile(`(^|/)model:[^/]*$`)

// ReadAnswer reads the event of a step record, which must be valid JSON. It reports whether that has an answer of the model,
// in the format. The answer refers to the bytes of the event.
func ReadAnswer(raw []byte, format Format, model string) (a Answer, ok bool) {
	record, f := member(raw, "event"), forms[format]
	if !modelStep.MatchString(text(record, "step")) {
		return a, false
	}
	a.value = member(record, "value")
	if shared := member(a.value, "runlog.shared"); shared != nil {
		emitted, err := strconv.Atoi(string(member(record, "emitted")))
		if err != nil || emitted <= 0 {
			return a, false
		}
		a.value, a.Emitted = shared, emitted
	}
	a.MessageID = text(a.value, "messageId")
	named := text(a.value, "model")
	return a, a.MessageID != "" && text(a.value, "format") == f.stored && (named == model || f.modelInPath && named == nameInPath(model))
}

// nameInPath returns what a step knows of a model that only the address names.
func nameInPath(model string) string {
	name, _, _ := strings.Cut(model[strings.LastIndex(model, "/")+1:], ":")
	return name
}

// Size returns the number of bytes that the answer has.
func (a Answer) Size() int { return len(a.value) }

// The limits of [Answer.WithTexts]. Without them, a small record could repeat a large text very often.
const (
	maxReferences  = 1024
	maxSharedBytes = 64 << 20
	maxPathLength  = 16
)

// WithTexts returns the answer with the texts of its events in place of the references to them. It reports whether the events
// have all of these texts.
func (a Answer) WithTexts(events []json.RawMessage) (Answer, bool) {
	all, rest := array(events...), a.value
	var pieces [][]byte
	for size := 0; len(pieces) <= 2*maxReferences && size <= maxSharedBytes; {
		at := bytes.Index(rest, []byte(`{"runlog.textAt":`)) // inside a string, the quotes would be escaped
		if at < 0 {
			return Answer{MessageID: a.MessageID, value: bytes.Join(append(pieces, rest), nil)}, true
		}
		end := scan.ValueEnd(rest, at)
		found := valueAt(all, member(rest[at:end], "runlog.textAt"))
		if !scan.IsString(found) {
			break
		}
		pieces, rest, size = append(pieces, rest[:at], found), rest[end:], size+len(found)
	}
	return a, false
}

// valueAt follows a JSON array of member names and indexes. It returns nil if there is no such value.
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
			value = member(value, text(key))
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

// AnswerIDs returns for each message the values of [Answer.MessageID] that its answer can have.
func AnswerIDs(messages []json.RawMessage) (ids [][]string) {
	for _, m := range decode(messages) {
		ids = append(ids, m.answerIDs())
	}
	return ids
}

var lastNumber = regexp.MustCompile(`-\d+$`)

// answerIDs returns the ids that the message's answer can have. In older records, the first message has no number.
func (m *message) answerIDs() []string {
	if m.role != "assistant" && m.role != "activity" {
		return nil
	}
	return []string{m.id, lastNumber.ReplaceAllLiteralString(m.id, "")}
}
