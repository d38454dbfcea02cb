package agui

import (
	"math/bits"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/chat"
)

// This file checks the form of the event fields that the folds read. A run with the strict grammar has only events that AG-UI's
// published client accepts. But lenient runs and old logs can have a field of the wrong form, such as a number as messageId.
// Such a field counts as absent. If the event then does not say what it is about, the folds ignore it.

// Sets of string fields, with one bit for each [Field].
const (
	textStrings      = 1<<FieldMessageID | 1<<FieldSubagent
	toolStrings      = 1<<FieldToolCallID | 1<<FieldSubagent
	toolStartStrings = toolStrings | 1<<FieldToolCallName | 1<<FieldParentMessageID
	deltaString      = 1 << FieldDelta
	roleAndName      = 1<<FieldRole | 1<<FieldName
	activityStrings  = textStrings | 1<<FieldActivityType
	encryptedStrings = 1<<FieldSubtype | 1<<FieldEntityID | 1<<FieldEncryptedValue | 1<<FieldSubagent
	subagentStrings  = 1<<FieldSubagent | 1<<FieldName | 1<<FieldDescription | 1<<FieldParentSubagent | 1<<FieldParentToolCall | 1<<FieldParentMessageID

	// requiredStrings are the fields that say what an event is about. If one is there but is no string, the event is ignored.
	requiredStrings = 1<<FieldMessageID | 1<<FieldToolCallID | 1<<FieldDelta | 1<<FieldStepName | 1<<FieldSubtype | 1<<FieldEntityID | 1<<FieldEncryptedValue
)

// stringFields lists, for each event type, the fields that are strings.
var stringFields = [...]uint64{
	event.TypeStepStarted:             1<<FieldStepName | 1<<FieldSubagent,
	event.TypeStepFinished:            1<<FieldStepName | 1<<FieldSubagent,
	event.TypeTextMessageStart:        textStrings | roleAndName,
	event.TypeTextMessageContent:      textStrings | deltaString,
	event.TypeTextMessageEnd:          textStrings,
	event.TypeTextMessageChunk:        textStrings | roleAndName | deltaString,
	event.TypeToolCallStart:           toolStartStrings,
	event.TypeToolCallArgs:            toolStrings | deltaString,
	event.TypeToolCallEnd:             toolStrings,
	event.TypeToolCallChunk:           toolStartStrings | deltaString,
	event.TypeToolCallResult:          textStrings | toolStrings | 1<<FieldRole,
	event.TypeStateSnapshot:           1 << FieldSubagent,
	event.TypeStateDelta:              1 << FieldSubagent,
	event.TypeActivitySnapshot:        activityStrings,
	event.TypeActivityDelta:           activityStrings,
	event.TypeReasoningStart:          textStrings,
	event.TypeReasoningEnd:            textStrings,
	event.TypeReasoningMessageStart:   textStrings,
	event.TypeReasoningMessageContent: textStrings | deltaString,
	event.TypeReasoningMessageEnd:     textStrings,
	event.TypeReasoningMessageChunk:   textStrings | deltaString,
	event.TypeReasoningEncryptedValue: encryptedStrings,
	event.TypeCustom:                  1 << FieldSubagent,
	event.TypeSubagentStarted:         subagentStrings,
	event.TypeSubagentFinished:        1 << FieldSubagent,
	event.TypeSubagentError:           1 << FieldSubagent,

	event.TypeThinkingStart:              1 << FieldSubagent,
	event.TypeThinkingEnd:                1 << FieldSubagent,
	event.TypeThinkingTextMessageStart:   1 << FieldSubagent,
	event.TypeThinkingTextMessageContent: 1<<FieldSubagent | deltaString,
	event.TypeThinkingTextMessageEnd:     1 << FieldSubagent,
}

// wellFormed drops the fields of the wrong form, and reports whether a fold can still use the event.
func (f *Event) wellFormed() bool {
	if int(f.Type) < len(stringFields) {
		// A missing field is accepted. A field that is not a string is dropped, or makes the event unusable if it is required.
		for want := stringFields[f.Type]; want != 0; want &= want - 1 { // for each bit that is set
			n := Field(bits.TrailingZeros64(want))
			if !f.Has(n) || scan.IsString(f.Get(n)) {
				continue
			}
			if requiredStrings&(1<<n) != 0 {
				return false
			}
			f.Drop(n)
		}
	}
	if f.Has(FieldMetadata) && !scan.IsObject(f.Get(FieldMetadata)) {
		f.Drop(FieldMetadata)
	}
	return f.wellFormedValues()
}

// Drop makes a field absent.
func (f *Event) Drop(n Field) { f.at[n].from, f.at[n].to = 0, 0 }

// wellFormedValues checks the fields that are not simply strings.
func (f *Event) wellFormedValues() bool {
	switch f.Type {
	case event.TypeTextMessageContent, event.TypeReasoningMessageContent, event.TypeThinkingTextMessageContent, event.TypeToolCallArgs:
		return f.Has(FieldDelta)
	case event.TypeTextMessageStart, event.TypeTextMessageChunk:
		if f.Has(FieldRole) && chat.TextRole(f.Body(FieldRole)) == chat.RoleNone {
			f.Drop(FieldRole) // it is streamed like an assistant's message
		}
	case event.TypeStateSnapshot:
		return f.Has(FieldSnapshot)
	case event.TypeActivitySnapshot:
		return scan.IsObject(f.Get(FieldContent))
	case event.TypeReasoningEncryptedValue:
		subtype := string(f.Key(FieldSubtype))
		return f.Has(FieldEncryptedValue) && (subtype == "tool-call" || subtype == "message")
	}
	return true
}
