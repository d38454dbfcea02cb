package translation

import (
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/internal/jsonrpc"
)

// ProtocolVersion is the version of ACP that this package translates.
const ProtocolVersion = 1

// Capabilities say what an agent can do.
type Capabilities struct {
	Load, Resume, Close bool // whether the agent has session/load, session/resume and session/close
	// Offered is the response to a client's initialize. It announces only what works through the host.
	Offered json.RawMessage

	prompt map[string]json.RawMessage // the agent's promptCapabilities: the types of content that it accepts
}

// CapabilitiesOf reads an agent's response to initialize. It fails if the agent speaks another version of ACP.
func CapabilitiesOf(initialized json.RawMessage) (Capabilities, error) {
	offered := pickFields(initialized, "protocolVersion", "agentInfo", "authMethods")
	if v := offered["protocolVersion"]; !absent(v) && string(v) != fmt.Sprint(ProtocolVersion) {
		return Capabilities{}, fmt.Errorf("it speaks version %s of ACP, and the host speaks version %d", v, ProtocolVersion)
	}
	agent := fieldsOf(fieldsOf(initialized)["agentCapabilities"])
	agentSession := fieldsOf(agent["sessionCapabilities"])
	c := Capabilities{Load: has(agent["loadSession"]), Resume: has(agentSession["resume"]), Close: has(agentSession["close"]), prompt: fieldsOf(agent["promptCapabilities"])}

	// Build what the host offers to its clients. It passes on only the listed capabilities of the agent, and adds its own.
	offeredSession := pickFields(agent["sessionCapabilities"], "additionalDirectories", "systemPrompt")
	offeredSession["resume"], offeredSession["close"] = object(), object() // the host does these from the log, for every agent
	offered["protocolVersion"] = encode(ProtocolVersion)
	offered["agentCapabilities"] = object(
		"loadSession", true,
		"sessionCapabilities", offeredSession,
		"promptCapabilities", pickFields(agent["promptCapabilities"], "image", "audio", "embeddedContext"),
		"mcpCapabilities", pickFields(agent["mcpCapabilities"], "http", "sse"),
		"auth", pickFields(agent["auth"], "logout"))
	c.Offered = encode(offered)
	return c, nil
}

func has(capability json.RawMessage) bool {
	return !absent(capability) && string(capability) != "false"
}

// pickFields returns the fields of an object that have these names.
func pickFields(raw json.RawMessage, names ...string) map[string]json.RawMessage {
	all, some := fieldsOf(raw), map[string]json.RawMessage{}
	for _, name := range names {
		if !absent(all[name]) {
			some[name] = all[name]
		}
	}
	return some
}

// promptCapability is the capability that an agent needs for each type of content block.
var promptCapability = map[string]string{"image": "image", "audio": "audio", "resource": "embeddedContext"}

// CodeUnsupportedContent is the code of a prompt with a block that the agent does not accept.
const CodeUnsupportedContent = "unsupported_content"

// CheckPrompt returns an error if the prompt has a block that the agent does not accept, and nil otherwise.
func (c Capabilities) CheckPrompt(prompt json.RawMessage) *jsonrpc.Error {
	var blocks []struct{ Type string }
	_ = json.Unmarshal(prompt, &blocks) // a prompt that is not a list of blocks is left to the agent
	for _, b := range blocks {
		if needs := promptCapability[b.Type]; needs != "" && !has(c.prompt[needs]) {
			return Failure(jsonrpc.CodeInvalidParams, CodeUnsupportedContent, fmt.Sprintf("the agent does not accept content of the type %s in a prompt", b.Type), nil)
		}
	}
	return nil
}
