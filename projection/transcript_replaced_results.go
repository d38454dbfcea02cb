package projection

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A tool can run again in a later run, after it has failed, was interrupted or was denied. Its call then gets a second
// result. Models accept only one, and the first one is no longer true. This file hides the first result from readers.

// runOf returns the number of the run that added a message, counted from 1. A run's input counts as older than the run, so the
// input of the first run has 0. The rules of this file leave the results in that input alone.
func (t *transcriptFold) runOf(m *chat.Message) uint64 {
	id := jsonbytes.KeyOf(m.ID)
	// A message whose id was taken has a suffix such as "--m2", which t.ids does not know. Look it up without the suffix.
	if at := strings.LastIndex(id, messageMark); at >= 0 && !t.ids.isUsed(messageIDs, id) {
		id = id[:at]
	}
	return t.ids.used[hashID(messageIDs, id)]
}

// replacedResults returns the unsuccessful results for whose calls a later run has added another one. The fold keeps them, so
// that they do not come back with a client's input.
func (t *transcriptFold) replacedResults() (replaced map[*chat.Message]bool) {
	var candidates []*chat.Message
	var newest map[string]uint64 // by the call of a candidate: the last run with a result
	for e := t.conv.head; e != nil; e = e.next {
		if e.msg.IsUnsuccessful() && t.runOf(e.msg) > 0 && e.msg.ToolCallID != "" {
			candidates = append(candidates, e.msg)
			put(&newest, jsonbytes.KeyOf(e.msg.ToolCallID), 0)
		}
	}
	for e := t.conv.head; e != nil && newest != nil; e = e.next {
		call := jsonbytes.KeyOf(e.msg.ToolCallID)
		if run, isCandidate := newest[call]; isCandidate {
			newest[call] = max(run, t.runOf(e.msg))
		}
	}
	for _, m := range candidates {
		if t.runOf(m) < newest[jsonbytes.KeyOf(m.ToolCallID)] {
			put(&replaced, m, true) // creates the map if it is nil
		}
	}
	return replaced
}

// visibleMessages returns the messages that readers get.
func (t *transcriptFold) visibleMessages() []*chat.Message {
	replaced := t.replacedResults()
	if replaced == nil {
		return t.conv.list()
	}
	return slices.DeleteFunc(t.conv.list(), func(m *chat.Message) bool { return replaced[m] })
}

// clearFailureMarks prepares a result for a correction. If an earlier run wrote the result, its marks must not stay on the
// new content.
func (t *transcriptFold) clearFailureMarks(m *chat.Message) {
	if run := t.runOf(m); m.IsUnsuccessful() && run > 0 && run < t.ids.run {
		m.Meta = chat.Metadata{} // frameworks have their own marks beside those of runlog
	}
}
