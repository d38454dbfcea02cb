package projection

import (
	"math/bits"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// The checks for the members that the folds read. Strict runs contain only what the published client accepts. In
// lenient runs and in old logs, a member of the wrong form counts as absent. If an event then does not say what it is
// about, it is ignored.

const (
	sText      = 1<<fMessageID | 1<<fSubagent
	sTool      = 1<<fToolCallID | 1<<fSubagent
	sToolOpen  = sTool | 1<<fToolCallName | 1<<fParentMessageID
	sAnyDelta  = 1 << fDelta
	sRoleName  = 1<<fRole | 1<<fName
	sActivity  = sText | 1<<fActivityType
	sEncrypted = 1<<fSubtype | 1<<fEntityID | 1<<fEncryptedValue | 1<<fSubagent
	sSubagent  = 1<<fSubagent | 1<<fName | 1<<fDescription | 1<<fParentSubagent | 1<<fParentToolCall | 1<<fParentMessageID

	// sNeeded contains the strings without which an event has no meaning.
	sNeeded = 1<<fMessageID | 1<<fToolCallID | 1<<fDelta | 1<<fStepName | 1<<fSubtype | 1<<fEntityID | 1<<fEncryptedValue
)

// stringFields lists, for each event type, the members that are strings.
var stringFields = [...]uint64{
	event.TypeStepStarted:             1<<fStepName | 1<<fSubagent,
	event.TypeStepFinished:            1<<fStepName | 1<<fSubagent,
	event.TypeTextMessageStart:        sText | sRoleName,
	event.TypeTextMessageContent:      sText | sAnyDelta,
	event.TypeTextMessageEnd:          sText,
	event.TypeTextMessageChunk:        sText | sRoleName | sAnyDelta,
	event.TypeToolCallStart:           sToolOpen,
	event.TypeToolCallArgs:            sTool | sAnyDelta,
	event.TypeToolCallEnd:             sTool,
	event.TypeToolCallChunk:           sToolOpen | sAnyDelta,
	event.TypeToolCallResult:          sText | sTool | 1<<fRole,
	event.TypeStateSnapshot:           1 << fSubagent,
	event.TypeStateDelta:              1 << fSubagent,
	event.TypeActivitySnapshot:        sActivity,
	event.TypeActivityDelta:           sActivity,
	event.TypeReasoningStart:          sText,
	event.TypeReasoningEnd:            sText,
	event.TypeReasoningMessageStart:   sText,
	event.TypeReasoningMessageContent: sText | sAnyDelta,
	event.TypeReasoningMessageEnd:     sText,
	event.TypeReasoningMessageChunk:   sText | sAnyDelta,
	event.TypeReasoningEncryptedValue: sEncrypted,
	event.TypeCustom:                  1 << fSubagent,
	event.TypeSubagentStarted:         sSubagent,
	event.TypeSubagentFinished:        1 << fSubagent,
	event.TypeSubagentError:           1 << fSubagent,

	event.TypeThinkingStart:              1 << fSubagent,
	event.TypeThinkingEnd:                1 << fSubagent,
	event.TypeThinkingTextMessageStart:   1 << fSubagent,
	event.TypeThinkingTextMessageContent: 1<<fSubagent | sAnyDelta,
	event.TypeThinkingTextMessageEnd:     1 << fSubagent,
}

func (f *fields) wellFormed() bool {
	if int(f.typ) < len(stringFields) {
		for want := stringFields[f.typ]; want != 0; want &= want - 1 {
			n := field(bits.TrailingZeros64(want))
			if !f.has(n) || scan.IsString(f.get(n)) {
				continue
			}
			if sNeeded&(1<<n) != 0 {
				return false
			}
			f.forget(n)
		}
	}
	if f.has(fMetadata) && !scan.IsObject(f.get(fMetadata)) {
		f.forget(fMetadata)
	}
	return f.wellFormedValues()
}

// forget makes a member absent.
func (f *fields) forget(n field) { f.at[n].from, f.at[n].to = 0, 0 }

// wellFormedValues checks the members that are not simply strings.
func (f *fields) wellFormedValues() bool {
	switch f.typ {
	case event.TypeTextMessageContent, event.TypeReasoningMessageContent, event.TypeThinkingTextMessageContent, event.TypeToolCallArgs:
		return f.has(fDelta)
	case event.TypeTextMessageStart, event.TypeTextMessageChunk:
		if f.has(fRole) && textRole(f.body(fRole)) == roleNone {
			f.forget(fRole) // it is streamed like an assistant's message
		}
	case event.TypeStateSnapshot:
		return f.has(fSnapshot)
	case event.TypeActivitySnapshot:
		return scan.IsObject(f.get(fContent))
	case event.TypeReasoningEncryptedValue:
		sub := string(f.key(fSubtype))
		return f.has(fEncryptedValue) && (sub == "tool-call" || sub == "message")
	}
	return true
}
