package event

// The tables below describe what the published AG-UI client accepts (npm @ag-ui/core 1.0.7: the validators behind
// @ag-ui/core/schemas, and the compatibility step that @ag-ui/client runs before them). If a field is missing or has
// the wrong form, the client stops reading the run. It ignores fields, messages and parts that it does not know.
// test/agui compares these tables with the client, field by field.
//
// agui_validation.go checks events with these tables. It reports a flaw for what the client would reject, and copies the
// fields that the state machine needs into the event's [Header].

// form is the form that a field's value must have.
type form uint8

const (
	formAny        form = iota // any JSON value
	formString                 // a string
	formID                     // an id or a name: no half surrogate pairs, at most MaxHeaderID bytes
	formEnum                   // one of several strings
	formInteger                // an integer that JavaScript represents exactly
	formCount                  // the same, but not negative
	formBool                   // true or false
	formAnyObject              // an object with any fields
	formPointer                // a JSON Pointer (RFC 6901)
	formObject                 // an object that another table describes
	formList                   // an array of such objects
	formStrings                // an array of strings
	formContent                // a string, or an array of content parts
	formToolOutput             // the same, but a part can also be any value that a tool returned
)

// attribute is one field that an object can have. An optional attribute that is null counts as absent.
type attribute struct {
	name   string
	form   form
	need   need
	into   headerField
	of     *union   // of formObject and formList
	values []string // of formEnum
	advice string   // follows the flaw of a missing attribute
}

// need says what happens if an attribute is absent or null.
type need uint8

const (
	optional  need = iota // can be absent. The validator removes a null, because the client would fail at it
	nullStays             // can be absent. A null is kept, because the client treats it as absent
	required              // absent and null are flaws
	present               // must be there, but can be null
)

// headerField names the field of a [Header] that an event's attribute sets.
type headerField uint8

const (
	headerNone headerField = iota
	headerID
	headerMessageID
	headerSubagent
	headerRunID
	headerThreadID
	headerParentRunID
	headerNamed // toolCallName. The header only keeps whether there is one
	headerInput
	headerOutcome
	headerFieldCount
)

// union describes several kinds of objects. The string field tag says which kind an object has. Without a tag there is
// only one kind.
type union struct {
	tag   string
	kinds map[string][]attribute
	// minElements is the minimum number of elements in a list of these objects.
	minElements int
}

// singleKind returns a union with only one kind of object.
func singleKind(list ...attribute) *union { return &union{kinds: map[string][]attribute{"": list}} }

// Attributes that several events or messages share. Three of them are called subagentRunId:
//
//   - aLane is the subagent that has sent an event.
//   - aSubagent is the subagent that a SUBAGENT_* event is about.
//   - aOwner is the subagent to which a message or an interrupt belongs.
var (
	textRoles = []string{"developer", "system", "assistant", "user"}

	aTimestamp = attribute{name: "timestamp", form: formInteger}
	aRawEvent  = attribute{name: "rawEvent", need: nullStays}
	aMetadata  = attribute{name: "metadata", form: formAnyObject}
	aLane      = attribute{name: "subagentRunId", form: formID, need: nullStays, into: headerSubagent}
	aMessageID = attribute{name: "messageId", form: formID, need: required, into: headerID}
	aCallID    = attribute{name: "toolCallId", form: formID, need: required, into: headerID}
	aDelta     = attribute{name: "delta", form: formString, need: required}
	aTextRole  = attribute{name: "role", form: formEnum, values: textRoles}
	aName      = attribute{name: "name", form: formString}
	aParent    = attribute{name: "parentMessageId", form: formID, need: nullStays}
	aSubagent  = attribute{name: "subagentRunId", form: formID, need: required, into: headerID}
	aOwner     = attribute{name: "subagentRunId", form: formString}
	aEncrypted = attribute{name: "encryptedValue", form: formString}
	aID        = attribute{name: "id", form: formString, need: required}
	aText      = attribute{name: "content", form: formString, need: required}
)

