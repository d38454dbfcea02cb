package steps

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/runlog/runlog/event"
)

// record is the content of a step record: the RAW event in which a host stores what has happened to a step. One struct has
// the fields of all kinds of record. These four kinds have the step's name in the field that tells their kind:
//
//	{"begin":"model#1"}                         an attempt or a wait starts
//	{"retry":"model#1","until":T,"error":"…"}   an attempt has failed, and the next one starts at T
//	{"step":"model#1","value":V}                the outcome: a value, a tool's result, an error, or "interrupted"
//	{"cancelled":"sleep#1"}                     the agent has cancelled a wait
//
// A wait is a step that waits, such as a sleep. A step's scope is the function that has called it: the agent, or an outer step.
// Other kinds of record are about the run. docs/internals/storage.md lists them. The JSON must stay stable.
type record struct {
	Begin string         `json:"begin,omitempty"`
	Ms    int64          `json:"ms,omitempty"`   // how long a replay of the scope took to reach this step, if 1 s or more
	Host  event.HolderID `json:"host,omitempty"` // in the first begin of each host
	Late  bool           `json:"late,omitempty"` // the step's scope had already failed when the step was called
	Once  bool           `json:"once,omitempty"` // the step must not run again
	// Unordered says that another step with this name was open, and that the two have no fixed order.
	Unordered bool `json:"unordered,omitempty"`

	Retry string      `json:"retry,omitempty"` // with Until and Error
	Until event.Time  `json:"until,omitempty"` // also in the begin of a wait
	Clock *clockStamp `json:"clock,omitempty"` // of the host that has written Until

	Cancelled string          `json:"cancelled,omitempty"`
	Released  bool            `json:"released,omitempty"` // the host gives the run up, and has not died
	Returned  json.RawMessage `json:"returned,omitempty"` // the result of a child, for its caller
	Failure   *agentFailure   `json:"failure,omitempty"`  // the error with which the agent has ended

	Step        string          `json:"step,omitempty"`
	Value       json.RawMessage `json:"value,omitempty"`
	Result      string          `json:"result,omitempty"` // of a tool: textResult or jsonResult
	Error       *string         `json:"error,omitempty"`
	Interrupted bool            `json:"interrupted,omitempty"` // it was cut off, and must not run again
	Notes       []note          `json:"notes,omitempty"`

	// The following describe an error.
	Cause json.RawMessage `json:"cause,omitempty"`
	Code  string          `json:"code,omitempty"`
	RunID event.RunID     `json:"runId,omitempty"` // of a child
	By    []string        `json:"by,omitzero"`     // the steps whose errors this error wraps. Only that of an agent is ever empty
	// CancelledAfter is set if the step has failed after its context was cancelled. It names the step of the same scope that had
	// ended last at the moment of the cancel, and is "" if there was none.
	CancelledAfter *string `json:"cancelledAfter,omitempty"`

	// The following describe the attempt that ends with the record.
	Stack  string   `json:"stack,omitempty"`
	TookMs *float64 `json:"tookMs,omitempty"`

	// The following are the record of a model call.
	ModelCall string          `json:"modelCall,omitempty"`
	In        string          `json:"in,omitempty"`    // the step that has made it
	Usage     json.RawMessage `json:"usage,omitempty"` // up to level 18, the record that ends an attempt has it

	optional bool // a retry of the run need not call this step; see [event.RetriedRecord]
}

// How the value of a tool is encoded in the content of its TOOL_CALL_RESULT.
const (
	textResult = "text"
	jsonResult = "json"
)

// note is something that a step has added to the run's final event, such as an interrupt. A new host skips the finished step, so
// the record keeps the note.
type note struct {
	Interrupt json.RawMessage `json:"interrupt,omitempty"`
	// Only hosts in other languages write the following, and only older ones write Usage.
	Usage    fields                     `json:"usage,omitempty"` // of one call of a model
	Metadata map[string]json.RawMessage `json:"metadata,omitempty"`
}

// recordEvent is a step record as an event.
type recordEvent struct {
	Type   string `json:"type"`
	Source string `json:"source"`
	Event  record `json:"event"`
}

func (r record) event() event.Event {
	if r.Result != "" {
		r.Value = nil // the TOOL_CALL_RESULT has it
	}
	if r.Retry != "" {
		r.Cause, r.Code, r.RunID, r.By = nil, "", "", nil // only an outcome needs them
	}
	return encode(recordEvent{"RAW", event.StepRecordSource, r})
}

// withCode puts the code of a refusal before its text. Callers use it for an error that they store as the failure of a step.
func withCode(err error) error {
	if refusal, ok := errors.AsType[event.Refusal](err); ok {
		return fmt.Errorf("%s: %w", refusal.Code(), refusal)
	}
	return err
}

// parseRecord reads the content of a step record. It reports a decoding error only for an outcome, because a record of an
// unknown kind can have any form.
func parseRecord(content []byte) (*record, error) {
	var r record
	if err := json.Unmarshal(content, &r); err != nil && r.Step != "" {
		return nil, err
	}
	return &r, nil
}

// parseRecordEvent is like parseRecord for the whole event.
func parseRecordEvent(raw []byte) (*record, error) {
	var e struct{ Event record }
	if err := json.Unmarshal(raw, &e); err != nil && e.Event.Step != "" {
		return nil, err
	}
	return &e.Event, nil
}

// parseCopied reads a record that a node has copied from an earlier run, for example for a retry. events stood directly before
// the record in that run. If the step is a tool, the last of them is the TOOL_CALL_RESULT, which has the value.
func parseCopied(content []byte, events []json.RawMessage) (*record, error) {
	r, err := parseRecord(content)
	if err == nil && r.Result != "" && len(events) > 0 {
		err = r.takeResult(events[len(events)-1])
	}
	return r, err
}

// name returns the name of the record's step. It is empty if the record is about something else.
func (r record) name() string { return cmp.Or(r.Step, r.Begin, r.Retry, r.Cancelled) }

// isAboutStep is false for a record about the whole run.
func (r record) isAboutStep() bool { return r.name() != "" }

// final reports whether the step's own function has succeeded, but its result could not be stored. Such a step must not run
// again. With By or RunID, the code was only passed on from an inner step or a child.
func (r record) final() bool {
	return r.Code == event.CodeResultNotStored && len(r.By) == 0 && r.RunID == ""
}

// takeResult gives the record of a tool the value that its TOOL_CALL_RESULT has.
func (r *record) takeResult(raw []byte) error {
	var result struct{ Content json.RawMessage }
	if err := json.Unmarshal(raw, &result); err != nil {
		return err
	}
	r.Value = result.Content
	if r.Result != jsonResult {
		return nil
	}
	var text string
	err := json.Unmarshal(result.Content, &text)
	r.Value = json.RawMessage(text)
	return err
}

// outcome returns the value of a finished step, or its *Error.
func (r record) outcome(isTool bool) (json.RawMessage, error) {
	switch {
	case r.Interrupted || r.Error != nil:
		return nil, r.failed(isTool)
	case r.Value == nil:
		return json.RawMessage("null"), nil
	}
	return r.Value, nil
}
