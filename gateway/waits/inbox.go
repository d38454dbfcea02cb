package waits

import (
	"context"
	"encoding/json"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/internal/rawjson"
	"github.com/runlog/runlog/projection"
)

// A user can send messages while a run works. Each one creates a run that is queued in the thread. These runs are the inbox
// of the open run, which can "take" them: it adds their messages to its own conversation. This file serves the inbox to the host.

// maxInboxEvents is the number of events after which a response takes no further run. The host must write them in one append, and
// the margin of 200 is for the events of the last run, which can cross this limit.
const maxInboxEvents = event.MaxBatchEvents - 200

// inboxResponse is the response of POST /v1/runs/{runId}/inbox. The events are strings, so that a host keeps their bytes.
type inboxResponse struct {
	Inputs []json.RawMessage `json:"inputs"`
	Events []string          `json:"events"`
}

// readInbox is POST /v1/runs/{runId}/inbox. It writes nothing. The host takes the messages when it appends the events.
func (api *API) readInbox(c *gin.Context) error {
	h, err := hostOf(c)
	if err != nil {
		return err
	}
	if _, err := api.freshHeldRun(c.Request.Context(), h); err != nil {
		return err
	}
	queued, err := api.inbox(c.Request.Context(), h.run)
	if err != nil {
		return err
	}
	return api.respond(c, func(ctx context.Context) ([]byte, error) {
		resp := inboxResponse{[]json.RawMessage{}, []string{}}
		if len(queued) > 0 {
			if err := api.fill(ctx, &resp, h.run, queued); err != nil {
				return nil, err
			}
		}
		return rawjson.Marshal(resp)
	})
}

// inbox returns the runs that a run can take. The caller must be a writer of the whole thread.
func (api *API) inbox(ctx context.Context, id event.RunID) ([]reads.InboxRun, error) {
	if err := access.Of(ctx).ThreadOf(ctx, event.MayWrite, id); err != nil {
		return nil, err
	}
	return api.Waits.Inbox(ctx, id)
}

// fill adds as many of the queued runs as one append can take.
func (api *API) fill(ctx context.Context, resp *inboxResponse, id event.RunID, queued []reads.InboxRun) error {
	branch, err := api.Runs.FoldBranch(ctx, id, projection.KindTranscript, nil)
	if err != nil {
		return err
	}
	size := 0
	for i, q := range queued {
		input, err := api.inputOf(ctx, q.RunID)
		if err != nil {
			return err
		}
		// For each queued run, the host gets the step record that takes it, and the events that add its messages to the host's
		// own transcript.
		events := append([][]byte{event.TakeRecord(q.Ordinal)}, projection.Take(branch.Folds[0], q.RunID, input)...)
		size += len(input)
		for _, e := range events {
			size += len(e)
		}
		// The first run is always included. The limit is doubled, because each message is in the input and in the events.
		if i > 0 && (size > 2*event.MaxInboxBytes || len(resp.Events) > maxInboxEvents) {
			break
		}
		resp.Inputs = append(resp.Inputs, input)
		for _, e := range events {
			resp.Events = append(resp.Events, string(e))
		}
	}
	return nil
}
