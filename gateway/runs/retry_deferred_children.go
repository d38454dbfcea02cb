package runs

import (
	"context"
	"errors"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
)

// A deferred child waits for the end of its caller, for example to clean up. When a failed run is retried, the retry needs
// its own copies of these children. This file builds them. It also reads and builds the RUN_STARTED of a child ([Start]).

// ChildReader is the part of a node's own state that has the children of a run.
type ChildReader interface {
	Runs(ctx context.Context, q event.RunQuery) (runs []event.Run, next string, err error)
	Records(ctx context.Context, id event.RunID, from event.Offset, maxRecords, maxBytes int) (event.Page, error)
}

// copyDeferred adds the deferred children of the failed run to the command that creates its retry. It leaves out a child that
// somebody had cancelled before the failure. retry.Parent is the failed run.
func copyDeferred(ctx context.Context, reader ChildReader, retry *command.CreateRun) error {
	for q := (event.RunQuery{Caller: retry.Parent, Ascending: true, Limit: event.MaxRunLimit}); ; {
		children, next, err := reader.Runs(ctx, q)
		if err != nil {
			return err
		}
		for i := range children {
			// CallerStatus is set for a deferred child that was still waiting when its caller ended. A child has the id of its
			// thread. Other runs in that thread only resume or retry the child.
			if child := &children[i]; child.CallerStatus != "" && child.RunID == event.RunID(child.ThreadID) {
				if err := addCopy(ctx, reader, retry, child); err != nil && !errors.Is(err, event.ErrRunDeleted) {
					return err
				}
			}
		}
		if q.Cursor = next; next == "" {
			return nil
		}
	}
}

// Start is what the RUN_STARTED of a child has from its caller. Each part can be nil.
type Start struct {
	Input []byte
	// Unset describes which fields of a typed input were not set, because JSON loses that. It is the value of [childrun.UnsetKey],
	// and only for a deferred child. It is part of the event, so that a copy of the child keeps it.
	Unset []byte
}

// ReadStart returns the Start of a run.
func ReadStart(ctx context.Context, reader ChildReader, child event.RunID) (start Start, err error) {
	page, err := reader.Records(ctx, child, 0, 1, 1) // only the first record, which is returned whatever its size
	if err != nil || len(page.Records) == 0 {
		return start, err
	}
	if given := gjson.GetBytes(page.Records[0].Raw, "input"); given.Exists() {
		start.Input = []byte(given.Raw)
	}
	if given := gjson.GetBytes(page.Records[0].Raw, "metadata."+gjson.Escape(childrun.UnsetKey)); given.Exists() {
		start.Unset = []byte(given.Raw)
	}
	return start, nil
}

// Event builds the RUN_STARTED event of a child.
func (s Start) Event(child *command.CreateRun) (*event.Event, error) {
	if s.Unset == nil {
		return Started(child, s.Input)
	}
	return startedWith(child, s.Input, slices.Concat([]byte(`{"`+childrun.UnsetKey+`":`), s.Unset, []byte("}")))
}

func addCopy(ctx context.Context, reader ChildReader, retry *command.CreateRun, child *event.Run) error {
	start, err := ReadStart(ctx, reader, child.RunID)
	if err != nil {
		return err
	}
	// The copy gets a thread of its own, whose id is derived from the retry and the original child. It is also the copy's run id.
	thread := childrun.DeferredCopy(retry.Run, child.RunID).Thread(retry.Thread)
	started, err := start.Event(&command.CreateRun{Run: event.RunID(thread), Thread: thread})
	if err != nil {
		return err
	}
	copied := command.DeferredChild{Run: event.RunID(thread), Started: *started, Agent: child.Agent, TimeoutMs: child.TimeoutMs, On: child.DeferOn}
	if child.Limit != nil {
		copied.Limit = *child.Limit
	}
	retry.Deferred = append(retry.Deferred, copied)
	return nil
}
