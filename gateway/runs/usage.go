package runs

import (
	"context"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/response"
)

// getUsage is GET /v1/runs/{runId}/usage. It returns the model tokens that a run and its descendants have used, and their cost.
func (api *API) getUsage(c *gin.Context) error {
	run, err := api.requestedRun(c)
	if err != nil {
		return err
	}
	ctx, id := c.Request.Context(), run.RunID
	counter := usageCounter{reader: api.Reader, summaries: api.Summaries, seen: map[event.RunID]bool{id: true}}
	// A writer of the run gets the sum of all children, because a host's token budget must miss none. Any other caller gets
	// only the children that it may read. who.Run returns an error if the caller lacks the permission.
	if who := access.Of(ctx); who.Run(ctx, event.MayWrite, id) != nil {
		counter.visibleTo = who
	}
	var usage event.RunUsage
	free, err := api.Folds.BuildResponse(ctx, func(ctx context.Context) (_ []byte, err error) { // builds no bytes, but limits concurrent computations
		usage, err = counter.usageOf(ctx, &run)
		return nil, err
	})
	if err != nil {
		return err
	}
	free()
	return response.Value(c, http.StatusOK, &usage)
}

// usageCounter adds up the tokens of a run and its descendants, for one request.
type usageCounter struct {
	reader    Reader
	summaries Summaries      // has the tokens of each run. nil: all counts are 0
	visibleTo *access.Caller // only children that this caller may read are counted. nil: all
	seen      map[event.RunID]bool
}

func (f *usageCounter) usageOf(ctx context.Context, run *event.Run) (u event.RunUsage, err error) {
	if f.summaries == nil {
		return u, nil
	}
	own, cost, err := f.summaries.OwnUsage(ctx, run.RunID)
	if err != nil {
		return u, err
	}
	u = event.RunUsage{Own: own, WithChildren: own, EndedChildren: event.TokenSum{Complete: true}}
	if cost != nil {
		u.Cost = &event.RunCost{Own: cost, WithChildren: cost}
	}
	for q := (event.RunQuery{Caller: run.RunID, Ascending: true}); ; {
		children, next, err := f.reader.Runs(ctx, q)
		if err != nil {
			return u, err
		}
		for i := range children {
			if err := f.addChild(ctx, &u, &children[i]); err != nil {
				return u, err
			}
		}
		if q.Cursor = next; next == "" {
			return u, nil
		}
	}
}

func (f *usageCounter) addChild(ctx context.Context, sum *event.RunUsage, child *event.Run) error {
	// Skip a child that was counted already or is hidden. A nil visibleTo permits every run. The check also fails if the request
	// has ended, which is an error.
	if f.seen[child.RunID] || f.visibleTo.Run(ctx, event.MayRead, child.RunID) != nil {
		return ctx.Err()
	}
	f.seen[child.RunID] = true
	u, err := f.usageOf(ctx, child)
	sum.WithChildren = sum.WithChildren.Plus(u.WithChildren)
	if sum.Cost != nil && u.Cost != nil {
		sum.Cost.WithChildren = sum.Cost.WithChildren.Plus(u.Cost.WithChildren)
	}
	if child.Ended {
		sum.EndedChildren = sum.EndedChildren.Plus(u.WithChildren)
	}
	return err
}
