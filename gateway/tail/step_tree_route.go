package tail

import (
	"cmp"
	"context"
	"errors"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/gateway/replica"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/internal/rawjson"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/steptree"
)

// getSteps is GET /v1/runs/{runId}/steps. It returns the run's step records as a tree.
func (api *API) getSteps(c *gin.Context) error {
	id, err := request.RunID(c)
	if err != nil {
		return err
	}
	q := request.NewQuery(c.Request)
	fresh := replica.FreshnessOf(q)
	if q.Err != nil {
		return q.Err
	}
	// Wait until this node's state is as fresh as the request demands.
	if err := api.State.Settle(c.Request.Context(), id, fresh); err != nil {
		return err
	}
	// RespondWithStepRecords calls the function within the node's memory budget, and sends the JSON that it returns.
	return api.RespondWithStepRecords(c, func(ctx context.Context, maxBytes int) ([]byte, error) {
		run := steppedRun{ctx: ctx, reader: api.Reader}
		// If the run is not found, this node can be behind. Prove then catches up, and reads again.
		err := api.State.Prove(ctx, func() (err error) {
			run.Run, err = api.Reader.RunHead(ctx, id)
			return err
		})
		if err != nil {
			return nil, err
		}
		tree, err := run.tree(maxBytes)
		if err != nil {
			return nil, err
		}
		return rawjson.Marshal(tree)
	})
}

// steppedRun gives package steptree, which builds the tree, access to a run's events and children. It implements
// [steptree.Run] for one request.
type steppedRun struct {
	event.Run
	ctx    context.Context
	reader Reader
}

// tree reads the records before the run's Tail, in pages of pageBytes.
func (r steppedRun) tree(pageBytes int) (event.StepTree, error) {
	if r.TerminalOffset != nil {
		terminal, err := r.Event(*r.TerminalOffset)
		if err != nil {
			return event.StepTree{}, err
		}
		r.Error, _, _, _ = projection.Terminal(terminal)
	}
	b := steptree.New(r.Run)
	for from := event.Offset(0); from < r.Tail; {
		page, err := r.reader.StepRecords(r.ctx, r.RunID, from, maxPageEvents, pageBytes)
		if err != nil {
			return event.StepTree{}, err
		}
		for _, record := range page.Records {
			if record.Offset < r.Tail {
				b.Add(record)
			}
		}
		from = page.Next
	}
	return b.Tree(r)
}

// Event returns the event at an offset, or nil if there is none.
func (r steppedRun) Event(at event.Offset) ([]byte, error) {
	page, err := r.reader.Records(r.ctx, r.RunID, at, 1, 1) // the smallest limits for events and bytes give one record
	if err != nil || len(page.Records) == 0 {
		return nil, err
	}
	return page.Records[0].Raw, nil
}

// HasChild reports whether the step with this name has created a child run. The child's id can be computed: it follows from
// the caller's thread and the step's key. For a retry, that key names the first run of the chain.
func (r steppedRun) HasChild(name string) (bool, error) {
	thread := childrun.CallOf(event.StepKey(cmp.Or(r.FirstRunID, r.RunID), name)).Thread(r.ThreadID)
	child, err := r.reader.RunHead(r.ctx, event.RunID(thread))
	if errors.Is(err, event.ErrRunNotFound) || errors.Is(err, event.ErrRunDeleted) {
		return false, nil
	}
	return child.CallerRunID != "", err
}
