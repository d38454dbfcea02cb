package search

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/projection"
)

// OwnUsage returns a run's own tokens, and their cost. The cost is nil if the node has no prices. It never reads from the archive.
func (f *Finder) OwnUsage(ctx context.Context, id event.RunID) (event.TokenSum, *event.CostEstimate, error) {
	rows := projection.NewStatistics()
	pricing := newPricing(f.settings.Prices, rows)
	run, err := read.ListedByID(f.state, id)
	if run.Run == nil {
		return event.TokenSum{Complete: true}, pricing.estimate(new(costSum)), f.state.StopIfDamaged(err)
	}
	sc := f.newScan(nil)
	sc.archive.down = true
	found := sc.found(run)
	tally, _, err := sc.tally(ctx, found)
	var tokens event.Tokens
	var sum costSum
	switch {
	case errors.Is(err, errSkipped):
		// The run's pointer has its tokens, but not its calls.
		var summary event.Summary
		summary, err = f.RunSummary(ctx, id)
		tokens = event.Tokens{InputTokens: summary.InputTokens, OutputTokens: summary.OutputTokens, CachedInputTokens: summary.CachedInputTokens}
		sum.addGap(costGap{Reason: event.GapNotIndexed})
	case tally != nil:
		rows.AddRun(tally, run.Status)
		pricing.addRun(tally, found.startedAt)
		tokens, sum = tally.Bill.Tokens(), pricing.total()
	}
	return sum.tokenSum(tokens), pricing.estimate(&sum), f.state.StopIfDamaged(err)
}