// ofAgent returns the attributes of an event that an agent or a subagent sends. ofRun returns those of an event about
// the whole run.
func ofAgent(specific ...attribute) []attribute { return append(ofRun(specific...), aLane) }
func ofRun(specific ...attribute) []attribute {
	return append(specific, aTimestamp, aRawEvent, aMetadata)
}

// schemas describes the events, by type. RUN_STARTED and RUN_FINISHED can omit the ids of their run, because many hosts
// do this. The client requires them.
var schemas = [...][]attribute{
	TypeRunStarted: ofRun(
		attribute{name: "runId", form: formID, into: headerRunID}, attribute{name: "threadId", form: formID, into: headerThreadID},
		attribute{name: "parentRunId", form: formID, need: nullStays, into: headerParentRunID},
		attribute{name: "protocolVersion", form: formString},
		attribute{name: "input", form: formObject, need: nullStays, into: headerInput, of: runInput},
	),
	TypeRunFinished: ofRun(
		attribute{name: "runId", form: formID, into: headerRunID}, attribute{name: "threadId", form: formID, into: headerThreadID},
		attribute{name: "result", need: nullStays},
		attribute{name: "outcome", form: formObject, need: nullStays, into: headerOutcome, of: runOutcome},
		attribute{name: "usage", form: formList, of: tokenUsage(nullStays)},
	),
	TypeRunError: ofRun(
		attribute{name: "message", form: formString, need: required}, attribute{name: "code", form: formString},
		attribute{name: "usage", form: formList, need: nullStays, of: tokenUsage(optional)},
	),
	TypeStepStarted:  ofAgent(attribute{name: "stepName", form: formID, need: required, into: headerID}),
	TypeStepFinished: ofAgent(attribute{name: "stepName", form: formID, need: required, into: headerID}),

	TypeTextMessageStart:   ofAgent(aMessageID, aTextRole, aName),
	TypeTextMessageContent: ofAgent(aMessageID, aDelta),
	TypeTextMessageEnd:     ofAgent(aMessageID),
	TypeTextMessageChunk: ofAgent(
		attribute{name: "messageId", form: formID, into: headerID}, attribute{name: "delta", form: formString}, aTextRole, aName),

	TypeToolCallStart: ofAgent(aCallID, attribute{name: "toolCallName", form: formString, need: required}, aParent),
	TypeToolCallArgs:  ofAgent(aCallID, aDelta),
	TypeToolCallEnd:   ofAgent(aCallID),
	TypeToolCallChunk: ofAgent(
		attribute{name: "toolCallId", form: formID, into: headerID}, attribute{name: "toolCallName", form: formID, into: headerNamed},
		aParent, attribute{name: "delta", form: formString}),
	TypeToolCallResult: ofAgent(aCallID, attribute{name: "messageId", form: formID, need: required, into: headerMessageID},
		attribute{name: "content", form: formToolOutput, need: required, of: contentPart(optional)},
		attribute{name: "role", form: formEnum, need: nullStays, values: []string{"tool"}}),

	TypeStateSnapshot:    ofAgent(attribute{name: "snapshot", need: present}),
	TypeStateDelta:       ofAgent(attribute{name: "delta", form: formList, need: required, of: patchOperation}),
	TypeMessagesSnapshot: ofRun(attribute{name: "messages", form: formList, need: required, of: message}),

	TypeActivitySnapshot: ofAgent(aMessageID, attribute{name: "activityType", form: formString, need: required},
		attribute{name: "content", form: formAnyObject, need: required}, attribute{name: "replace", form: formBool}),
	TypeActivityDelta: ofAgent(aMessageID, attribute{name: "activityType", form: formString, need: required},
		attribute{name: "patch", form: formList, need: required, of: patchOperation}),

	TypeReasoningStart: ofAgent(aMessageID),
	TypeReasoningEnd:   ofAgent(aMessageID),
	TypeReasoningMessageStart: ofAgent(aMessageID,
		attribute{name: "role", form: formEnum, need: required, values: []string{"reasoning"}}),
	TypeReasoningMessageContent: ofAgent(aMessageID, aDelta),
	TypeReasoningMessageEnd:     ofAgent(aMessageID),
	TypeReasoningMessageChunk: ofAgent(
		attribute{name: "messageId", form: formID, into: headerID}, attribute{name: "delta", form: formString}),
	TypeReasoningEncryptedValue: ofAgent(
		attribute{name: "subtype", form: formEnum, need: required, values: []string{"tool-call", "message"}},
		attribute{name: "entityId", form: formString, need: required},
		attribute{name: "encryptedValue", form: formString, need: required}),

	TypeRaw:    ofAgent(attribute{name: "event", need: present}, attribute{name: "source", form: formString}),
	TypeCustom: ofAgent(attribute{name: "name", form: formString, need: required}, attribute{name: "value", need: present}),

	TypeSubagentStarted: ofRun(aSubagent, attribute{name: "name", form: formString, need: required},
		attribute{name: "description", form: formString}, attribute{name: "parentSubagentRunId", form: formString},
		attribute{name: "parentToolCallId", form: formString}, attribute{name: "parentMessageId", form: formString}),
	TypeSubagentFinished: ofRun(aSubagent, attribute{name: "result", need: nullStays},
		attribute{name: "outcome", form: formObject, of: subagentOutcome}),
	TypeSubagentError: ofRun(aSubagent, attribute{name: "message", form: formString, need: required},
		attribute{name: "code", form: formString}),

	TypeThinkingStart:              ofAgent(),
	TypeThinkingEnd:                ofAgent(),
	TypeThinkingTextMessageStart:   ofAgent(),
	TypeThinkingTextMessageContent: ofAgent(aDelta),
	TypeThinkingTextMessageEnd:     ofAgent(),
}

