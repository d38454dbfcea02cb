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

// exchange is a call in the form that providers require, with its result.
type exchange struct {
	id, name   string
	input      json.RawMessage // an object
	result     []part
	failed     bool
	unfinished bool
	providerID string // only for a built-in tool of the provider
}

// turn is a message that is not a result, with its calls.
type turn struct {
	message
	exchanges []exchange
	own       *original       // nil, unless the turn is a restored answer
	takes     func(part) bool // see [form]
}

// turnsOf joins each call with its result. maxID is the provider's limit for the length of ids.
func turnsOf(raw []json.RawMessage, maxID int) []turn {
	turns := make([]turn, 0, len(raw))
	used := map[string]bool{}
	for rest := decode(raw); len(rest) > 0; {
		t := turn{message: rest[0]}
		for i, c := range t.calls {
			result := &rest[1+i]
			e := exchange{callID(c.id, maxID, used), plainName(c.name), input(c.arguments), result.parts(), result.failed(), result.unfinished(), c.providerID()}
			if e.failed && len(e.result) == 0 {
				e.result = []part{textPart("The call failed.")} // Anthropic rejects an empty error
			}
			t.exchanges = append(t.exchanges, e)
		}
		turns, rest = append(turns, t), rest[1+len(t.calls):]
	}
	return turns
}

// repeated matches what a transcript adds to an id that was used before.
var repeated = regexp.MustCompile(`(--r?\d+)+$`)

// providerID returns the id that the provider has given to the call of a built-in tool. For other calls it is empty.
func (c call) providerID() string {
	if string(member(c.metadata, "providerTool")) != "true" {
		return ""
	}
	return cmp.Or(text(c.metadata, "providerCallId"), repeated.ReplaceAllLiteralString(c.id, ""))
}

// notPlain matches the characters that providers reject in ids and names.
var notPlain = regexp.MustCompile(`[^a-zA-Z0-9_-]`)

// callID returns the id, or another one if a provider would reject it. The same id gives the same replacement in every
// export, so that prompt caches keep working.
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

func plainName(name string) string {
	if name == "" {
		return "unnamed"
	}
	name = notPlain.ReplaceAllLiteralString(name, "_")
	return name[:min(len(name), maxName)]
}

// surrogates matches an escaped backslash, an escaped surrogate pair, or half of a pair.
var surrogates = regexp.MustCompile(`\\\\|\\u(?i:d[89ab]..)\\u(?i:d[c-f]..)|\\u(?i:d[89a-f]..)`)

// withoutHalfPairs replaces each escaped half of a surrogate pair in JSON.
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

// input returns the arguments of a call as an object.
func input(arguments string) json.RawMessage {
	value := []byte(withoutHalfPairs(strings.TrimSpace(arguments)))
	switch {
	case scan.IsObject(value):
		return value
	case scan.IsNull(value):
		return json.RawMessage(`{}`)
	}
	return json.RawMessage(`{"value":` + string(value) + `}`)
}
