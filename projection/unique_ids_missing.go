package projection

import (
	"fmt"

	"github.com/runlog/runlog/event"
)

// Lenient runs have events without ids. This file gives them ids, so that each START and each result begins something new:
//
//	TOOL_CALL_RESULT      unnamed-result-5-1, in the thread's fifth run
//	TEXT_MESSAGE_START    unnamed-text-5-1
//	TEXT_MESSAGE_CONTENT  unnamed-text-5-1, because it continues the newest text
//
// A chunk needs no id. transcript_unnamed_messages.go deals with the messages of a list.

// unnamedPrefix begins each id that runlog gives to something without one.
const unnamedPrefix = "unnamed-"

// unnamedCounts counts what the current run has brought without an id.
type unnamedCounts struct {
	texts, reasoning, calls, results, listed uint64

	callsWithResult uint64
}

// unnamedID returns the id for one of a kind of the current run. It has the run's number, so it is the same in all scopes.
func (n *uniqueIDs) unnamedID(kind string, number uint64) string {
	return fmt.Sprintf("%s%s-%d-%d", unnamedPrefix, kind, n.run, number)
}

// addMissingIDs puts the ids that an event lacks into it. It reports whether it has replaced f.raw.
func (n *uniqueIDs) addMissingIDs(f *eventFields) bool {
	if converted := n.thinking.convert(f); converted || n.level15 {
		return converted
	}
	hasAddedCall := !f.has(fToolCallID) && n.addCallID(f)
	return !f.has(fMessageID) && n.addMessageID(f) || hasAddedCall
}

func (n *uniqueIDs) addMessageID(f *eventFields) bool {
	counts := &n.unnamed
	var id string
	switch f.typ {
	case event.TypeTextMessageStart:
		counts.texts++
		fallthrough
	case event.TypeTextMessageContent, event.TypeTextMessageEnd:
		id = n.unnamedID("text", counts.texts)
	case event.TypeReasoningMessageStart:
		counts.reasoning++
		fallthrough
	case event.TypeReasoningMessageContent, event.TypeReasoningMessageEnd:
		id = n.unnamedID("reasoning", counts.reasoning)
	case event.TypeToolCallResult:
		counts.results++
		id = n.unnamedID("result", counts.results)
	case event.TypeActivitySnapshot, event.TypeActivityDelta:
		id = unnamedPrefix + "activity" // an activity has no start, and continues from run to run
	default:
		return false
	}
	f.setID("messageId", id)
	return true
}

func (n *uniqueIDs) addCallID(f *eventFields) bool {
	counts := &n.unnamed
	switch f.typ {
	case event.TypeToolCallStart:
		counts.calls++
	case event.TypeToolCallArgs, event.TypeToolCallEnd:
	case event.TypeToolCallResult:
		// If several calls wait, nothing says to which one the result belongs.
		if counts.calls != counts.callsWithResult+1 {
			return false
		}
		counts.callsWithResult++
	default:
		return false
	}
	f.setID("toolCallId", n.unnamedID("call", counts.calls))
	return true
}

// setID gives the event a field with an id. The event can have that field with the value null.
func (f *eventFields) setID(name, id string) {
	raw := withoutFields(f.raw, name)
	f.parse(append(appendField(raw[:len(raw)-1], name, quote(id)), '}'))
}

// addUnnamedListed returns the id for a message of a list that has none.
func (n *uniqueIDs) addUnnamedListed(snapshot bool) string {
	for {
		n.unnamed.listed++
		if id := n.unnamedID("message", n.unnamed.listed); !n.isUsed(messageIDs, id) {
			return n.addListedMessage(id, roleNone, snapshot)
		}
	}
}
