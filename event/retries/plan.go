package retries

import (
	"encoding/json"

	"github.com/runlog/runlog/event"
)

// Plan is what the RUN_STARTED of a retry needs. A reader computes it from the events of the failed runs.
type Plan struct {
	// Input is that of the first run, without the messages, which the conversation has already. It can be nil.
	Input json.RawMessage
	// Existing is the run that retries the failed one already, if there is one. A new retry then only finds that run.
	Existing event.RunID
	// Leftover and Passed go into the [Note].
	Leftover Leftover
	Passed   []event.RunID

	// Doubts are the steps whose outcome the retry keeps, although it can only guess that this is right.
	Doubts Doubts
	// Continued has the steps that run again or go on. The retry continues their children.
	Continued []string
}

// Doubts lists the ambiguous steps of a failed run. The log does not show whether the agent has gone on without them,
// or has run them in parallel with other work.
type Doubts struct {
	// Failed have a failure, which the retry keeps. The name of a step in a child begins with that of its call and a slash.
	Failed []string
	// Open have no outcome. If such a step has a child that has failed, the retry keeps that failure.
	Open []string
}
