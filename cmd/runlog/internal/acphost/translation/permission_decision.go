package translation

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
)

// This file turns a person's decision on an interrupt into the response to the agent's session/request_permission. params is
// always that request. If it offers the option "yes" of the kind allow_once, these three payloads mean the same:
//
//	{"outcome":{"outcome":"selected","optionId":"yes"}}    the response itself, from an ACP client
//	{"optionId":"yes"}
//	{"approved":true}

// CancelledResponse is the response to a permission request on which nobody will decide.
var CancelledResponse = json.RawMessage(`{"outcome":{"outcome":"cancelled"}}`)

// errInvalidDecision describes the form of a decision.
var errInvalidDecision = errors.New(`the payload must name one of the options: {"optionId":"…"}, or say {"approved":true} or {"approved":false}`)

var errContradiction = errors.New("the payload refuses the call, but names an option that allows it")

// response is the response to a session/request_permission.
type response struct {
	Outcome struct {
		Outcome  string `json:"outcome"`
		OptionID string `json:"optionId"`
	} `json:"outcome"`
}

// PermissionResponse returns the response for the agent. status and payload are those of the interrupt's entry in input.resume. The payload
// must select an option that the agent has offered.
func PermissionResponse(status string, payload, params json.RawMessage) (json.RawMessage, error) {
	if status == "cancelled" {
		return CancelledResponse, nil
	}
	var given struct {
		Outcome  json.RawMessage `json:"outcome"`
		OptionID string          `json:"optionId"`
		Approved *bool           `json:"approved"`
	}
	_ = json.Unmarshal(payload, &given) // another payload has none of these fields
	denied := deniesCall(payload)
	if absent(given.Outcome) { // one of the two short forms
		if given.Approved != nil && given.OptionID == "" {
			given.OptionID = optionFor(*given.Approved, params)
		}
		payload = object("outcome", object("outcome", "selected", "optionId", given.OptionID))
	}
	o, ok := chosen(payload, params)
	if !ok && !IsCancelled(payload) {
		return nil, errInvalidDecision
	}
	if denied && ok && !o.rejects() {
		return nil, errContradiction
	}
	return payload, nil
}

func (o option) rejects() bool { return strings.HasPrefix(o.Kind, "reject") }

// deniesCall reports whether a payload has a field "approved" that means no. Besides false, that is null, 0, "" and "false",
// because forms and databases turn false into these values.
func deniesCall(payload json.RawMessage) bool {
	var approved any
	return json.Unmarshal(fieldsOf(payload)["approved"], &approved) == nil && slices.Contains([]any{false, nil, 0.0, "", "false"}, approved)
}

// optionFor returns the id of the option that allows or rejects. "Once" has precedence over "always".
func optionFor(approved bool, params json.RawMessage) string {
	p := parsePermission(params)
	wanted := "reject"
	if approved {
		wanted = "allow"
	}
	for _, kind := range []string{wanted + "_once", wanted + "_always"} {
		if i := slices.IndexFunc(p.Options, func(o option) bool { return o.Kind == kind }); i >= 0 {
			return p.Options[i].OptionID
		}
	}
	return ""
}

// chosen returns the option that a response selects.
func chosen(decision, params json.RawMessage) (option, bool) {
	var r response
	p := parsePermission(params)
	if json.Unmarshal(decision, &r) != nil || r.Outcome.Outcome != "selected" {
		return option{}, false
	}
	i := slices.IndexFunc(p.Options, func(o option) bool { return o.OptionID == r.Outcome.OptionID })
	if i < 0 {
		return option{}, false
	}
	return p.Options[i], true
}

// IsCancelled reports whether a response says that the turn was cancelled before the user decided.
func IsCancelled(decision json.RawMessage) bool {
	var r response
	return json.Unmarshal(decision, &r) == nil && r.Outcome.Outcome == "cancelled"
}

// decisionText returns a decision in words.
func decisionText(decision, params json.RawMessage) string {
	if o, ok := chosen(decision, params); ok {
		return strings.TrimSpace(o.Name + " (" + o.Kind + ")")
	}
	return "cancelled"
}
