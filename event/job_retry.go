package event

import "encoding/json"

// RetriedSteps is what a retry continues from the failed runs before it. Its host treats the records as those of an earlier
// host of its own run. The JSON is part of the API.
type RetriedSteps struct {
	// Records are those of all failed runs, the oldest first. They lack the failures that the retry tries again.
	Records []RetriedRecord `json:"retried"`
	// Calls has the ids of the tool calls that those runs have made.
	Calls []string `json:"retriedCalls"`
	// Results has the ids of the calls whose results stay.
	Results []string `json:"retriedResults"`
}

// RetriedRecord is a step record of a failed run.
type RetriedRecord struct {
	// Event is the content of the record. For example, {"begin":"model#2"} says that the step "model#2" has begun.
	Event json.RawMessage `json:"event"`
	// Events are the events that the record refers to. In the log, they stand directly before it.
	Events []json.RawMessage `json:"events,omitempty"`
	// Optional says that the step began after a failure that is tried again. So the agent need not call it. If the agent
	// calls it, a stored outcome counts.
	Optional bool `json:"optional,omitempty"`
}