// runInput is a RunAgentInput. Its ids and messages can be absent too.
var runInput = singleKind(
	attribute{name: "threadId", form: formString}, attribute{name: "runId", form: formString},
	attribute{name: "protocolVersion", form: formString}, attribute{name: "parentRunId", form: formString},
	attribute{name: "state", need: nullStays}, attribute{name: "messages", form: formList, of: message},
	attribute{name: "tools", form: formList, of: singleKind(
		attribute{name: "name", form: formString, need: required}, attribute{name: "description", form: formString, need: required},
		attribute{name: "parameters", need: nullStays}, aMetadata)},
	attribute{name: "context", form: formList, of: singleKind(
		attribute{name: "description", form: formString, need: required}, attribute{name: "value", form: formString, need: required})},
	attribute{name: "forwardedProps", need: nullStays},
	attribute{name: "resume", form: formList, of: singleKind(
		attribute{name: "interruptId", form: formString, need: required},
		attribute{name: "status", form: formEnum, need: required, values: []string{string(InterruptResolved), string(InterruptCancelled)}},
		attribute{name: "payload", need: nullStays}, aMetadata)},
)

var runOutcome = &union{tag: "type", kinds: map[string][]attribute{
	"success":   {{name: "pendingToolCallIds", form: formStrings, need: nullStays}},
	"cancelled": {},
	"interrupt": {{name: "interrupts", form: formList, need: required, of: interrupts}},
}}

var interrupts = &union{minElements: 1, kinds: map[string][]attribute{"": {
	aID, {name: "reason", form: formString, need: required}, aOwner, {name: "message", form: formString},
	{name: "toolCallId", form: formString}, {name: "responseSchema", form: formAnyObject}, {name: "expiresAt", form: formString}, aMetadata,
}}}

var subagentOutcome = &union{tag: "type", kinds: map[string][]attribute{
	"success":   {},
	"suspended": {{name: "interruptIds", form: formStrings}},
}}

