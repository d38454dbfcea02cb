package claims

import (
	"encoding/json"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/rawjson"
)

// claimedRun is one run in the response to a claim. The fields from Input on are its beginning: see run_beginning.go.
type claimedRun struct {
	command.Claimed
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

// claimFields is the response to a claim without its runs.
type claimFields struct {
	// These let the host relate its own clock to the cluster's.
	Now      event.Time `json:"now,omitempty"`       // the log's time
	Clock    event.Time `json:"clock,omitempty"`     // the time of day, which can be behind it
	Leaps    *int64     `json:"leaps,omitempty"`     // how far the log's time has jumped at changes of the leader, perhaps without real time passing
	WaitedMs int64      `json:"waitedMs,omitempty"`  // the leases began at least this long after the request was sent
	Skipped  *int64     `json:"skippedMs,omitempty"` // how far tests have moved the clock of a test node

	StayMs              int64 `json:"stayMs,omitempty"`
	confirmationRequest       // expired leases whose takeover the host must confirm
}

// stayMs is how long a host may keep a run that only waits for its children. That saves the replay after a release.
const stayMs = 60_000

// respond sends the runs of a claim.
func (api *API) respond(c *gin.Context, got claimOutcome, r *claimRequest) error {
	leaseMs := r.claim.LeaseMs
	runs := make([]claimedRun, len(got.Runs))
	for i := range runs {
		runs[i] = claimedRun{Claimed: got.Runs[i], ExpiresInMs: leaseMs}
	}
	if len(runs) > 0 {
		api.addBeginnings(c.Request.Context(), runs, got.index, r)
	}
	parts, err := encodeResponse(runs, api.claimFieldsOf(&got, r))
	if err != nil {
		return err
	}
	return response.JSON(c, http.StatusOK, parts...)
}

func (api *API) claimFieldsOf(got *claimOutcome, r *claimRequest) claimFields {
	fields := claimFields{Now: got.Now, confirmationRequest: got.unconfirmed}
	clock := api.State.Runs.Clock()
	clock.Now = got.Now
	if got.Now != 0 { // the outcome has a time of the log
		fields.Clock, fields.Leaps = clock.TimeOfDay(), &clock.LeapsMs
	}
	if len(got.Runs) == 0 {
		return fields
	}
	fields.WaitedMs = got.waited.Milliseconds()
	// A kept run counts neither for its host's capacity nor for its own concurrency limit. But it would count for a limit on all
	// runs of its agent, so the runs of such an agent cannot stay.
	if api.Claims.Agents().Of(r.claim.Agent).Concurrency == 0 {
		fields.StayMs = stayMs
	}
	if api.Skips != nil {
		fields.Skipped = new(api.Skips.SkippedMs(got.Now))
	}
	return fields
}

// encodeResponse returns the parts of a JSON object with the runs and the fields of rest. The messages bypass the encoder:
// it would check each of their bytes, and a long conversation has many.
func encodeResponse(runs []claimedRun, rest claimFields) (parts [][]byte, err error) {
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
	b = append(b, ']')
	if len(fields) > len("{}") {
		b = append(b, ',')
	}
	return append(parts, append(b, fields[1:]...)), nil // without the opening brace of fields
}
