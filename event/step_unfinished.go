package event

import "encoding/json"

// EarlierStep is a step that an earlier run began after it had resumed an interrupt. That run did not succeed, so the interrupt
// opened again. The host of the present run continues this step, so that its effect does not happen twice. Its JSON is part
// of the API.
type EarlierStep struct {
	// ToolCallID is set only for a tool. It is the id of the call in the transcript of the branch.
	ToolCallID string `json:"toolCallId,omitempty"`
	// OriginalID is set if the events have another id for the call than the transcript.
	OriginalID string `json:"originalId,omitempty"`
	// RunID and Name say where the step first began. Its key is computed from them.
	RunID RunID  `json:"runId"`
	Name  string `json:"name"`
	// Answered says that the branch before the present run has a result for the call. A denial does not count.
	Answered bool `json:"answered"`
	// Result is the TOOL_CALL_RESULT of a tool that has an outcome, if Answered is false.
	Result json.RawMessage `json:"result,omitempty"`
	// Records are the step's records from all earlier runs, the oldest first. A tool also has those of the steps
	// inside it. All their names begin with Name.
	Records []EarlierRecord `json:"records"`
}

// EarlierRecord is a step record of an [EarlierStep].
type EarlierRecord struct {
	// Event is the content of the record, such as {"begin":"tool:pay-1#1"}.
	Event json.RawMessage `json:"event"`
	// Events are the events directly before the record to which it refers: one for "result", and N for "emitted".
	Events []json.RawMessage `json:"events,omitempty"`
}

// EarlierSteps is what a run continues from earlier runs.
type EarlierSteps struct {
	Steps []EarlierStep
	Runs  []RunID // the runs whose records Steps contains
}