// tokenUsage describes the entries of usage. The client accepts null for some of their fields in RUN_FINISHED, but not in
// RUN_ERROR. onNull is the need of these fields.
func tokenUsage(onNull need) *union {
	return singleKind(
		attribute{name: "provider", form: formString, need: onNull}, attribute{name: "model", form: formString},
		attribute{name: "inputTokens", form: formCount}, attribute{name: "outputTokens", form: formCount},
		attribute{name: "totalTokens", form: formCount}, attribute{name: "reasoningTokens", form: formCount, need: onNull},
		attribute{name: "cachedInputTokens", form: formCount, need: onNull}, attribute{name: "cacheWriteInputTokens", form: formCount, need: onNull})
}

// Attributes of the operations of a patch.
var (
	pPath  = attribute{name: "path", form: formPointer, need: required}
	pFrom  = attribute{name: "from", form: formPointer, need: required}
	pValue = attribute{name: "value", need: present}
)

// patchOperation is an operation of a JSON Patch (RFC 6902).
var patchOperation = &union{tag: "op", kinds: map[string][]attribute{
	"add": {pPath, pValue}, "replace": {pPath, pValue}, "test": {pPath, pValue},
	"remove": {pPath}, "move": {pFrom, pPath}, "copy": {pFrom, pPath},
}}

// openAIAdvice names all changes at once, because only the first flaw of an event is reported.
const openAIAdvice = "; for a list in OpenAI's form, give each message an id, rename tool_call_id to toolCallId, and rename tool_calls to toolCalls"

// Attributes of messages that a list in OpenAI's form lacks.
var (
	mID     = attribute{name: "id", form: formString, need: required, advice: openAIAdvice}
	mCallID = attribute{name: "toolCallId", form: formString, need: required, advice: openAIAdvice}
)

// message is a message in a MESSAGES_SNAPSHOT or in a run's input.
var message = &union{tag: "role", kinds: map[string][]attribute{
	"developer": {mID, aText, aName, aEncrypted, aMetadata, aOwner},
	"system":    {mID, aText, aName, aEncrypted, aMetadata, aOwner},
	"assistant": {mID, {name: "content", form: formString}, {name: "toolCalls", form: formList, of: toolCall}, aName, aEncrypted, aMetadata, aOwner},
	"user":      {mID, {name: "content", form: formContent, need: required, of: messagePart}, aName, aEncrypted, aMetadata, aOwner},
	"tool": {mID, {name: "content", form: formToolOutput, need: required, of: messagePart},
		mCallID, {name: "error", form: formString}, aEncrypted, aMetadata, aOwner},
	"reasoning": {mID, aText, aEncrypted, aMetadata, aOwner},
	"activity": {mID, {name: "activityType", form: formString, need: required},
		{name: "content", form: formAnyObject, need: required}, aMetadata, aOwner},
}}

var toolCall = singleKind(aID, attribute{name: "type", form: formEnum, need: required, values: []string{"function"}},
	attribute{name: "function", form: formObject, need: required, of: singleKind(
		attribute{name: "name", form: formString, need: required}, attribute{name: "arguments", form: formString, need: required})},
	aEncrypted, aMetadata)

// contentPart describes the parts of content. onNull says how to treat a media part's metadata that is null.
func contentPart(onNull need) *union {
	media := []attribute{
		{name: "source", form: formObject, need: required, of: partSource}, {name: "id", form: formString}, {name: "metadata", need: onNull},
	}
	return &union{tag: "type", kinds: map[string][]attribute{
		"text":  {{name: "text", form: formString, need: required}, {name: "id", form: formString}, {name: "metadata"}},
		"image": media, "audio": media, "video": media, "document": media,
	}}
}

// messagePart is a content part of a complete message. There the client also accepts the "binary" parts of old
// versions. They need no entry, because a part of an unknown kind is no flaw.
var messagePart = contentPart(nullStays)

var partSource = &union{tag: "type", kinds: map[string][]attribute{
	"data": {{name: "value", form: formString, need: required}, {name: "mimeType", form: formString, need: required}},
	"url":  {{name: "value", form: formString, need: required}, {name: "mimeType", form: formString}},
	"file": {{name: "value", form: formString, need: required}, {name: "provider", form: formString}, {name: "mimeType", form: formString}},
}}
