package projection

import (
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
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

	callsWithResult uint64 // including the withdrawn calls, which need none
}

// unnamedID returns an id such as "unnamed-text-5-1". It has the run's number, so it is the same in all scopes.
func unnamedID(kind string, run, number uint64) string {
	return fmt.Sprintf("%s%s-%d-%d", unnamedPrefix, kind, run, number)
}

// addMissingIDs puts the ids that an event lacks into it. It reports whether it has replaced f.Raw.
func (n *uniqueIDs) addMissingIDs(f *agui.Event) bool {
	if converted := n.thinking.Convert(f); converted || n.level15 {
		return converted
	}
	hasAddedCall := !f.Has(agui.FieldToolCallID) && n.unnamed.addCallID(f, n.run)
	return !f.Has(agui.FieldMessageID) && n.unnamed.addMessageID(f, n.run) || hasAddedCall
}

func (counts *unnamedCounts) addMessageID(f *agui.Event, run uint64) bool {
	var id string
	switch f.Type {
	case event.TypeTextMessageStart:
		counts.texts++
		fallthrough
	case event.TypeTextMessageContent, event.TypeTextMessageEnd:
		id = unnamedID("text", run, counts.texts)
	case event.TypeReasoningMessageStart:
		counts.reasoning++
		fallthrough
	case event.TypeReasoningMessageContent, event.TypeReasoningMessageEnd:
		id = unnamedID("reasoning", run, counts.reasoning)
	case event.TypeToolCallResult:
		counts.results++
		id = unnamedID("result", run, counts.results)
	case event.TypeActivitySnapshot, event.TypeActivityDelta:
		id = unnamedPrefix + "activity" // an activity has no start, and continues from run to run
	default:
		return false
	}
	setID(f, "messageId", id)
	return true
}

func (counts *unnamedCounts) addCallID(f *agui.Event, run uint64) bool {
	switch f.Type {
	case event.TypeToolCallStart:
		counts.calls++
	case event.TypeToolCallArgs:
	case event.TypeToolCallEnd:
		if f.Withdraws() && counts.callsWithResult < counts.calls {
			counts.callsWithResult++
		}
	case event.TypeToolCallResult:
		// If several calls wait, nothing says to which one the result belongs.
		if counts.calls != counts.callsWithResult+1 {
			return false
		}
		counts.callsWithResult++
	default:
		return false
	}
	setID(f, "toolCallId", unnamedID("call", run, counts.calls))
	return true
}

// setID gives the event a field with an id. The event can have that field with the value null.
func setID(f *agui.Event, name, id string) {
	raw := jsonbytes.WithoutFields(f.Raw, name)
	f.Parse(append(jsonbytes.AppendField(raw[:len(raw)-1], name, jsonbytes.Quote(id)), '}'))
}

// nextListedID returns the id for the next message of a list that has none.
func nextListedID(ids *uniqueIDs) string {
	for {
		ids.unnamed.listed++
		if id := unnamedID("message", ids.run, ids.unnamed.listed); !ids.isUsed(messageIDs, id) {
			return id
		}
	}
}
