package export

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file reads a model's original reply from the record of the step that has called the model, such as:
//
//	{"step":"model:chat#1","value":{"messageId":"r1-2-0","format":"responses","model":"gpt-5","body":{…}}}
//
// If the record shares texts with the events before it, that value is wrapped: "value":{"runlog.shared":{…}},"emitted":3.

// Reply is a model's reply as the model has sent it, from the record of its step. Unlike the transcript, it has what only that
// model understands: signatures, reasoning, phases, compaction and unusual ids. A later prompt for the same model gets it
// instead of the transcript's messages. This is called restoring the reply.
type Reply struct {
	// MessageID identifies the reply. The ids of its messages in the transcript begin with it: see [ReplyIDsOf].
	MessageID string
	// Emitted is the number of events directly before the record that have texts of the reply. See [Reply.WithTexts].
	Emitted int

	format Format
	value  []byte            // the record's value, as long as it has unresolved references
	pieces []json.RawMessage // the reply's blocks, items or parts. Prompts share them, so they are never changed
}

// modelStep matches the name of a step that calls a model.
var modelStep = regexp.MustCompile(`(^|/)model:[^/]*$`)

// ReadReply reads the event of a step record, which must be valid JSON. ok reports whether the record has a reply of this model in this
// format. If the reply has Emitted > 0, it shares memory with raw until [Reply.WithTexts] is called.
func ReadReply(raw []byte, format Format, model string) (a Reply, ok bool) {
	record := field(raw, "event")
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
	ok = a.MessageID != "" && formatSpecs[format].isReplyOf(model, a.value)
	if ok && a.Emitted == 0 {
		a = a.withPieces(a.value)
	}
	return a, ok
}

// isReplyOf reports whether the value of a record has a reply of the model in this format.
func (f formatSpec) isReplyOf(model string, value []byte) bool {
	if text(value, "format") != f.stored {
		return false
	}
	storedModel := text(value, "model")
	return storedModel == model || f.modelInPath && storedModel == nameInPath(model)
}

// nameInPath returns the name that a step stores for a model that is named only in the URL of the request. It is the part
// after the last slash, up to a colon: "models/gemini-pro:x" gives "gemini-pro".
func nameInPath(model string) string {
	name, _, _ := strings.Cut(model[strings.LastIndex(model, "/")+1:], ":")
	return name
}

// withPieces returns the reply with a copy of what a prompt needs from the complete value of its record.
func (a Reply) withPieces(value []byte) Reply {
	pieces := formatSpecs[a.format].pieces(value)
	for i, piece := range pieces {
		pieces[i] = slices.Clip(bytes.Clone(piece))
	}
	return Reply{MessageID: a.MessageID, format: a.format, pieces: pieces}
}

// Size returns the number of bytes that the reply has.
func (a Reply) Size() int {
	const sliceBytes = 24 // the size of a slice header
	size := len(a.value) + sliceBytes*cap(a.pieces)
	for _, piece := range a.pieces {
		size += len(piece)
	}
	return size
}
