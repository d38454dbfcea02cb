package threads

import (
	"context"
	"encoding/json"
	"fmt"
	"runtime/debug"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/event"
)

// Summaries is the part of a node's own state that computes the summaries of threads. A summary ([event.Summary]) has a title,
// and counts of tool calls and tokens. An [event.ThreadSummary] is a thread's whole entry in a list, which can include a summary.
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
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(summariesAtOnce)
	for i := range threads {
		g.Go(func() error { return api.addSummary(ctx, &threads[i]) })
	}
	return g.Wait()
}

// addSummary runs outside the handler's goroutine, where a panic would end the node. So it returns a panic as an error.
// The error has the position in the code, and no content of the thread.
func (api *API) addSummary(ctx context.Context, thread *event.ThreadSummary) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the summary of a thread panicked with a %T: %s", p, debug.Stack())
		}
	}()
	summary, err := api.Summaries.ThreadSummary(ctx, thread.ThreadID)
	thread.Summary = &summary
	return err
}

// appendSummary appends the field "summary" to the open JSON object of a thread.
func (api *API) appendSummary(ctx context.Context, dst []byte, id event.ThreadID) ([]byte, error) {
	if api.Summaries == nil {
		return dst, nil
	}
	summary, err := api.Summaries.ThreadSummary(ctx, id)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(summary)
	return append(append(dst, `,"summary":`...), text...), err
}
