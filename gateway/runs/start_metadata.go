package runs

import (
	"encoding/json"
	"net/http"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
)

// Some facts show only in the request that creates a run, such as who has sent it. The node stores them as marks in the
// metadata of RUN_STARTED. Each mark allows something, so a run without marks, from an older node, is on the safe side.

// trustedEditsKey marks a run whose editedArgs an adapter may apply. editedArgs is a field of a decision on an interrupt,
// with new arguments for the approved tool call. An approval lets a browser run the call that the model has made, but an
// edit would let it choose the arguments.
//
// A frontend cannot forge the mark. Hosts accept it only in a run with the strict grammar. A credential without write can
// bring its own RUN_STARTED only with the PUT of Durable Streams, and such a run has the lenient grammar.
const trustedEditsKey = "runlog.trustedEdits"

// marksOf returns the metadata for the RUN_STARTED of a new run, or nil.
func marksOf(r *http.Request, o *request.Object, cmd *event.CreateRun, input []byte) []byte {
	onBusy, _ := o.Get("onBusy")
	marks := make(map[string]bool)
	if hasTrustedEdits(r, cmd, onBusy.Str, input) {
		marks[trustedEditsKey] = true
	}
	// A run that is its own parent begins a new branch. That is an edit of a chat's first message, or else an independent job.
	// A job must not replace the open interrupts of the thread's other branches, and the mark says so.
	if cmd.Parent == cmd.Run && !mayComeFromChat(r, cmd.Thread, onBusy.Str, input) {
		marks[event.IndependentKey] = true
	}
	if len(marks) == 0 {
		return nil
	}
	metadata, _ := json.Marshal(marks) // it is plain data
	return metadata
}

// hasTrustedEdits reports whether a request has editedArgs that a server has chosen itself. The credential must have write,
// and there must be no sign that the server only passes on the decisions of its frontend.
func hasTrustedEdits(r *http.Request, cmd *event.CreateRun, onBusy string, input []byte) bool {
	hasEdit := false
	for _, decision := range gjson.GetBytes(input, "resume").Array() {
		// The function submit of the JavaScript package marks the decisions that it passes on from a frontend.
		if decision.Get(`metadata.runlog\.forwarded`).Exists() {
			return false
		}
		hasEdit = hasEdit || decision.Get("payload.editedArgs").Type != gjson.Null
	}
	isRecorded := cmd.Holder != "" // a route that records a run passes on the request of its frontend
	if !hasEdit || isRecorded || mayBeOlderSubmit(r, cmd.Thread, onBusy, input) {
		return false
	}
	return access.Of(r.Context()).Thread(event.MayWrite, cmd.Thread) == nil
}

// mayBeOlderSubmit reports whether a request has the form in which submit sent decisions before it set runlog.forwarded.
// Every package with submit sends its level.
func mayBeOlderSubmit(r *http.Request, thread event.ThreadID, onBusy string, input []byte) bool {
	level := request.ClientLevel(r)
	return level > 0 && level < event.LevelSnapshotOrder && rejectsIfBusy(r, thread, onBusy) && gjson.GetBytes(input, "messages").Exists()
}

// mayComeFromChat reports whether a request with newBranch has a form in which the packages of any release edit or regenerate
// the first message of a chat:
//
//   - submit and chatTransport send onBusy as "interrupt" or "reject". They leave it out only if a grant fixes another value.
//     Python has neither of them, and "reject" is the default of its ask.
//   - chatResponse sends the onBusy of its app, and a message with the mark of the AI SDK.
//   - All of them cancel the interrupts that they have found open.
func mayComeFromChat(r *http.Request, thread event.ThreadID, onBusy string, input []byte) bool {
	return onBusy == "interrupt" || rejectsIfBusy(r, thread, onBusy) && !request.IsFromPython(r) ||
		gjson.GetBytes(input, "messages.#(metadata.ai-sdk)").Exists() || gjson.GetBytes(input, "resume.0").Exists()
}

// rejectsIfBusy reports whether a package has asked for "reject", or has left that out because a grant fixes another value.
func rejectsIfBusy(r *http.Request, thread event.ThreadID, onBusy string) bool {
	return onBusy == "reject" || onBusy == "" && access.FixesOnBusy(r, thread)
}
