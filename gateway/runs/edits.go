package runs

import (
	"net/http"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
)

// trustedEdits is the metadata of a RUN_STARTED whose editedArgs an adapter may apply. An approval lets a browser run the call
// that the model has made, but an edit would let it choose the arguments.
//
// The mark says yes, so its absence on an older node is safe. Hosts accept it only in a strict run: a credential without write
// can bring its own RUN_STARTED only with a PUT, and such a run is lenient.
const trustedEdits = `{"runlog.trustedEdits":true}`

// metadataOfStart returns the metadata for the RUN_STARTED of a new run, or nil.
func metadataOfStart(r *http.Request, o *request.Object, cmd *event.CreateRun, input []byte) []byte {
	hasEdit := false
	for _, decision := range gjson.GetBytes(input, "resume").Array() {
		if decision.Get(`metadata.runlog\.forwarded`).Exists() {
			return nil
		}
		hasEdit = hasEdit || decision.Get("payload.editedArgs").Type != gjson.Null
	}
	isRecorded := cmd.Holder != "" // a route that records a run passes on the request of its frontend
	if !hasEdit || isRecorded || mayBeOlderSubmit(r, o, input) || access.Of(r.Context()).Thread(event.MayWrite, cmd.Thread) != nil {
		return nil
	}
	return []byte(trustedEdits)
}

// mayBeOlderSubmit reports whether a request has the form in which submit sent decisions before it set runlog.forwarded.
// Every package with submit sends its level.
func mayBeOlderSubmit(r *http.Request, o *request.Object, input []byte) bool {
	level := request.ClientLevel(r)
	onBusy, _ := o.Get("onBusy")
	return level > 0 && level < event.LevelSnapshotOrder && onBusy.Str == "reject" && gjson.GetBytes(input, "messages").Exists()
}
