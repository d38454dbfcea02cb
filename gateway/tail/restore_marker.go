package tail

import (
	"net/http"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
)

// restoredStep is a made-up step record. It is in a scope that no agent enters, so no host replays it.
const restoredStep = `{"type":"RAW","source":"runlog.record","event":{"step":"%restore#1/skip#1","value":null}}`

// hideEpochJump prepares a page of step records for an older host of a restored run. The records get epochs of the host's
// cycle. A run without a finished step gets restoredStep, at the first epoch of that cycle.
func (api *API) hideEpochJump(r *http.Request, id event.RunID, from event.Offset, records []event.Record) ([]event.Record, error) {
	if api.Reader.Roster().Era().Began == 0 || r.URL.Query().Get("consistency") != "linearizable" { // hosts always read in this way
		return records, nil
	}
	if request.ClientLevel(r) > 0 {
		return records, nil
	}
	run, err := api.Reader.RunHead(r.Context(), id)
	if err != nil || run.Ended || !run.Epoch.Restored() {
		return records, err
	}
	if from == 0 && (len(records) > 0 || alwaysUsesSteps(r)) && !slices.ContainsFunc(records, isFinishedStep) {
		records = slices.Insert(records, 0, event.Record{Epoch: 1, Time: run.StartedAt, Raw: []byte(restoredStep)})
	}
	for i := range records {
		records[i].Epoch = records[i].Epoch.InCycle(uint64(run.Epoch / event.EpochsPerCycle))
	}
	return records, nil
}

// alwaysUsesSteps reports whether a request is from Go or Python. An agent in JavaScript can also return events, and its package
// forbids that in a run with a step record.
func alwaysUsesSteps(r *http.Request) bool {
	product, _, _ := strings.Cut(r.UserAgent(), "/")
	return product == "Go-http-client" || product == "runlog-python" || product == "python-httpx"
}

func isFinishedStep(r event.Record) bool {
	content := fieldOf(r.Raw, "event")
	return fieldOf(content, "step")[0] == '"' && string(fieldOf(content, "interrupted")) != "true"
}
