package threads

import (
	"context"

	"github.com/runlog/runlog/event"
)

// Summaries is the part of a node's own state that computes the summaries of threads.
type Summaries interface {
	// ThreadSummary returns the summary of a thread.
	ThreadSummary(ctx context.Context, id event.ThreadID) (event.Summary, error)
}

// addSummaries adds the summary to each thread of a list.
func (api *API) addSummaries(ctx context.Context, threads []event.ThreadSummary) error {
	if api.Summaries == nil {
		return nil
	}
	free, err := api.Folds.Answer(ctx, func(ctx context.Context) ([]byte, error) { // for the limit on folds
		for i := range threads {
			summary, err := api.Summaries.ThreadSummary(ctx, threads[i].ThreadID)
			if err != nil {
				return nil, err
			}
			threads[i].Summary = &summary
		}
		return nil, nil
	})
	if err == nil {
		free()
	}
	return err
}
