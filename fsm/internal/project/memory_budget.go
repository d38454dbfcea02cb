package project

import (
	"context"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
)

// All reads of a node share a budget of memory. These functions estimate what a projection needs, and wait until it is
// free.

// reserveFold waits for the memory to fold runs, the last one up to offset to. A fold can be as large as its records.
func reserveFold(ctx context.Context, kind projection.Kind, to event.Offset, runs ...*state.RunRead) error {
	// The state and the status of a run have limited sizes, however many records there are.
	if kind == projection.KindState || kind == kindRun {
		return nil
	}
	last := len(runs) - 1
	bytes := bytesOf(runs[last], to)
	for _, s := range runs[:last] {
		bytes += bytesOf(s, s.Tail)
	}
	return reserve(ctx, bytes, runs[0])
}

// bytesOf returns an upper bound for the size of a run's first records. A tool result is the largest event, so each record counts
// with MaxResultBytes, but the sum cannot exceed the size of the whole run.
func bytesOf(s *state.RunRead, records event.Offset) int64 {
	return min(int64(s.Bytes), int64(records)*event.MaxResultBytes)
}

// reserve waits for the memory of a read that begins with the run first. The budget also needs to know whether the read goes to
// the archive. Only the first run is checked for that, because older runs go to the archive earlier.
func reserve(ctx context.Context, bytes int64, first *state.RunRead) error {
	// Small reads do not count against the budget.
	if bytes <= memory.SmallBytes {
		return nil
	}
	archived, err := first.Locate()
	if err != nil {
		return err
	}
	return memory.Reserve(ctx, memory.Need{Bytes: bytes, Remote: archived})
}

// reserve waits for the memory of a response that is made from a cached transcript.
func (t *threadTranscript) reserve(ctx context.Context) error {
	if t.fold == nil {
		return nil
	}
	return memory.Reserve(ctx, memory.Need{Bytes: int64(t.fold.Size())})
}
