package threads

import (
	"context"
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/rawjson"
)

// listInterrupts is GET /v1/interrupts.
func (api *API) listInterrupts(c *gin.Context) error {
	r := threadRequest{q: request.NewQuery(c.Request)}
	q := event.InterruptQuery{
		Status: event.InterruptStatus(r.q.OneOf("status", "pending", "pending", "resolved", "cancelled", "expired")),
		Prefix: r.q.Text("prefix"), Cursor: r.q.Text("cursor"), Limit: r.q.Count("limit", event.DefaultRunLimit, 1, event.MaxRunLimit),
		ThreadID: event.ThreadID(r.q.ID("threadId")), Agent: event.AgentName(r.q.ID("agent")), Outcomes: r.q.Flag("outcomes", false),
	}
	// Check the query, and wait until this node's state is as fresh as the request requires.
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	visible, err := interruptFilter(access.Of(c.Request.Context()), &q)
	if err != nil {
		return err
	}
	var b []byte
	// Folds.BuildResponse builds the response within the node's memory budget. Its bytes stay reserved until free is called.
	free, err := api.Folds.BuildResponse(c.Request.Context(), func(ctx context.Context) ([]byte, error) {
		page, err := api.interruptPage(ctx, q, func(id event.ThreadID) bool { return visible != nil && visible(string(id)) })
		if err == nil && q.Outcomes {
			err = api.addOutcomes(ctx, page.Interrupts)
		}
		if err == nil {
			b, err = rawjson.Marshal(page)
		}
		return b, err
	})
	if errors.Is(err, reads.ErrBadCursor) {
		return response.Invalid("query", "cursor", "did not come from a list of interrupts")
	}
	if err != nil {
		return err
	}
	defer free()
	response.NoCache(c.Writer.Header())
	return response.JSON(c, http.StatusOK, b)
}

// interruptFilter returns a test for the threads whose interrupts the caller may see, or nil if it may see none. A reader of a
// thread may list its interrupts.
func interruptFilter(who *access.Caller, q *event.InterruptQuery) (visible func(thread string) bool, err error) {
	if q.ThreadID != "" && who.Thread(event.MayRead, q.ThreadID) == nil {
		return func(string) bool { return true }, nil
	}
	_, visible, err = who.List(q.Prefix)
	return visible, err
}

// interruptPage reads one page, and adds the tool call to each interrupt. The page ends at the limit, or when it is too large.
func (api *API) interruptPage(ctx context.Context, q event.InterruptQuery, visible func(event.ThreadID) bool) (event.InterruptPage, error) {
	page, size := event.InterruptPage{Interrupts: []event.ListedInterrupt{}}, 0
	found, cursors, err := api.Threads.Interrupts(ctx, q, visible)
	calls := interruptCalls{runs: api.Runs}
	for i, v := range found {
		if err != nil {
			break
		}
		// The reader returns one interrupt more than fits if more follow. cursors[i] is the position after found[i].
		if i == q.Limit || size > reads.MaxInterruptPageBytes {
			page.NextCursor = cursors[i-1]
			break
		}
		v.ToolCall, err = calls.of(ctx, &v.Interrupt)
		page.Interrupts, size = append(page.Interrupts, v), size+v.Size()+v.ToolCall.Size()
	}
	return page, err
}
