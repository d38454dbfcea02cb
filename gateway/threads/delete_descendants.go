package threads

import (
	"context"
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
)

// threadTree is a thread with the threads of its descendants, for a deletion. A run (the caller) can create a child run, such as
// a sub-agent. This is a call. Each child has its own thread, whose id is the thread of its caller, a slash and the id of the
// call. Finding these threads reads no events, so it never waits for the archive.
type threadTree struct {
	runs Records
	// generations has the root, then the threads of its children, then those of their children, and so on.
	generations [][]event.ThreadID
	// open has the threads with open runs. The newest run comes first, so that no queued run gets its turn while they are cancelled.
	open map[event.ThreadID][]event.Run
}

// addOpenRuns adds the open runs of a thread to f.open, page by page.
func (f *threadTree) addOpenRuns(ctx context.Context, thread event.ThreadID) error {
	for q := (event.RunQuery{ThreadID: thread, Status: event.StatusRunning, Limit: event.MaxRunLimit}); ; {
		runs, next, err := f.runs.Runs(ctx, q)
		if len(runs) > 0 {
			f.open[thread] = append(f.open[thread], runs...)
		}
		if q.Cursor = next; next == "" || err != nil {
			return err
		}
	}
}

// addDescendants adds the threads of all descendants. It lists the threads whose ids begin with that of the root. It cannot
// follow the links from caller to child, because a caller in between can be purged.
func (f *threadTree) addDescendants(ctx context.Context, threads Reader, root event.ThreadID) error {
	for cursor := ""; ; {
		page, next, err := threads.Threads(ctx, string(root)+"/", event.MaxRunLimit, cursor)
		for i := 0; i < len(page) && err == nil; i++ {
			err = f.addIfDescendant(ctx, root, &page[i])
		}
		if cursor = next; next == "" || err != nil {
			return err
		}
	}
}

// addIfDescendant adds a thread whose id begins with that of the root. A user can have chosen such an id, too. So it walks up
// to the root, and requires each thread on the way to be that of a real child.
func (f *threadTree) addIfDescendant(ctx context.Context, root event.ThreadID, t *event.ThreadSummary) error {
	depth := 0
	for above := t.ThreadID; above != root; above = childrun.CallerThread(above) {
		if called, err := f.wasCalled(ctx, above); !called {
			return err
		}
		depth++
	}
	for len(f.generations) <= depth {
		f.generations = append(f.generations, nil)
	}
	f.generations[depth] = append(f.generations[depth], t.ThreadID)
	for _, id := range slices.Backward(t.ActiveRuns) {
		if r, err := f.runs.RunHead(ctx, id); err == nil {
			f.open[t.ThreadID] = append(f.open[t.ThreadID], r)
		} else if !errors.Is(err, event.ErrRunDeleted) {
			return err
		}
	}
	return nil
}

// wasCalled reports whether a thread belongs to a child run, and does not only have such a name. A child has the same id as
// its thread, so that run is looked up. A deleted run counts as a child. The cluster remembers its id as long as the thread
// has runs or descendants.
func (f *threadTree) wasCalled(ctx context.Context, thread event.ThreadID) (bool, error) {
	if !childrun.IsCallThread(thread) {
		return false, nil
	}
	child, err := f.runs.RunHead(ctx, event.RunID(thread))
	switch {
	case errors.Is(err, event.ErrRunDeleted):
		return true, nil
	case errors.Is(err, event.ErrRunNotFound):
		return false, nil
	}
	return child.ThreadID == thread && child.CallerRunID != "", err
}
