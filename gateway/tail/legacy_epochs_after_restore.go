package tail

import (
	"net/http"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/request"
)

// This file keeps older client packages working after a restore from a backup.
//
// A host counts how often its run was taken over without progress. It takes its own epoch, minus the epoch of the last
// finished step, or minus 1 if there is none. Epochs come in cycles of one billion, and a restore moves each open run to a
// much higher cycle. Newer packages compare only the epoch within its cycle. Older packages subtract whole epochs, and
// would count billions of takeovers. So the node changes the step records that they read. Nothing of this is stored.

// restoredStep is a made-up record of a finished step. It is in a scope that no agent enters, so no host replays it.
const restoredStep = `{"type":"RAW","source":"runlog.record","event":{"step":"%restore#1/skip#1","value":null}}`

// hideEpochJump prepares a page of step records for an older host of a restored run. The records get epochs of the host's
// cycle. A run without a finished step gets restoredStep, at the first epoch of that cycle.
func (api *API) hideEpochJump(r *http.Request, id event.RunID, from event.Offset, records []event.Record) ([]event.Record, error) {
	// The cluster was never restored, or the reader is no host: hosts always read with consistency=linearizable.
	if api.Reader.Roster().Era().Began == 0 || r.URL.Query().Get("consistency") != "linearizable" {
		return records, nil
	}
	// A package that sends its level is new enough to need no help.
	if request.ClientLevel(r) > 0 {
		return records, nil
	}
	run, err := api.Reader.RunHead(r.Context(), id)
	if err != nil || run.Ended || !run.Epoch.Restored() {
		return records, err
	}
	// The first page has no finished step, so the host would subtract 1 from its huge epoch. Give it a step to count from.
	// A run without any records gets one only if its agent certainly uses steps.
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
	// The record of a step's outcome has the step's name in the field step. fieldOf returns JSON text, so a name begins with a
	// quote, and a missing field is null.
	return fieldOf(content, "step")[0] == '"' && string(fieldOf(content, "interrupted")) != "true"
}
