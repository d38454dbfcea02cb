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
// metadata of RUN_STARTED. Each mark allows something, so a stored run without marks is on the safe side.
//
// Some marks depend on which function of runlog's JavaScript or Python package has sent the request. submit, chatTransport and
// chatResponse pass on what a chat's frontend has sent. The node recognises them by the form of the request, above all by its
// field onBusy, which says what happens if the thread has an open run. A grant of the credential can prescribe ("fix") that
// value.

// trustedEditsKey marks a run whose editedArgs the host may apply. editedArgs is a field of a decision on an interrupt,
// with new arguments for the approved tool call. An approval lets a browser run the call that the model has made, but an
// edit would let it choose the arguments.
//
// A frontend cannot forge the mark. Its credential lacks the permission write, so its only way to send a RUN_STARTED of its own
// is the PUT of Durable Streams. A run that is created so has the lenient grammar, in which the order of events is hardly
// checked. Hosts accept the mark only in a run with the strict grammar.
const trustedEditsKey = "runlog.trustedEdits"

// marksOf returns the metadata for the RUN_STARTED of a new run, or nil.
func marksOf(r *http.Request, o *request.Object, cmd *event.CreateRun, input []byte) []byte {
	onBusy, _ := o.Get("onBusy")
	marks := make(map[string]bool)
	if hasTrustedEdits(r, cmd, input) {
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
func hasTrustedEdits(r *http.Request, cmd *event.CreateRun, input []byte) bool {
	hasEdit := false
	for _, decision := range gjson.GetBytes(input, "resume").Array() {
		// The function submit of the JavaScript package marks the decisions that it passes on from a frontend.
		if decision.Get(`metadata.runlog\.forwarded`).Exists() {
			return false
		}
		hasEdit = hasEdit || decision.Get("payload.editedArgs").Type != gjson.Null
	}
	// A request with a holder comes from a route of the app that executes and records the run itself. Such a route passes on the
	// request of its frontend.
	isRecorded := cmd.Holder != ""
	if !hasEdit || isRecorded {
		return false
	}
	return access.Of(r.Context()).Thread(event.MayWrite, cmd.Thread) == nil
}

// mayComeFromChat reports whether a request with newBranch has a form in which the packages edit or regenerate
// the first message of a chat:
//
//   - submit and chatTransport send onBusy as "interrupt" or "reject". They leave it out only if a grant fixes another value.
//     Python has neither of them, and "reject" is the default of its ask.
//   - chatResponse sends the onBusy of its app, and a message with the mark of the AI SDK.
//   - All of them cancel the interrupts that they have found open.
func mayComeFromChat(r *http.Request, thread event.ThreadID, onBusy string, input []byte) bool {
	return onBusy == "interrupt" || rejectsIfBusy(r, thread, onBusy) && !isFromPython(r) ||
		gjson.GetBytes(input, "messages.#(metadata.ai-sdk)").Exists() || gjson.GetBytes(input, "resume.0").Exists()
}

// rejectsIfBusy reports whether a package has asked for "reject", or has left that out because a grant fixes another value.
func rejectsIfBusy(r *http.Request, thread event.ThreadID, onBusy string) bool {
	return onBusy == "reject" || onBusy == "" && access.FixesOnBusy(r, thread)
}

func isFromPython(r *http.Request) bool { return r.UserAgent() == "runlog-python" }
