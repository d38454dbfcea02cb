package threads

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/response"
)

const maxDigests = 100

// getAttachments is GET /v1/threads/{threadId}/attachments. It returns attachments by their digests; see package attachment.
func (api *API) getAttachments(c *gin.Context) error {
	r, err := threadOf(c)
	if err != nil {
		return err
	}
	digests := strings.SplitN(r.q.Text("digests"), ",", maxDigests) // with too many, the last one is too long, and fails below
	if slices.ContainsFunc(digests, func(digest string) bool { return len(digest) != attachment.DigestBytes }) {
		r.q.Fail("digests", "must be 1 to "+strconv.Itoa(maxDigests)+" digests of attachments, separated by commas")
	}
	// finish returns the first error in the query, or waits until this node is as up to date as the request requires.
	if err := r.finish(api.State, c); err != nil {
		return err
	}
	// Build {"attachments":{"DIGEST":"CONTENT",…}}. Folds.BuildResponse does that within the node's memory limits for projections, and
	// free releases the reserved memory.
	b, comma := []byte(`{"attachments":{`), ""
	free, err := api.Folds.BuildResponse(c.Request.Context(), func(ctx context.Context) ([]byte, error) {
		err := api.Attachments.Find(ctx, r.id, digests, func(digest string, found []byte) {
			b, comma = append(append(append(b, comma+`"`+digest+`":"`...), found...), '"'), ","
		})
		return b, err
	})
	if err != nil {
		return err
	}
	defer free()
	response.NoCache(c.Writer.Header())
	return response.JSON(c, http.StatusOK, append(b, "}}"...))
}
