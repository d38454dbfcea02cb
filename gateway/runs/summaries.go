package runs

import (
	"context"

	"github.com/runlog/runlog/event"
)

// Summaries is the part of a node's own state that computes the summaries of runs, and selects runs as statistics do.
type Summaries interface {
	// RunSummary returns the summary of a run. It is empty if the run does not exist.
	RunSummary(ctx context.Context, id event.RunID) (event.Summary, error)
	// OwnUsage returns a run's own tokens, and their cost. The cost is nil if the node has no prices.
	OwnUsage(ctx context.Context, id event.RunID) (event.TokenSum, *event.CostEstimate, error)
	// CountedRuns is [Reader.Runs] for a query with a tool, a cause or inherited values. allows has the caller's permissions.
	CountedRuns(ctx context.Context, q event.RunQuery, allows event.Allows) (runs []event.Run, next string, err error)
	// AddErrors gives the failed and lost runs of a list their errors, if they lack them. It never waits for the archive.
	AddErrors(ctx context.Context, runs []event.Run) error
}

// needsScan reports whether only [Summaries.CountedRuns] can select the runs of a query.
func needsScan(q *event.RunQuery) bool {
	return q.Tool != "" || q.Cause != "" || q.InheritMetadata && (q.Agent != "" || !q.Metadata.IsZero())
}

// addSummaries adds the summary to each run of a list. It does nothing if the gateway is configured without Summaries.
func (api *API) addSummaries(ctx context.Context, runs []event.Run) error {
	if api.Summaries == nil {
		return nil
	}
	for i := range runs {
		summary, err := api.Summaries.RunSummary(ctx, runs[i].RunID)
		if err != nil {
			return err
		}
		runs[i].Summary = &summary
	}
	return nil
}
