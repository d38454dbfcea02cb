package event

import (
	"bytes"
	"encoding/json"
	"strconv"
)

// A run can wait for a time (sleep), a message (inbox), or its children (calls). This file has the name of the event for that,
// the state of a call, and the inbox's records.
//
// A call creates a child run, in a thread of its own. A deferred child starts only after its caller has ended. A message for an
// open run arrives as a queued run in the same thread. These queued runs are the open run's inbox. When it "takes" one, it adds
// that run's messages to its own conversation.

// WaitingEventName is the name of the CUSTOM event that [command.ReleaseToWait] appends. Its value is a [Wait].
const WaitingEventName = "runlog.waiting"

// Call is the state of a call. Its JSON is part of the API.
type Call struct {
	Key      string   `json:"key"`
	RunID    RunID    `json:"runId"`
	ThreadID ThreadID `json:"threadId"`
	Ended    bool     `json:"ended"`
	EndedAt  Time     `json:"endedAt,omitempty"`
	// An ended call has either Value or Error.
	Value json.RawMessage `json:"value,omitempty"`
	Error string          `json:"error,omitempty"`
	// Unset tells the caller's host which fields of Value were not set: see [childrun.UnsetOfResult].
	Unset json.RawMessage `json:"unset,omitempty"`
	// Types tells the caller's host which fields of Value JSON has dropped: see [childrun.TypesKey].
	Types json.RawMessage `json:"types,omitempty"`
	// Code is [CodeStepTimeout], [CodeInterruptExpired], or the code of the child's RUN_ERROR.
	Code string `json:"code,omitempty"`
	// Cause is the exception that has ended the child's agent: see [childrun.CauseOfFailure]. It comes from a step record, so only the
	// caller's host gets it.
	Cause json.RawMessage `json:"cause,omitempty"`
}

// TakenEventName is the name of the CUSTOM event that brings the messages of a queued run into the run that takes them. Its
// value is {"runId", "messages"}.
const TakenEventName = "runlog.taken"

// MaxInboxBytes is how many bytes of RUN_STARTED events one inbox takes. The limit is halved, because the host gets each message
// twice: in the input of the queued run, and in the events that add it to the conversation.
const MaxInboxBytes = MaxEventBytes/2 - MaxBatchBytes

// TakeRecord returns the step record that takes the queued run at that position of the thread.
func TakeRecord(n Ordinal) []byte {
	return []byte(`{"type":"RAW","source":"` + StepRecordSource + `","event":{"takes":` + strconv.FormatUint(uint64(n), 10) + "}}")
}

// maxTakeRecordBytes is the size above which an event is no [TakeRecord]. It leaves room for a host that formats its JSON.
const maxTakeRecordBytes = 256

// Takes returns the position that a [TakeRecord] names. The record can be in the envelope of [Wrap]. ok is false for any other
// event.
func Takes(e *Event) (n Ordinal, ok bool) {
	if e.Header.Type != TypeRaw || len(e.Raw) > maxTakeRecordBytes || !bytes.Contains(e.Raw, []byte(`"takes"`)) {
		return 0, false
	}
	raw := e.Raw
	if _, bare, wrapped := Unwrap(raw); wrapped {
		raw = bare
	}
	number, err := strconv.ParseUint(string(StepRecordField(raw, "takes")), 10, 64)
	return Ordinal(number), err == nil
}

// AnyTakes reports whether one of the events is a [TakeRecord].
func AnyTakes(events []Event) bool {
	for i := range events {
		if _, ok := Takes(&events[i]); ok {
			return true
		}
	}
	return false
}
