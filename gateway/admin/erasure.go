package admin

import (
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// Deleted content stays for a while in the files of the nodes and in the archive. The routes of this file show where it still
// is, and erase it at once. Their parameter index is a log index: only the deletions up to it count.

// ErrFutureIndex means that the cluster's log does not have an index yet.
var ErrFutureIndex = errors.New("the index is after the end of the log")

// getErasure is GET /v1/cluster/erasure. It says where deleted content still is.
func (api *API) getErasure(c *gin.Context) error { return api.respondErasure(c, false) }

// startErasure is POST /v1/cluster/erasure. It responds like GET, and also makes the nodes and the archive erase that content
// now. A client repeats the request until nothing is left, and passes the index of the first response. The repetition starts
// the work again on a node that has restarted. The fixed index lets the work end, although more is deleted meanwhile.
func (api *API) startErasure(c *gin.Context) error {
	access.Audited(c, "") // record the request in the audit log. It is about no single object
	return api.respondErasure(c, true)
}

func (api *API) respondErasure(c *gin.Context, start bool) error {
	q := request.NewQuery(c.Request)
	var index uint64
	if n := q.Number("index"); n != nil {
		index = *n
	}
	if q.Err != nil {
		return q.Err
	}
	ctx := c.Request.Context()
	if err := api.State.Freshen(ctx); err != nil {
		return err
	}
	erasure, err := api.Cluster.Erasure(ctx, index, start)
	if errors.Is(err, ErrFutureIndex) {
		return response.Invalid("query", "index", "is after the end of the log")
	} else if err != nil {
		return err
	}
	if erasure.Forks == nil {
		erasure.Forks = []event.KeepingFork{}
	}
	return response.Value(c, http.StatusOK, erasure)
}
