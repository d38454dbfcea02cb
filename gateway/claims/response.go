package claims

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/internal/hosthistory"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/rawjson"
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

// stayMs is for a run that only waits for its children. Normally its host releases it, and a host replays it when a child ends.
// To save that replay, the host may keep the run for stayMs. The kept run does not count for its host's capacity, nor for its own
// concurrency limit. An agent can also have a concurrency setting, for all its runs, and for that it would still count. So the
// runs of such an agent cannot stay.
const stayMs = 60_000

// claimedRun is one run in the response to a claim.
type claimedRun struct {
	event.Claimed
	ExpiresInMs int64           `json:"expiresInMs"`
	Input       json.RawMessage `json:"input,omitempty"`
	Messages    json.RawMessage `json:"-"`                  // see encodeResponse
	RunIDs      []event.RunID   `json:"runIds,omitempty"`   // of the branch of Messages
	Metadata    json.RawMessage `json:"metadata,omitempty"` // {} if the run has none
	// Records are the run's own step records, and Earlier the steps that it continues from earlier runs. Both are [] if there are
	// certainly none, which saves the host a request. Otherwise they are absent, and the host reads them itself.
	Records json.RawMessage `json:"records,omitempty"`
	Earlier json.RawMessage `json:"earlier,omitempty"`
}

// respond sends the runs of a claim.
func (api *API) respond(c *gin.Context, got claimOutcome, r *claimRequest) error {
	leaseMs := r.claim.LeaseMs
	runs := make([]claimedRun, len(got.Runs))
	for i := range runs {
		runs[i] = claimedRun{Claimed: got.Runs[i], ExpiresInMs: leaseMs}
	}
	if len(runs) == 0 {
		got.waited = 0 // WaitedMs is about leases, and there are none
	}
	ctx, cancel := context.WithTimeout(c.Request.Context(), time.Duration(leaseMs)*time.Millisecond/beginningsTimeDivisor)
	defer cancel()
	// The beginnings come from this node's state, so it must first apply the claim. If that takes too long, they are left out.
	if len(runs) > 0 && api.State.Log.WaitApplied(ctx, got.index) == nil {
		left := beginningsBytes
		for i := range runs {
			if !api.addBeginning(ctx, &runs[i], left, r) {
				break
			}
			left -= len(runs[i].Input) + len(runs[i].Messages) + len(runs[i].Metadata) + sizeOf(runs[i].RunIDs)
		}
	}
	clock := api.State.Runs.Clock()
	clock.Now = got.Now
	// The other fields of the response let the host relate its own clock to the cluster's:
	//   - Now is the log's time, and Clock the time of day, which can be behind it.
	//   - Leaps is the sum of the jumps of the log's time at changes of the leader. That much time may not really have passed.
	//   - WaitedMs says that the leases began at least this long after the request was sent.
	//   - Skipped is how far tests have moved the clock of a test node.
	//
	// The embedded confirmationRequest is not about time: it lists expired leases whose takeover the host must confirm.
	rest := struct {
		Now      event.Time `json:"now,omitempty"`
		Clock    event.Time `json:"clock,omitempty"`
		Leaps    *int64     `json:"leaps,omitempty"`
		WaitedMs int64      `json:"waitedMs,omitempty"`
		Skipped  *int64     `json:"skippedMs,omitempty"`
		StayMs   int64      `json:"stayMs,omitempty"`
		confirmationRequest
	}{confirmationRequest: got.unconfirmed, Now: got.Now, WaitedMs: got.waited.Milliseconds()}
	// Without a time of the log in the outcome, the response omits Now, Clock and Leaps.
	if got.Now != 0 {
		rest.Clock, rest.Leaps = clock.TimeOfDay(), &clock.LeapsMs
	}
	if len(runs) > 0 && api.Claims.Agents().Of(r.claim.Agent).Concurrency == 0 {
		rest.StayMs = stayMs
	}
	if api.Skips != nil && len(runs) > 0 {
		rest.Skipped = new(api.Skips.SkippedMs(got.Now))
	}
	parts, err := encodeResponse(runs, rest)
	if err != nil {
		return err
	}
	return response.JSON(c, http.StatusOK, parts...)
}

// encodeResponse returns the parts of a JSON object with the runs and the fields of rest. The messages bypass the encoder:
// it would check each of their bytes, and a long conversation has many.
func encodeResponse(runs []claimedRun, rest any) (parts [][]byte, err error) {
	b := []byte(`{"runs":[`)
	for i := range runs {
		run, err := rawjson.Marshal(&runs[i])
		if err != nil {
			return nil, err
		}
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, run[:len(run)-1]...) // without its closing brace
		if runs[i].Messages != nil {
			b = append(b, `,"messages":`...)
		}
		if messages := runs[i].Messages; len(messages) > flow.ChunkBytes { // too long to copy
			parts, b = append(parts, b, messages), nil
		} else {
			b = append(b, messages...)
		}
		b = append(b, '}')
	}
	fields, err := rawjson.Marshal(rest)
	if err != nil {
		return nil, err
	}
	if b = append(b, ']'); len(fields) > len("{}") {
		b = append(b, ',')
	}
	return append(parts, append(b, fields[1:]...)), nil
}

// addBeginning adds to r what an agent gets at its start: the input, the history and the metadata. It adds nothing if they
// have more bytes than the parameter most, or cannot be read, and reports whether it added them. It leaves out only the
// history if that is longer than the host wants, or if the host must first summarize it.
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
	// Folds.Answer runs the function within the node's limits for projections, and reserves memory until free is called.
	free, err := api.Folds.Answer(ctx, func(ctx context.Context) (_ []byte, err error) {
		// Read one record from offset 0: the RUN_STARTED, which has the input.
		if page, err = api.Runs.Records(ctx, first, 0, 1, 1); err != nil || len(page.Records) == 0 {
			return nil, cmp.Or(err, event.ErrOffsetOutOfRange)
		}
		if given := gjson.GetBytes(page.Records[0].Raw, "input"); given.IsObject() {
			input = []byte(given.Raw)
		}
		// The history is the run's branch up to offset 1, so it ends with the messages of the input. Upgrades have changed how a
		// transcript merges snapshots (Kind), and how a conversation is summarized (HadConversations). The roster tells whether the
		// run began before them, and so must get the former rules.
		roster := api.State.Runs.Roster()
		branch, release, err := hosthistory.Branch(ctx, api.Runs, first, 1, hosthistory.Kind(roster, &firstHead))
		if err != nil {
			return nil, err
		}
		defer release()
		summarized := wanted.summary.Of(branch, roster.HadConversations(firstHead.StartedAt))
		// The host's limit applies to the history without the input. NextSummary is nil unless the host must summarize first.
		if size := summarized.Transcript.Size(); size-len(input) <= wanted.messageBytes && summarized.NextSummary(wanted.summary.Limits) == nil {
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
