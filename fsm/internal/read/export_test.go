//go:build e2e

package read

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The tests need a machine, which imports this package. So they are outside of it, and get its private parts here.

const (
	IndexedAtOnce     = indexedAtOnce
	MaxNamedThreads   = maxNamedThreads
	MaxSkipped        = maxSkipped
	MaxSkippedHeads   = maxSkippedHeads
	MaxSkippedThreads = maxSkippedThreads
	MostSeen          = maxChecked
)

// ThreadsPage is [ThreadReader.Threads]. With byID, it looks up the threads by their ids from the start.
func ThreadsPage(ctx context.Context, s *state.State, prefix string, limit int, cursor string, byID bool) ([]event.ThreadSummary, string, error) {
	l := threadLister{prefix: prefix, limit: limit, byID: byID}
	if cursor != "" {
		at, err := stored.ParseActiveAt(cursor)
		if err != nil {
			return nil, "", err
		}
		l.after = &at
	}
	return l.read(ctx, s)
}

var ViewInterrupts = (*ThreadSnapshot).viewInterrupts
