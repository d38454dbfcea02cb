package waits

import (
	"context"
	"encoding/json"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/internal/rawjson"
	"github.com/runlog/runlog/projection"
)

// The inbox of an open run has the queued runs of its thread, whose messages it can take. This file serves it to the host.

// maxInboxEvents is the number of events after which a response takes no further run. So its events fit into one append.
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
		a := inboxResponse{[]json.RawMessage{}, []string{}}
		if len(queued) > 0 {
			if err := api.fill(ctx, &a, h.run, queued); err != nil {
				return nil, err
			}
		}
		return rawjson.Marshal(a)
	})
}

// inbox returns the runs that a run can take. The caller must be a writer of the whole thread.
func (api *API) inbox(ctx context.Context, id event.RunID) ([]event.InboxRun, error) {
	if err := access.Of(ctx).ThreadOf(ctx, event.MayWrite, id); err != nil {
		return nil, err
	}
	return api.Waits.Inbox(ctx, id)
}

// fill adds as many of the queued runs as one append can take.
func (api *API) fill(ctx context.Context, a *inboxResponse, id event.RunID, queued []event.InboxRun) error {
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
		if i > 0 && (size > 2*event.MaxInboxBytes || len(a.Events) > maxInboxEvents) {
			break
		}
		a.Inputs = append(a.Inputs, input)
		for _, e := range events {
			a.Events = append(a.Events, string(e))
		}
	}
	return nil
}
