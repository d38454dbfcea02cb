package interrupts

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A run brings its decisions on interrupts in its RUN_STARTED. The list input.resume has one entry for each, such as
// {"interruptId":"i1","status":"resolved","payload":{"approved":true}}.

// SeenDecisionsKey is a field in the metadata of an entry of input.resume. It says how many [event.Interrupt.EarlierDecisions] the
// person has seen. The decision is rejected if the interrupt has reopened since. While it is pending, the number only grows, because
// the deletion of such a run cancels it.
const SeenDecisionsKey = "runlog.seenDecisions"

// Decision is what an entry of resume says about its interrupt.
type Decision struct {
	// AskedBy is empty if the entry does not name the interrupted run. See [event.AskedByKey].
	AskedBy event.RunID
	// Permits is true unless the entry is a cancellation or a plain no. A host can treat any other payload as a yes.
	Permits bool
	// Payload is the JSON of the entry's payload, or nil.
	Payload []byte
	// Cancels says that the entry has the status cancelled.
	Cancels bool
	// Seen is the JSON of [SeenDecisionsKey], or nil. Any value but the right number is wrong, so that a mistake does not switch the
	// check off.
	Seen []byte
}

// DecisionsOf returns the decisions of a RUN_STARTED, by the ids of their interrupts. The event can be inside the wrapper of
// [event.Wrap]. Apply stores the result, so the rules must not change.
func DecisionsOf(started []byte) map[string]Decision { return DecisionsIn(ResumeOf(started)) }

// ResumeOf returns the JSON of input.resume in such an event, or nil.
func ResumeOf(started []byte) []byte {
	return scan.Field(scan.Field(bareOf(started), "input"), "resume")
}

// DecisionsIn is [DecisionsOf] for the result of [ResumeOf].
func DecisionsIn(resume []byte) map[string]Decision {
	decisions := make(map[string]Decision)
	list := scan.Elements(resume)
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		metadata := scan.Field(v, "metadata")
		decisions[scan.TextField(v, "interruptId")] = Decision{
			AskedBy: askedByIn(metadata), Permits: permits(v), Payload: scan.Field(v, "payload"),
			Cancels: event.InterruptStatus(scan.TextField(v, "status")) == event.InterruptCancelled, Seen: scan.Field(metadata, SeenDecisionsKey),
		}
	}
	return decisions
}

// askedByIn reads [event.AskedByKey]. If the value is no string, it returns its JSON, so that a mistake does not switch the check off.
func askedByIn(metadata []byte) event.RunID {
	if value := scan.Field(metadata, event.AskedByKey); !scan.IsString(value) && !scan.IsNull(value) {
		return event.RunID(value)
	}
	return event.RunID(scan.TextField(metadata, event.AskedByKey))
}

func permits(entry []byte) bool {
	payload := scan.Field(entry, "payload")
	// A plain no is the payload false, or {"approved":false}. If parsers could read that field differently, a host might see
	// a yes.
	denies := string(payload) == "false" || string(scan.Field(payload, "approved")) == "false" && isUnambiguousField(payload, "approved")
	return event.InterruptStatus(scan.TextField(entry, "status")) == event.InterruptResolved && !denies
}

// Fits reports whether the decision can be meant for an interrupt of this run. A client that is set up for one tenant shows
// run ids without the tenant's prefix, so AskedBy can lack that prefix.
func (d Decision) Fits(interrupted event.RunID) bool {
	return d.AskedBy == "" || d.AskedBy == interrupted || event.RunID(event.Tenant(interrupted))+d.AskedBy == interrupted
}
