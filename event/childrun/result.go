package childrun

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// CauseOfFailure returns the field "cause" of a step record with the failure of an agent, or nil for any other event. If the
// failure has no such object, the result is the failure itself, without its stack.
func CauseOfFailure(raw []byte) json.RawMessage {
	failure := event.StepRecordField(raw, "failure")
	if !scan.IsObject(failure) {
		return nil
	}
	if cause := scan.Field(failure, "cause"); scan.IsObject(cause) {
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
func Returned(raw []byte) json.RawMessage { return event.StepRecordField(raw, "returned") }

// UnsetKey is a field of a run's metadata. If a child's input is a typed object, its JSON does not show which fields the program
// has set, and which only have their default. So the client library of the caller's host describes the unset fields here. A
// deferred child has this field in the metadata of its RUN_STARTED. The cluster does not read the description.
const UnsetKey = "runlog.unset"

// UnsetOfResult returns the same description as [UnsetKey] has, but for the result of an agent. raw is the agent's last step
// record. For any other event, it returns nil.
func UnsetOfResult(raw []byte) json.RawMessage { return event.StepRecordField(raw, "unset") }

// TypesKey is a field of the metadata of a RUN_FINISHED. JSON drops the getters of a JavaScript object. So the host lists those of
// the result here, and a reader can fail when it reads one. The cluster does not read the list.
const TypesKey = "runlog.types"

// TypesOfResult returns the same list as [TypesKey] has, for the value of [Returned]. For any other event, it returns nil.
func TypesOfResult(raw []byte) json.RawMessage { return event.StepRecordField(raw, "types") }
