package threads

import (
	"context"
	"encoding/json"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/tail"
)

// getStepRecords is GET /v1/threads/{threadId}/records. It returns a page of the step records of the thread's runs, with
// their content.
func (api *API) getStepRecords(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	var after event.ThreadCursor
	// A cursor, such as "c2.17", names a run by its position in the thread, and an offset in that run.
	var cursors cursorForm
	if text := r.q.Text("cursor"); text != "" {
		if after, err = cursors.parse(text); err != nil {
			r.q.Fail("cursor", "is "+err.Error())
		}
	}
	fromRun := event.RunID(r.q.Text("fromRun"))
	limit := tail.PageLimit(r.q)
	// finish reports an invalid query, and waits until this node is as fresh as the request demands.
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	if after != (event.ThreadCursor{}) {
		// The cursor can come from a node that is ahead. This node must not report that nothing follows it.
		if err := api.State.Freshen(c.Request.Context()); err != nil {
			return err
		}
	} else if fromRun != "" {
		if after, err = api.Threads.RunStart(r.id, fromRun); err != nil {
			return err
		}
	}
	return api.Tails.RespondWithStepRecords(c, func(ctx context.Context, maxBytes int) ([]byte, error) {
		page, more, err := api.Threads.ThreadStepRecords(ctx, r.id, after, limit, maxBytes)
		b := []byte(`{"records":[`)
		for i := range page.Records {
			if i > 0 {
				b = append(b, ',')
			}
			b = tail.AppendEnvelope(b, &page.Records[i].Record)
			// The envelope is the record as a JSON object. Add the field runId: remove the closing brace, and close it again.
			b = append(response.AppendString(append(b[:len(b)-1], `,"runId":`...), string(page.Records[i].Run)), '}')
		}
		b = append(b, ']')
		if page.Overdue != nil {
			ids, _ := json.Marshal(page.Overdue) // texts can always be encoded
			b = append(append(b, `,"overdueRunIds":`...), ids...)
		}
		if more {
			b = append(cursors.append(append(b, `,"cursor":"`...), page.Next), '"')
		}
		return append(b, '}'), err
	})
}
