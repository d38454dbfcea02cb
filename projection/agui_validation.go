package projection

import (
	"math/bits"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/chat"
)

// This file checks the form of the event fields that the folds read. A run with the strict grammar has only events that AG-UI's
// published client accepts. But lenient runs and old logs can have a field of the wrong form, such as a number as messageId.
// Such a field counts as absent. If the event then does not say what it is about, the folds ignore it.

// Sets of string fields, with one bit for each [field].
const (
	textStrings      = 1<<fMessageID | 1<<fSubagent
	toolStrings      = 1<<fToolCallID | 1<<fSubagent
	toolStartStrings = toolStrings | 1<<fToolCallName | 1<<fParentMessageID
	deltaString      = 1 << fDelta
	roleAndName      = 1<<fRole | 1<<fName
	activityStrings  = textStrings | 1<<fActivityType
	encryptedStrings = 1<<fSubtype | 1<<fEntityID | 1<<fEncryptedValue | 1<<fSubagent
	subagentStrings  = 1<<fSubagent | 1<<fName | 1<<fDescription | 1<<fParentSubagent | 1<<fParentToolCall | 1<<fParentMessageID

	// requiredStrings are the fields that say what an event is about. If one is there but is no string, the event is ignored.
	requiredStrings = 1<<fMessageID | 1<<fToolCallID | 1<<fDelta | 1<<fStepName | 1<<fSubtype | 1<<fEntityID | 1<<fEncryptedValue
)

// stringFields lists, for each event type, the fields that are strings.
var stringFields = [...]uint64{
	event.TypeStepStarted:             1<<fStepName | 1<<fSubagent,
	event.TypeStepFinished:            1<<fStepName | 1<<fSubagent,
	event.TypeTextMessageStart:        textStrings | roleAndName,
	event.TypeTextMessageContent:      textStrings | deltaString,
	event.TypeTextMessageEnd:          textStrings,
	event.TypeTextMessageChunk:        textStrings | roleAndName | deltaString,
	event.TypeToolCallStart:           toolStartStrings,
	event.TypeToolCallArgs:            toolStrings | deltaString,
	event.TypeToolCallEnd:             toolStrings,
	event.TypeToolCallChunk:           toolStartStrings | deltaString,
	event.TypeToolCallResult:          textStrings | toolStrings | 1<<fRole,
	event.TypeStateSnapshot:           1 << fSubagent,
	event.TypeStateDelta:              1 << fSubagent,
	event.TypeActivitySnapshot:        activityStrings,
	event.TypeActivityDelta:           activityStrings,
	event.TypeReasoningStart:          textStrings,
	event.TypeReasoningEnd:            textStrings,
	event.TypeReasoningMessageStart:   textStrings,
	event.TypeReasoningMessageContent: textStrings | deltaString,
	event.TypeReasoningMessageEnd:     textStrings,
	event.TypeReasoningMessageChunk:   textStrings | deltaString,
	event.TypeReasoningEncryptedValue: encryptedStrings,
	event.TypeCustom:                  1 << fSubagent,
	event.TypeSubagentStarted:         subagentStrings,
	event.TypeSubagentFinished:        1 << fSubagent,
	event.TypeSubagentError:           1 << fSubagent,

	event.TypeThinkingStart:              1 << fSubagent,
	event.TypeThinkingEnd:                1 << fSubagent,
	event.TypeThinkingTextMessageStart:   1 << fSubagent,
	event.TypeThinkingTextMessageContent: 1<<fSubagent | deltaString,
	event.TypeThinkingTextMessageEnd:     1 << fSubagent,
}

// wellFormed drops the fields of the wrong form, and reports whether a fold can still use the event.
func (f *eventFields) wellFormed() bool {
	if int(f.typ) < len(stringFields) {
		// A missing field is accepted. A field that is not a string is dropped, or makes the event unusable if it is required.
		for want := stringFields[f.typ]; want != 0; want &= want - 1 { // for each bit that is set
			n := field(bits.TrailingZeros64(want))
			if !f.has(n) || scan.IsString(f.get(n)) {
				continue
			}
			if requiredStrings&(1<<n) != 0 {
				return false
			}
			f.drop(n)
		}
	}
	if f.has(fMetadata) && !scan.IsObject(f.get(fMetadata)) {
		f.drop(fMetadata)
	}
	return f.wellFormedValues()
}

// drop makes a field absent.
func (f *eventFields) drop(n field) { f.at[n].from, f.at[n].to = 0, 0 }

// wellFormedValues checks the fields that are not simply strings.
func (f *eventFields) wellFormedValues() bool {
	switch f.typ {
	case event.TypeTextMessageContent, event.TypeReasoningMessageContent, event.TypeThinkingTextMessageContent, event.TypeToolCallArgs:
		return f.has(fDelta)
	case event.TypeTextMessageStart, event.TypeTextMessageChunk:
		if f.has(fRole) && chat.TextRole(f.body(fRole)) == chat.RoleNone {
			f.drop(fRole) // it is streamed like an assistant's message
		}
	case event.TypeStateSnapshot:
		return f.has(fSnapshot)
	case event.TypeActivitySnapshot:
		return scan.IsObject(f.get(fContent))
	case event.TypeReasoningEncryptedValue:
		subtype := string(f.key(fSubtype))
		return f.has(fEncryptedValue) && (subtype == "tool-call" || subtype == "message")
	}
	return true
}
