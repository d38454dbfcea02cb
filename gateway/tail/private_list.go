package tail

import (
	"context"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/internal/rawjson"
	"github.com/runlog/runlog/projection/privatelist"
)

// getPrivateList is GET /v1/runs/{runId}/private-list.
func (api *API) getPrivateList(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	q := request.NewQuery(c.Request)
	name, known, fresh := q.Text("name"), q.Text("known"), replica.FreshnessOf(q)
	if q.Err != nil {
		return q.Err
	}
	if err := api.State.Settle(c.Request.Context(), id, fresh); err != nil {
		return err
	}
	return api.RespondWithStepRecords(c, func(ctx context.Context, _ int) ([]byte, error) {
		var list privatelist.List
		err := api.State.Prove(ctx, func() (err error) {
			list, err = api.Reader.PrivateList(ctx, id, name, known)
			return err
		})
		if err != nil {
			return nil, err
		}
		// A host that got only some of the items would take them for the whole list.
		if err := checkEarlierRuns(ctx, list.Sources); err != nil {
			return nil, err
		}
		if err := memory.Reserve(ctx, memory.Need{Bytes: int64(list.Bytes)}); err != nil {
			return nil, err
		}
		return rawjson.Marshal(list)
	})
}
