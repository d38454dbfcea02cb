package threads

import (
	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/internal/markdown"
	"github.com/runlog/runlog/gateway/response"
)

// getMarkdown is GET /v1/threads/{threadId}/markdown. It returns the transcript as a file for people.
func (api *API) getMarkdown(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	// The parameter head selects a branch by its last run. Without it, the file has the newest branch.
	sel := reads.ThreadQuery{Head: r.head(), Limit: 1}
	// finish returns the first error in the query, or waits until this node is as up to date as the request requires.
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	// sendThread checks that the head is a run of the thread.
	render := func(*threadRead) ([]byte, error) {
		return markdown.OfThread(c.Request.Context(), api.Runs, r.id, sel.Head)
	}
	return api.sendThread(c, r.id, sel, render, func(b []byte) error { return response.Markdown(c, string(r.id), b) })
}
