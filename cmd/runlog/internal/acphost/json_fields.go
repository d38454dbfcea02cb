package acphost

import (
	"encoding/json"

	"github.com/runlog/runlog/internal/rawjson"
)

// This file reads and changes single fields of ACP messages, whose other fields the host passes on as they are.

// fieldsOf returns the fields of a JSON object. Other values have none.
func fieldsOf(raw json.RawMessage) map[string]json.RawMessage {
	var fields map[string]json.RawMessage
	if json.Unmarshal(raw, &fields) != nil || fields == nil {
		return map[string]json.RawMessage{}
	}
	return fields
}

// encode encodes values that always have an encoding: those made of strings, numbers and JSON that was read before.
func encode(v any) json.RawMessage {
	raw, err := rawjson.Marshal(v)
	if err != nil {
		panic(err)
	}
	return raw
}

// withSession returns a request's parameters with the agent's own id for the session.
func withSession(params json.RawMessage, agentSessionID string) map[string]json.RawMessage {
	fields := fieldsOf(params)
	fields["sessionId"] = encode(agentSessionID)
	return fields
}
