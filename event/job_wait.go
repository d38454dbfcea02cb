package event

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// A run can wait for a time (sleep), a message (inbox), or its children (calls). This file has the event for that, the ids and
// results of calls, and the inbox's records.
//
// A call creates a child run, in a thread of its own. A deferred child starts only after its caller has ended. A message for an
// open run arrives as a queued run in the same thread. These queued runs are the open run's inbox. When it "takes" one, it adds
// that run's messages to its own conversation.

// WaitingEventName is the name of the CUSTOM event that [command.ReleaseToWait] appends. Its value is a [Wait].
const WaitingEventName = "runlog.waiting"

// WaitingEvent returns that event. Apply uses it, so its bytes must stay stable.
func WaitingEvent(w Wait) Event {
	until := ""
	if w.Until != 0 {
		until = `,"until":` + strconv.FormatInt(int64(w.Until), 10)
	}
	// closers is used here only to build the JSON of one event.
	var c closers
	c.add(Header{Type: TypeCustom}, `"name":"`+WaitingEventName+`","value":{"for":`, quote(string(w.For)), until, "}")
	return c.events[0]
}

// Limits for calls.
const (
	MaxCallsAtOnce = 1000   // that one request creates
	MaxOpenCalls   = 10_000 // of one run
)

// CallID identifies a call in the thread of its caller.
type CallID [8]byte

// CallOf returns the id of the call that the step with this key makes.
func CallOf(key string) CallID {
	sum := sha256.Sum256([]byte(key))
	return CallID(sum[:8])
}

// Thread returns the child's thread. The first run in it has the same id. The result can be longer than an id may be.
func (c CallID) Thread(caller ThreadID) ThreadID {
	return caller + "/" + ThreadID(hex.EncodeToString(c[:]))
}

// IsCallThread reports whether a thread's id has the form that [CallID.Thread] gives it.
func IsCallThread(thread ThreadID) bool {
	call := len(thread) - hex.EncodedLen(len(CallID{}))
	return call > 1 && thread[call-1] == '/' && strings.Trim(string(thread[call:]), "0123456789abcdef") == ""
}

// CallerThread returns the thread from which a child's thread was called.
func CallerThread(child ThreadID) ThreadID {
	return child[:max(0, strings.LastIndexByte(string(child), '/'))]
}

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
	// Unset tells the caller's host which fields of Value were not set: see [UnsetOfResult].
	Unset json.RawMessage `json:"unset,omitempty"`
	// Types tells the caller's host which fields of Value JSON has dropped: see [TypesKey].
	Types json.RawMessage `json:"types,omitempty"`
	// Code is [CodeStepTimeout], [CodeInterruptExpired], or the code of the child's RUN_ERROR.
	Code string `json:"code,omitempty"`
	// Cause is the exception that has ended the child's agent: see [CauseOfFailure]. It comes from a step record, so only the
	// caller's host gets it.
	Cause json.RawMessage `json:"cause,omitempty"`
}

// CauseOfFailure returns the field "cause" of a step record with the failure of an agent, or nil for any other event. If the
// failure has no such object, the result is the failure itself, without its stack.
func CauseOfFailure(raw []byte) json.RawMessage {
	failure := StepRecordField(raw, "failure")
	if !scan.IsObject(failure) {
		return nil
	}
	if cause := lastField(failure, "cause"); scan.IsObject(cause) {
		return cause
	}
	var kept [][]byte
	fields := scan.Fields(failure)
	for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
		if text := string(scan.Text(name)); text != "stack" && text != "cause" {
			kept = append(kept, slices.Concat([]byte(`"`), name, []byte(`":`), value))
		}
	}
	return slices.Concat([]byte("{"), bytes.Join(kept, []byte(",")), []byte("}"))
}

// Returned returns the value in a step record with the result of an agent, or nil for any other event.
func Returned(raw []byte) json.RawMessage { return StepRecordField(raw, "returned") }

// UnsetKey is a field of a run's metadata. If a child's input is a typed object, its JSON does not show which fields the program
// has set, and which only have their default. So the client library of the caller's host describes the unset fields here. A
// deferred child has this field in the metadata of its RUN_STARTED. The cluster does not read the description.
const UnsetKey = "runlog.unset"

// UnsetOfResult returns the same description as [UnsetKey] has, but for the result of an agent. raw is the agent's last step
// record. For any other event, it returns nil.
func UnsetOfResult(raw []byte) json.RawMessage { return StepRecordField(raw, "unset") }

// TypesKey is a field of the metadata of a RUN_FINISHED. JSON drops the getters of a JavaScript object. So the host lists those of
// the result here, and a reader can fail when it reads one. The cluster does not read the list.
const TypesKey = "runlog.types"

// TypesOfResult returns the same list as [TypesKey] has, for the value of [Returned]. For any other event, it returns nil.
func TypesOfResult(raw []byte) json.RawMessage { return StepRecordField(raw, "types") }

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

// InboxRun is a queued run that an inbox can take.
type InboxRun struct {
	RunID   RunID
	Ordinal Ordinal
}
