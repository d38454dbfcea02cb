package event

import "encoding/json"

// EarlierStep is a step that the present run continues from an earlier run. Its JSON is part of the API.
//
// For example, a user approves a payment. Run A resumes that interrupt, begins the payment's tool, and fails. So the interrupt
// opens again, and run B resumes it. B's host gets A's records of the tool and its idempotency key, so that the payment does not
// happen twice.
type EarlierStep struct {
	// ToolCallID is set only for a tool. It is the id of the call in the transcript of the branch.
	ToolCallID string `json:"toolCallId,omitempty"`
	// OriginalID is set if the events have another id for the call than the transcript.
	OriginalID string `json:"originalId,omitempty"`
	// RunID and Name say where the step first began. Its key is computed from them.
	RunID RunID  `json:"runId"`
	Name  string `json:"name"`
	// Answered says that the call has a result in the transcript before the present run. A result which says that a person has
	// denied the call does not count.
	Answered bool `json:"answered"`
	// Result is the TOOL_CALL_RESULT of a tool that has an outcome, if Answered is false.
	Result json.RawMessage `json:"result,omitempty"`
	// Kept says that the step's outcome counts for the present run, even if the step may be repeated. It is not set for a tool.
	Kept bool `json:"kept,omitempty"`
	// Records are the step's records from all earlier runs, the oldest first. A tool also has those of the steps
	// inside it. All their names begin with Name.
	Records []EarlierRecord `json:"records"`
}

// EarlierRecord is a step record of an [EarlierStep].
type EarlierRecord struct {
	// Event is the content of the record, such as {"begin":"tool:pay-1#1"}.
	Event json.RawMessage `json:"event"`
	// Events are the events directly before the record that hold its value. A record with the field "result" has one, the
	// TOOL_CALL_RESULT. A record with "emitted":N has N.
	Events []json.RawMessage `json:"events,omitempty"`
}
