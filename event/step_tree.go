package event

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
)

// StepTree is what the step records of one run say, for people. Its JSON is part of the API.
type StepTree struct {
	// Steps are in the order of their first start. A step comes before the steps inside it.
	Steps []Step `json:"steps"`
	// StepsOmitted counts the steps that did not fit. Old steps that have finished are left out first.
	StepsOmitted int `json:"stepsOmitted,omitempty"`
	// Failure is the error with which the agent has ended.
	Failure *AgentFailure `json:"failure,omitempty"`
	// Told has the instructions that were sent to the models, by [Step.Told]. Above 4 MiB, old entries are left out.
	Told map[string]Told `json:"told,omitempty"`
	// Returned is the beginning of the JSON that the agent of a child has returned, unless that is the run's Result.
	Returned string `json:"returned,omitempty"`
	// Tail is the number of events that the tree includes.
	Tail Offset `json:"tail"`
}

// AgentFailure is the exception or error of an agent. Only writers of the run may read it.
type AgentFailure struct {
	Name    string `json:"name"`
	Message string `json:"message"`
	Stack   string `json:"stack,omitempty"` // with the causes
	// Step is the full name of the innermost step whose error the exception is or wraps, if any. In a retry, that can be a step of
	// an earlier run. StepGuessed says that the host has not recorded it.
	Step        string `json:"step,omitempty"`
	StepGuessed bool   `json:"stepGuessed,omitempty"`
}

// StepStatus is the status of a [Step].
type StepStatus string

// The statuses of a step.
const (
	StepRunning     StepStatus = "running"
	StepWaiting     StepStatus = "waiting" // for a time, a message, a child or its next attempt
	StepFinished    StepStatus = "finished"
	StepFailed      StepStatus = "failed"
	StepInterrupted StepStatus = "interrupted" // it was cut off, and must not run again
	StepCancelled   StepStatus = "cancelled"
	StepCutOff      StepStatus = "cutOff" // its host has gone, and no other host has begun it again
)

// Step is one step of a [StepTree].
type Step struct {
	Name       string     `json:"name"`             // as in its records, such as "outer#1/inner#1"
	Label      string     `json:"label"`            // the name that the agent has given it, such as "inner"
	Parent     string     `json:"parent,omitempty"` // the Name of the step around it
	ToolCallID string     `json:"toolCallId,omitempty"`
	Status     StepStatus `json:"status"`
	StartedAt  Time       `json:"startedAt"`
	EndedAt    Time       `json:"endedAt,omitempty"`
	Until      Time       `json:"until,omitempty"` // the end of its wait, or the time of its next attempt
	Offset     Offset     `json:"offset"`          // of its first record
	// Attempts are the newest ones, oldest first. AttemptsOmitted counts the others.
	Attempts        []StepAttempt `json:"attempts"`
	AttemptsOmitted int           `json:"attemptsOmitted,omitempty"`
	// Result is the beginning of the value's JSON, or of a tool's text. ResultBytes is the size of the whole.
	Result      *string `json:"result,omitempty"`
	ResultBytes int     `json:"resultBytes,omitempty"`
	// Error and Stack are those of the last attempt.
	Error string `json:"error,omitempty"`
	Stack string `json:"stack,omitempty"`
	// Usage has the tokens of all attempts in the form of AG-UI, by model. It does not include the steps inside.
	Usage []json.RawMessage `json:"usage,omitempty"`
	// TokensIncomplete says that a model call of the step has ended without usable final counts.
	TokensIncomplete bool `json:"tokensIncomplete,omitempty"`
	// Told is a key of [StepTree.Told]. It is set for a model call whose host stores instructions.
	Told string `json:"told,omitempty"`
	// Answer is the reply of a model call, if an adapter, the durable fetch or the durable transport has stored it.
	Answer *ModelReply `json:"answer,omitempty"`
}

// Told is what a model was told beside the conversation: instructions, tools and settings. Only writers of the run may read it.
type Told struct {
	Instructions string          `json:"instructions"`
	Tools        []string        `json:"tools"`              // their names
	Settings     json.RawMessage `json:"settings,omitempty"` // an object, with the names of the library or the provider
}

// ModelReply is the beginning of a model's reply. A text that was cut ends with "…".
type ModelReply struct {
	Text  string      `json:"text"`
	Calls []ModelCall `json:"calls,omitempty"`
}

// ModelCall is the call of a tool in a [ModelReply].
type ModelCall struct {
	Name      string `json:"name"`
	Arguments string `json:"arguments"`
}

// StepAttempt is one attempt of a [Step]. An attempt that runs or was cut off has no EndedAt.
type StepAttempt struct {
	Epoch     Epoch    `json:"epoch"`
	Host      HolderID `json:"host,omitempty"`
	StartedAt Time     `json:"startedAt"`
	EndedAt   Time     `json:"endedAt,omitempty"`
	Error     string   `json:"error,omitempty"`
}

// StepKey returns the idempotency key of the step that first began in this run under this name. The step's function gets it in
// each attempt, and can pass it to other services.
func StepKey(run RunID, name string) string {
	sum := sha256.Sum256([]byte(string(run) + "\x00" + name))
	return hex.EncodeToString(sum[:16])
}
