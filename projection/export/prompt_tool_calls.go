package export

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"regexp"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// Providers restrict the ids, names and arguments of tool calls in a prompt, and a transcript can break these rules. This file pairs each
// tool call with its result, and replaces the values that a provider would reject.

// exchange is a call in the form that providers require, with its result.
type exchange struct {
	id, name    string
	input       json.RawMessage // an object
	result      []part
	failed      bool
	unfinished  bool   // the result does not come from the tool
	providerID  string // only for a built-in tool of the provider
	ofCancelled bool   // the result came in a reply that a cancel has cut off, so no step record has it
}

// messageGroup is a message that is not a result, with its calls.
type messageGroup struct {
	message
	exchanges []exchange
	original  *originalReply  // the model's reply as its provider sent it, if that replaces the message
	accepts   func(part) bool // see [formatSpec]
}

// groupsOf joins each call with its result. As [Convert] requires, a message with calls must be followed by one result for each
// call, in the same order. maxID is the provider's limit for the length of ids.
func groupsOf(raw []json.RawMessage, maxID int) []messageGroup {
	groups := make([]messageGroup, 0, len(raw))
	used := map[string]bool{}
	for rest := decode(raw); len(rest) > 0; {
		g := messageGroup{message: rest[0]}
		for i, c := range g.calls {
			result := &rest[1+i]
			e := exchange{
				id:          callID(c.id, maxID, used),
				name:        plainName(c.name),
				input:       argumentsObject(c.arguments),
				result:      result.parts(),
				failed:      result.failed(),
				unfinished:  result.unfinished(),
				providerID:  c.providerID(),
				ofCancelled: string(field(result.metadata, "runlog.ofCancelledReply")) == "true",
			}
			if e.failed && len(e.result) == 0 {
				e.result = []part{textPart("The call failed.")} // Anthropic rejects an empty error
			}
			g.exchanges = append(g.exchanges, e)
		}
		groups, rest = append(groups, g), rest[1+len(g.calls):]
	}
	return groups
}

// reuseSuffix matches what a transcript adds to an id that was used before.
var reuseSuffix = regexp.MustCompile(`(--r?\d+)+$`)

// providerID returns the id that the provider has given to the call of a built-in tool. For other calls it is empty.
func (c call) providerID() string {
	if string(field(c.metadata, "providerTool")) != "true" {
		return ""
	}
	return cmp.Or(text(c.metadata, "providerCallId"), reuseSuffix.ReplaceAllLiteralString(c.id, ""))
}

// notPlain matches the characters that providers reject in ids and names.
var notPlain = regexp.MustCompile(`[^a-zA-Z0-9_-]`)

// callID returns the id, or another one if a provider would reject it, and adds the result to used. The same id gives the same
// replacement in every export, so that prompt caches keep working.
func callID(id string, maxLength int, used map[string]bool) string {
	for id == "" || len(id) > maxLength || notPlain.MatchString(id) || used[id] {
		sum := sha256.Sum256([]byte(id))
		id = "call_" + hex.EncodeToString(sum[:12])
	}
	used[id] = true
	return id
}

// maxName is the limit for the names of tools and participants.
const maxName = 64

// plainName returns the name of a tool or a participant in a form that providers accept.
func plainName(name string) string {
	if name == "" {
		return "unnamed"
	}
	name = notPlain.ReplaceAllLiteralString(name, "_")
	return name[:min(len(name), maxName)]
}

// surrogates matches an escaped backslash, an escaped surrogate pair, or half of a pair.
var surrogates = regexp.MustCompile(`\\\\|\\u(?i:d[89ab]..)\\u(?i:d[c-f]..)|\\u(?i:d[89a-f]..)`)

// withoutHalfPairs replaces each lone half of an escaped surrogate pair in JSON with U+FFFD, the replacement character.
func withoutHalfPairs(text string) string {
	if !strings.Contains(text, `\u`) { // much faster than the pattern
		return text
	}
	return surrogates.ReplaceAllStringFunc(text, func(escape string) string {
		if len(escape) == len(`\ud800`) {
			return `\ufffd`
		}
		return escape
	})
}

// argumentsObject returns the arguments of a call as an object.
func argumentsObject(arguments string) json.RawMessage {
	value := []byte(withoutHalfPairs(strings.TrimSpace(arguments)))
	switch {
	case scan.IsObject(value):
		return value
	case scan.IsNull(value):
		return json.RawMessage(`{}`)
	}
	return json.RawMessage(`{"value":` + string(value) + `}`)
}
