package runs

import (
	"encoding/json"
	"net/http"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/gateway/access"
)

// Some facts show only in the request that creates a run, such as who has sent it. The node stores them as marks in the
// metadata of RUN_STARTED. Each mark allows something, so a stored run without marks is on the safe side.

// trustedEditsKey marks a run whose editedArgs the host may apply. editedArgs is a field of a decision on an interrupt,
// with new arguments for the approved tool call. An approval lets a browser run the call that the model has made, but an
// edit would let it choose the arguments.
//
// A frontend cannot forge the mark. Its credential lacks the permission write, so its only way to send a RUN_STARTED of its own
// is the PUT of Durable Streams. A run that is created so has the lenient grammar, in which the order of events is hardly
// checked. Hosts accept the mark only in a run with the strict grammar.
const trustedEditsKey = "runlog.trustedEdits"

// marksOf returns the metadata for the RUN_STARTED of a new run, or nil.
func marksOf(r *http.Request, cmd *command.CreateRun, input []byte, independent bool) []byte {
	marks := make(map[string]bool)
	if hasTrustedEdits(r, cmd, input) {
		marks[trustedEditsKey] = true
	}
	if independent {
		marks[interrupts.IndependentKey] = true
	}
	if len(marks) == 0 {
		return nil
	}
	metadata, _ := json.Marshal(marks) // it is plain data
	return metadata
}

// hasTrustedEdits reports whether a request has editedArgs that a server has chosen itself. The credential must have write,
// and there must be no sign that the server only passes on the decisions of its frontend.
func hasTrustedEdits(r *http.Request, cmd *command.CreateRun, input []byte) bool {
	hasEdit := false
	for _, decision := range gjson.GetBytes(input, "resume").Array() {
		// The function submit of the JavaScript package marks the decisions that it passes on from a frontend.
		if decision.Get(`metadata.runlog\.forwarded`).Exists() {
			return false
		}
		hasEdit = hasEdit || isEdit(decision.Get("payload"))
	}
	// A request with a holder comes from a route of the app that executes and records the run itself. Such a route passes on the
	// request of its frontend.
	isRecorded := cmd.Holder != ""
	if !hasEdit || isRecorded {
		return false
	}
	return access.Of(r.Context()).Thread(event.MayWrite, cmd.Thread) == nil
}

// isEdit reports whether the payload of a decision changes a call, in runlog's form or in one of LangChain's.
func isEdit(payload gjson.Result) bool {
	return payload.Get("editedArgs").Type != gjson.Null || payload.Get("type").Str == "edit" || payload.Get(`decisions.#(type=="edit")`).Exists()
}

// looksLikeEdit decides what a new branch is if its request lacks the field independent. An edit cancels the thread's open runs or
// its open interrupts, or has the messages of the AI SDK's chat.
func looksLikeEdit(cmd *command.CreateRun, input []byte) bool {
	return cmd.Interrupt || gjson.GetBytes(input, "resume.0").Exists() || gjson.GetBytes(input, "messages.#(metadata.ai-sdk)").Exists()
}
