package tail

import (
	"cmp"
	"context"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/rawjson"
)

// getStepRecords is GET /v1/runs/{runId}/records. It returns a page of the run's step records with their content. These are the
// events in which hosts store the starts and results of steps. A new host reads them to skip the steps that are finished.
func (api *API) getStepRecords(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	q := request.NewQuery(c.Request)
	from, limit, fresh := cursorOf(q), PageLimit(q), replica.FreshnessOf(q)
	// With ?earlier, the first page also has the steps that the run continues from earlier runs. With ?retried, the host says
	// that it can continue a failed run. ?rows and ?joined choose a shorter encoding: see appendRow.
	withEarlier, withRetried := q.Flag("earlier", false) && from == 0, q.Flag("retried", false)
	rows, joined := q.Flag("rows", false), q.Flag("joined", false)
	if joined && !rows {
		q.Fail("joined", "needs rows=true")
	}
	if q.Err != nil {
		return q.Err
	}
	// Wait until this node's state is as fresh as the request demands.
	if err := api.State.Settle(c.Request.Context(), id, fresh); err != nil {
		return err
	}
	return api.RespondWithStepRecords(c, func(ctx context.Context, maxBytes int) (b []byte, err error) {
		var page reads.StepRecordPage
		// If the run or the offset is not found, this node may be behind. Prove then lets it catch up, and reads again.
		err = api.State.Prove(ctx, func() (err error) {
			page, err = api.Reader.StepRecords(ctx, id, from, limit, maxBytes)
			return err
		})
		b = append(b, `{"records":[`...)
		// Each turn writes one element of the array, and removes its records from left. A joined row has two records.
		for left, comma := page.Records, ""; len(left) > 0; comma = "," {
			if b = append(b, comma...); rows {
				b, left = appendRow(b, left, joined)
			} else {
				b, left = AppendEnvelope(b, &left[0]), left[1:]
			}
		}
		b = response.AppendOffset(append(b, `],"next":`...), page.Next)
		b = response.AppendOffset(append(b, `,"tail":`...), page.Tail)
		if withEarlier && err == nil {
			b, err = api.appendStepHistory(ctx, b, id, withRetried)
		}
		return append(b, '}'), err
	})
}

// appendStepHistory appends the fields that say what a run continues from other runs.
func (api *API) appendStepHistory(ctx context.Context, b []byte, id event.RunID, knowsRetries bool) ([]byte, error) {
	run, err := api.Reader.RunHead(ctx, id)
	switch {
	case err != nil:
		return nil, err
	// The run is no retry. It can still continue steps of earlier runs.
	case run.RetryOf == "":
		return api.appendEarlierSteps(ctx, append(b, `,"earlier":`...), &run)
	// The run retries a failed one, but this host has not said that it can do that. It would execute all finished steps again.
	case !knowsRetries:
		return nil, &event.NotRetryable{Reason: event.RetryOlderHost}
	}
	steps, runs, err := api.Reader.RetriedSteps(ctx, id)
	if err == nil {
		err = checkEarlierRuns(ctx, runs)
	}
	if err != nil {
		return nil, err
	}
	fields, err := rawjson.Marshal(steps)
	if err != nil {
		return nil, err
	}
	// Add the fields of that object to the response, without its braces.
	b = append(append(b, ','), fields[1:len(fields)-1]...)
	return api.appendEarlierSteps(ctx, append(b, `,"earlier":`...), &run)
}

// checkEarlierRuns returns an error unless the request's credential may write all these runs.
func checkEarlierRuns(ctx context.Context, runs []event.RunID) error {
	for _, run := range runs {
		if err := access.Of(ctx).EarlierRun(ctx, run); err != nil {
			return err
		}
	}
	return nil
}

// appendEarlierSteps appends the steps that a run continues, as a JSON array. The caller must be a writer of all runs
// from which they come. Otherwise the request fails: a host that got only some of the steps would repeat the others.
func (api *API) appendEarlierSteps(ctx context.Context, b []byte, run *event.Run) ([]byte, error) {
	// A retry continues the same earlier steps as the first run of its chain, which FirstRunID names.
	found, err := api.Reader.EarlierSteps(ctx, cmp.Or(run.FirstRunID, run.RunID))
	if err != nil || len(found.Steps) == 0 {
		return append(b, "[]"...), err
	}
	if err := checkEarlierRuns(ctx, found.Runs); err != nil {
		return nil, err
	}
	if found.UndoneIn != "" && !run.Ended {
		return nil, api.failBeforeSteps(ctx, run, found.UndoneIn)
	}
	// The host will skip these steps. They can have created deferred children, which are runs that start after their caller
	// has ended. So api.Continue creates these children again.
	if api.Continue != nil {
		if err := api.Continue(ctx, run, found.Steps); err != nil {
			return nil, err
		}
	}
	steps, err := rawjson.Marshal(found.Steps)
	return append(b, steps...), err
}

// RespondWithStepRecords responds with the page of step records that build returns. The page should end after maxBytes. The routes
// for a run's step tree and for a thread's records use it, too.
func (api *API) RespondWithStepRecords(c *gin.Context, build func(ctx context.Context, maxBytes int) ([]byte, error)) error {
	ctx := c.Request.Context()
	var b []byte
	// Folds.BuildResponse runs build within the node's memory budget for responses. free returns that memory.
	free, err := api.Folds.BuildResponse(ctx, func(ctx context.Context) (_ []byte, err error) {
		b, err = build(ctx, maxPageBytes)
		return b, err
	})
	if err != nil {
		return err
	}
	defer free()
	c.Writer.Header().Set("Cache-Control", "no-store")
	return response.JSON(c, http.StatusOK, b)
}
