package export

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// This file recognises Anthropic's signed thinking, which a shortened conversation must leave out.
//
// Anthropic's signature on a thinking block also covers all messages before it. So Anthropic rejects the block once a summary has replaced
// those messages. Other providers need their reasoning back, so it must stay. But gateways pass Anthropic's thinking on in other formats,
// so a signature of unknown origin counts as Anthropic's.

// openAIEncrypted is how OpenAI's encrypted reasoning begins.
const openAIEncrypted = "gAAAAA"

// signatureDepth is how many objects and arrays can enclose a signature.
const signatureDepth = 8

// HasSignedThinking reports whether the reply can have Anthropic's signed thinking.
func (a Reply) HasSignedThinking() bool {
	return slices.ContainsFunc(a.pieces, func(piece json.RawMessage) bool { return containsSignature(piece, signatureDepth) })
}

// WithoutThinking returns a copy of a reply in Anthropic's format, without its thinking.
func (a Reply) WithoutThinking() Reply {
	a.pieces = slices.DeleteFunc(slices.Clone(a.pieces), func(piece json.RawMessage) bool {
		return block{Type: text(piece, "type")}.isThinking()
	})
	return a
}

// IsSignedThinking reports whether a reasoning message of a transcript can be Anthropic's signed thinking.
func IsSignedThinking(reasoning json.RawMessage) bool {
	encrypted, metadata := text(reasoning, "encryptedValue"), field(reasoning, "metadata")
	// Reasoning from OpenAI's Responses API has an encryptedValue, too. It is recognised by the beginning of that value, or by
	// the id of its item.
	isFromOpenAI := strings.HasPrefix(encrypted, openAIEncrypted) ||
		strings.HasPrefix(encrypted, `{"id":`) || strings.HasPrefix(encrypted, `{"encrypted_content":`) || // of TanStack AI
		strings.HasPrefix(text(metadata, "openai-agents", "id"), "rs_")
	return encrypted != "" && !isFromOpenAI || containsSignature(metadata, signatureDepth)
}

// containsSignature searches a JSON value for a signature that can be Anthropic's, at most depth levels deep.
func containsSignature(value []byte, depth int) bool {
	if depth == 0 {
		return false
	}
	if scan.IsArray(value) {
		return slices.ContainsFunc(objects(value), func(v json.RawMessage) bool { return containsSignature(v, depth-1) })
	}
	// OpenRouter names the provider at the beginning of the field "format", before a hyphen.
	switch origin, _, _ := strings.Cut(text(value, "format"), "-"); origin {
	case "anthropic":
		return true
	case "openai", "azure", "google", "xai":
		return false
	}
	fields := scan.Fields(value)
	for name, v, ok := fields.Next(); ok; name, v, ok = fields.Next() {
		var found bool
		switch string(name) {
		case "input", "args": // the arguments of a call can have any names
		// Providers and gateways use these names for a signature, or for encrypted thinking.
		case "signature", "redactedData", "redactedContent", "reasoning_opaque":
			found = len(stringBody(v)) > 0
		case "type":
			found = text(v) == "redacted_thinking" || text(v) == "reasoning.encrypted"
		default:
			found = containsSignature(v, depth-1)
		}
		if found {
			return true
		}
	}
	return false
}
