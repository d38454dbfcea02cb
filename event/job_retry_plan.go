package event

import "encoding/json"

// What readers compute from the events of failed runs: a [RetryPlan] before a retry is created, and [RetriedSteps] for each
// host of that retry.

// RetryPlan is what the RUN_STARTED of a retry needs.
type RetryPlan struct {
	// Input is that of the first run, without the messages, which the conversation has already. It can be nil.
	Input json.RawMessage
	// Existing is the run that retries the failed one already, if there is one. A new retry then only finds that run.
	Existing RunID
	// Leftover and Passed go into the [RetryNote].
	Leftover Leftover
	Passed   []RunID

	// Doubts are the steps whose outcome the retry keeps, although it can only guess that this is right.
	Doubts RetryDoubts
	// Continued has the steps that run again or go on. The retry continues their children.
	Continued []string
}

// RetryDoubts lists the ambiguous steps of a failed run. The log does not show whether the agent has gone on without them,
// or has run them in parallel with other work.
type RetryDoubts struct {
	// Failed have a failure, which the retry keeps. The name of a step in a child begins with that of its call and a slash.
	Failed []string
	// Open have no outcome. If such a step has a child that has failed, the retry keeps that failure.
	Open []string
}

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
