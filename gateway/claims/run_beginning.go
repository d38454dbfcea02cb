package claims

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/projection"
)

// The response to a claim also has each run's beginning: its input, its history and its metadata. That saves the host some
// requests. But the leases are already running, so the beginnings have these limits. If a run's beginning is left out, its
// host reads it with further requests.
const (
	beginningsBytes       = 8 << 20
	beginningsTimeDivisor = 10 // reading them takes at most a tenth of the lease time
)

// maxRunIDs limits the runs of a branch that a response names. A thread can have very many runs without messages.
const maxRunIDs = 500

// addBeginnings adds the beginnings of the first runs, as many as the limits allow. index is the log entry of the claim.
func (api *API) addBeginnings(ctx context.Context, runs []claimedRun, index uint64, r *claimRequest) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(r.claim.LeaseMs)*time.Millisecond/beginningsTimeDivisor)
	defer cancel()
	// The beginnings come from this node's state, so it must first apply the claim.
	if api.State.Log.WaitApplied(ctx, index) != nil {
		return
	}
	left := beginningsBytes
	for i := range runs {
		if !api.addBeginning(ctx, &runs[i], left, r) {
			break
		}
		left -= len(runs[i].Input) + len(runs[i].Messages) + len(runs[i].Metadata) + sizeOf(runs[i].RunIDs)
	}
}

// addBeginning adds the beginning of r, and reports whether it did. It adds nothing if that has more bytes than most, or cannot be
// read.
func (api *API) addBeginning(ctx context.Context, r *claimedRun, most int, wanted *claimRequest) bool {
	first := cmp.Or(r.FirstRunID, r.RunID) // a retry begins as its first run did
	head, err := api.Runs.RunHead(ctx, r.RunID)
	firstHead := head
	if err == nil && first != r.RunID {
		firstHead, err = api.Runs.RunHead(ctx, first)
	}
	if err != nil {
		return false
	}
	var page event.Page
	var runIDs []event.RunID
	input, messages := []byte("{}"), []byte(nil)
	// Folds.BuildResponse runs the function within the node's limits for projections, and reserves memory until free is called.
	free, err := api.Folds.BuildResponse(ctx, func(ctx context.Context) (_ []byte, err error) {
		// Read one record from offset 0: the RUN_STARTED, which has the input.
		if page, err = api.Runs.Records(ctx, first, 0, 1, 1); err != nil || len(page.Records) == 0 {
			return nil, cmp.Or(err, event.ErrOffsetOutOfRange)
		}
		if given := gjson.GetBytes(page.Records[0].Raw, "input"); given.IsObject() {
			input = []byte(given.Raw)
		}
		// The history is the run's branch up to offset 1, so it ends with the messages of the input. Upgrades have changed how it is
		// computed. The roster tells whether the run began before them, and so must get the former rules.
		roster := api.State.Runs.Roster()
		rules, err := hosthistory.RulesOf(ctx, api.Runs, roster, &firstHead)
		if err != nil {
			return nil, err
		}
		branch, release, err := hosthistory.Branch(ctx, api.Runs, first, 1, rules.Kind)
		if err != nil {
			return nil, err
		}
		defer release()
		summarized := wanted.summary.Of(branch, roster.HadConversations(firstHead.StartedAt))
		// Only the history is left out if it is longer than the host wants, or if the host must first summarize it.
		size := summarized.Transcript.Size()
		if size-len(input) <= wanted.messageBytes && summarized.NextSummary(wanted.summary.Limits) == nil {
			messages = projection.AppendHistory(make([]byte, 0, size), summarized.Transcript)
			runIDs = runIDsOf(&branch)
		}
		return messages, nil
	})
	if err != nil {
		return false
	}
	free()
	if len(input)+len(messages)+len(head.Metadata)+sizeOf(runIDs) > most {
		return false
	}
	r.Input, r.Messages, r.RunIDs, r.Metadata = input, messages, runIDs, head.Metadata
	if len(r.Metadata) == 0 {
		r.Metadata = json.RawMessage("{}")
	}
	if api.hasNoSteps(ctx, r, page.Records[0]) {
		// Empty lists save the host the requests for the run's step records, and for those of earlier runs.
		r.Records, r.Earlier = json.RawMessage("[]"), json.RawMessage("[]")
	}
	return true
}

// runIDsOf returns the runs of a branch, or nil if one is missing or they are too many.
func runIDsOf(branch *projection.ThreadFold) []event.RunID {
	if branch.Missing != "" || len(branch.Runs) > maxRunIDs {
		return nil
	}
	ids := make([]event.RunID, len(branch.Runs))
	for i := range ids {
		ids[i] = branch.Runs[i].RunID
	}
	return ids
}

func sizeOf(ids []event.RunID) (bytes int) {
	for _, id := range ids {
		bytes += len(id)
	}
	return bytes
}

// hasNoSteps reports whether a run certainly has no step records, and continues no steps of other runs.
func (api *API) hasNoSteps(ctx context.Context, r *claimedRun, first event.Record) bool {
	// With a tail of 1, the run has only the record first.
	if r.Tail != 1 || r.RetryOf != "" || event.IsStepRecord(first.Raw) {
		return false
	}
	earlier, err := api.Runs.EarlierSteps(ctx, r.RunID)
	return err == nil && len(earlier.Steps) == 0
}
