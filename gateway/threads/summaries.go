package threads

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/event"
)

// Summaries is the part of a node's own state that computes the summaries of threads.
type Summaries interface {
	// ThreadSummary returns the summary of a thread.
	ThreadSummary(ctx context.Context, id event.ThreadID) (event.Summary, error)
}

// summariesAtOnce is how many threads of a page are read at the same time. The first summary of a thread reads all of
// its runs, perhaps from the disk.
const summariesAtOnce = 4

// addSummaries adds the summary to each thread of a list.
func (api *API) addSummaries(ctx context.Context, threads []event.ThreadSummary) error {
	if api.Summaries == nil {
		return nil
	}
	free, err := api.Folds.Answer(ctx, func(ctx context.Context) ([]byte, error) { // for the limit on folds
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(summariesAtOnce)
		for i := range threads {
			g.Go(func() error {
				summary, err := api.Summaries.ThreadSummary(ctx, threads[i].ThreadID)
				threads[i].Summary = &summary
				return err
			})
		}
		return nil, g.Wait()
	})
	if err == nil {
		free()
	}
	return err
}
