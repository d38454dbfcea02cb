package projection

import (
	"slices"
	"strings"
)

// A tool can run again in a later run, after it has failed, was interrupted or was denied. Its call then gets a second
// result. Models accept only one, and the first one is no longer true.

// setbacks are the members of a result's metadata that say that the tool has not succeeded.
var setbacks = []string{"failed", "interrupted", "denied"}

func (m *message) isSetback() bool {
	return m.role == roleTool && slices.ContainsFunc(setbacks, m.meta.isTrue)
}

// runOf returns the number of the run that added a message. It is 0 for the input of the first run.
func (t *transcriptFold) runOf(m *message) uint64 {
	id := keyOf(m.id)
	if at := strings.LastIndex(id, placeMark); at >= 0 && !t.names.known(messageIDs, id) {
		id = id[:at]
	}
	return t.names.used[hashID(messageIDs, id)]
}

// replacedResults returns the setbacks for whose calls a later run has added another message. The fold keeps them, so
// that they do not come back with a client's input.
func (t *transcriptFold) replacedResults() (replaced map[*message]bool) {
	var candidates []*message
	for e := t.conv.head; e != nil; e = e.next {
		if e.msg.isSetback() && t.runOf(e.msg) > 0 {
			candidates = append(candidates, e.msg)
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	newest := make(map[string]uint64) // by call: the last run with a result
	for e := t.conv.head; e != nil; e = e.next {
		if call := keyOf(e.msg.toolCallID); e.msg.toolCallID != "" {
			newest[call] = max(newest[call], t.runOf(e.msg))
		}
	}
	for _, m := range candidates {
		if t.runOf(m) < newest[keyOf(m.toolCallID)] {
			put(&replaced, m, true)
		}
	}
	return replaced
}

// shown returns the messages that readers get.
func (t *transcriptFold) shown() []*message {
	replaced := t.replacedResults()
	if replaced == nil {
		return t.conv.list()
	}
	return slices.DeleteFunc(t.conv.list(), func(m *message) bool { return replaced[m] })
}

// forgetSetback prepares a result for a correction. If an earlier run wrote the result, its marks must not stay on the
// new content.
func (t *transcriptFold) forgetSetback(m *message) {
	if run := t.runOf(m); m.isSetback() && run > 0 && run < t.names.run {
		m.meta = metadata{} // frameworks have their own marks beside those of runlog
	}
}
