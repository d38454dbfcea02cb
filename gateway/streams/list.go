package streams

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

type listedStream struct {
	Name        event.StreamName `json:"name"`
	ContentType string           `json:"contentType"`
	Gone        bool             `json:"gone,omitempty"`
}

// list is GET /v1/streams, which runlog adds to the Durable Streams protocol. It includes every change that was acknowledged
// before it.
func (p *plainStreams) list(c *gin.Context) error {
	ctx, q := c.Request.Context(), request.NewQuery(c.Request)
	prefix, cursor, limit := q.Text("prefix"), q.Text("cursor"), q.Count("limit", event.DefaultRunLimit, 1, event.MaxRunLimit)
	if q.Err != nil {
		return q.Err
	}
	// visible tests whether the caller may see a name. It is nil if the caller may see none with this prefix.
	prefix, visible, err := access.Of(ctx).List(prefix)
	if err == nil {
		err = p.replica.Freshen(ctx)
	}
	var found []command.Stream
	if err == nil && visible != nil {
		found, err = p.state.Streams(ctx, prefix, event.StreamName(cursor), limit+1, visible)
	}
	if err != nil {
		return err
	}
	page := struct {
		Streams    []listedStream   `json:"streams"`
		NextCursor event.StreamName `json:"nextCursor,omitempty"`
	}{Streams: []listedStream{}}
	if len(found) > limit {
		found, page.NextCursor = found[:limit], found[limit-1].Name
	}
	for _, s := range found {
		page.Streams = append(page.Streams, listedStream{s.Name, s.ContentType, s.Gone})
	}
	response.NoCache(c.Writer.Header())
	return response.Value(c, http.StatusOK, page)
}
