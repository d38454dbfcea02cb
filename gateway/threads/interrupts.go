package threads

import (
	"context"
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/rawjson"
)

// maxInterruptBytes is the size of questions, answers and arguments after which a page ends.
const maxInterruptBytes = 4 << 20

// listInterrupts is GET /v1/interrupts.
func (api *API) listInterrupts(c *gin.Context) error {
	r := threadRequest{q: request.NewQuery(c.Request)}
	q := event.InterruptQuery{
		Status: event.InterruptStatus(r.q.OneOf("status", "pending", "pending", "resolved", "cancelled", "expired")),
		Prefix: r.q.Text("prefix"), Cursor: r.q.Text("cursor"), Limit: r.q.Count("limit", event.DefaultRunLimit, 1, event.MaxRunLimit),
		ThreadID: event.ThreadID(r.q.ID("threadId")), Agent: event.AgentName(r.q.ID("agent")),
	}
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	shown, err := interruptFilter(access.Of(c.Request.Context()), &q)
	if err != nil {
		return err
	}
	var b []byte
	free, err := api.Folds.Answer(c.Request.Context(), func(ctx context.Context) ([]byte, error) {
		page, err := api.interruptPage(ctx, q, func(id event.ThreadID) bool { return shown != nil && shown(string(id)) })
		if err == nil {
			b, err = rawjson.Marshal(page)
		}
		return b, err
	})
	if errors.Is(err, event.ErrBadCursor) {
		return response.Invalid("query", "cursor", "did not come from a list of interrupts")
	}
	if err != nil {
		return err
	}
	defer free()
	response.NoCache(c.Writer.Header())
	return response.JSON(c, http.StatusOK, b)
}

// interruptFilter returns whose questions the caller may see. Somebody who may read a thread may list its questions.
func interruptFilter(who *access.Caller, q *event.InterruptQuery) (shown func(thread string) bool, err error) {
	if q.ThreadID != "" && who.Thread(event.MayRead, q.ThreadID) == nil {
		return func(string) bool { return true }, nil
	}
	_, shown, err = who.List(q.Prefix)
	return shown, err
}

func (api *API) interruptPage(ctx context.Context, q event.InterruptQuery, shown func(event.ThreadID) bool) (event.InterruptPage, error) {
	page, size := event.InterruptPage{Interrupts: []event.ListedInterrupt{}}, 0
	found, cursors, err := api.Threads.Interrupts(ctx, q, shown)
	calls := askedCalls{runs: api.Runs}
	for i, v := range found {
		if err != nil {
			break
		}
		if i == q.Limit || size > maxInterruptBytes {
			page.NextCursor = cursors[i-1]
			break
		}
		if v.ToolCall, err = calls.of(ctx, &v.Interrupt); v.ToolCall != nil {
			size += len(v.ToolCall.Arguments)
		}
		page.Interrupts, size = append(page.Interrupts, v), size+len(v.Interrupt.Interrupt)+len(v.Response)
	}
	return page, err
}
