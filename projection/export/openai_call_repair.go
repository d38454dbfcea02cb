package export

import (
	"encoding/json"
	"strings"
)

// A model can write a tool call that its own provider rejects in a prompt, for example with arguments that are no JSON. An [exchange]
// has the cleaned call. This file writes that into the call of a restored reply, for both APIs of OpenAI.

// repair overwrites the name and the arguments of a function call.
func (e exchange) repair(function []byte) json.RawMessage {
	arguments := strings.TrimSpace(text(function, "arguments"))
	// A call without arguments can have a blank string, for which the exchange has {}. Such a string stays as it is.
	isBlank := arguments == "" && stringBody(function, "arguments") != nil && string(e.input) == "{}"
	if !isBlank && arguments != string(e.input) {
		function = withText(function, "arguments", string(e.input))
	}
	return withText(function, "name", e.name)
}

// repairCustom is like repair for a "custom" tool of OpenAI, which takes free text instead of JSON arguments. The input of an
// exchange is always an object, so a text is wrapped there as {"value": text}. That text replaces the call's input.
func (e exchange) repairCustom(call []byte) json.RawMessage {
	if stringBody(e.input, "value") == nil || text(e.input, "value") == text(call, "input") {
		return call
	}
	return withField(call, "input", field(e.input, "value"))
}
