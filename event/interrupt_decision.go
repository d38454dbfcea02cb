package event

import "github.com/runlog/runlog/event/scan"

// A run brings its decisions on interrupts in its RUN_STARTED. The list input.resume has one entry for each, such as
// {"interruptId":"i1","status":"resolved","payload":{"approved":true}}.

// AskedByKey is a field in the metadata of an entry of input.resume. It names the interrupted run. The decision is rejected if
// the interrupt with that id now comes from another run.
const AskedByKey = "runlog.askedBy"

// SeenDecisionsKey is another such field. It says how many [Interrupt.EarlierDecisions] the person has seen. The decision is rejected if
// the interrupt has reopened since. While it is pending, the number only grows, because the deletion of such a run cancels it.
const SeenDecisionsKey = "runlog.seenDecisions"

// Decision is what an entry of resume says about its interrupt.
type Decision struct {
	// AskedBy is empty if the entry does not name the interrupted run. See [AskedByKey].
	AskedBy RunID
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
// [Wrap]. Apply stores the result, so the rules must not change.
func DecisionsOf(started []byte) map[string]Decision { return DecisionsIn(ResumeOf(started)) }

// BeginsRetry reports whether a RUN_STARTED is that of a retry, whose decisions repeat those of its failed run.
func BeginsRetry(started []byte) bool {
	return scan.Field(scan.Field(started, "metadata"), RetryKey) != nil
}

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
		decisions[textIn(v, "interruptId")] = Decision{
			AskedBy: askedByIn(metadata), Permits: permits(v), Payload: scan.Field(v, "payload"),
			Cancels: InterruptStatus(textIn(v, "status")) == InterruptCancelled, Seen: scan.Field(metadata, SeenDecisionsKey),
		}
	}
	return decisions
}

// askedByIn reads [AskedByKey]. If the value is no string, it returns its JSON, so that a mistake does not switch the check off.
func askedByIn(metadata []byte) RunID {
	if value := scan.Field(metadata, AskedByKey); !scan.IsString(value) && !scan.IsNull(value) {
		return RunID(value)
	}
	return RunID(textIn(metadata, AskedByKey))
}

func permits(entry []byte) bool {
	payload := scan.Field(entry, "payload")
	// A plain no is the payload false, or {"approved":false}. If parsers could read that field differently, a host might see
	// a yes.
	denies := string(payload) == "false" || string(scan.Field(payload, "approved")) == "false" && isUnambiguousField(payload, "approved")
	return InterruptStatus(textIn(entry, "status")) == InterruptResolved && !denies
}

// Fits reports whether the decision can be meant for an interrupt of this run. A client that is set up for one tenant shows
// run ids without the tenant's prefix, so AskedBy can lack that prefix.
func (d Decision) Fits(interrupted RunID) bool {
	return d.AskedBy == "" || d.AskedBy == interrupted || RunID(Tenant(interrupted))+d.AskedBy == interrupted
}
