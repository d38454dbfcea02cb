package runs

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/gateway/access"
)

// Summaries is the part of a node's own state that computes the summaries of runs, and selects runs as statistics do.
type Summaries interface {
	// AddSummaries gives each run its summary. The outcomes of its calls come from the other runs, too, if mayRead accepts its thread.
	AddSummaries(ctx context.Context, runs []event.Run, mayRead func(event.ThreadID) bool) error
	// OwnUsage returns a run's own tokens, and their cost. The cost is nil if the node has no prices.
	OwnUsage(ctx context.Context, id event.RunID) (event.TokenSum, *event.CostEstimate, error)
	// CountedRuns is [Reader.Runs] for a query with a tool, a cause or inherited values. allows has the caller's permissions.
	CountedRuns(ctx context.Context, q event.RunQuery, allows reads.Allows) (runs []event.Run, next string, err error)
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
	who := access.Of(ctx)
	return api.Summaries.AddSummaries(ctx, runs, func(id event.ThreadID) bool { return who.Thread(event.MayRead, id) == nil })
}
