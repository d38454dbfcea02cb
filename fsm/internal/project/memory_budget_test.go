//go:build e2e

package project_test

import (
	"context"
	"errors"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
)

// Each read is refused before and after one that succeeds, because that one leaves checkpoints and a kept transcript.
func TestLargeReadsReserveMemory(t *testing.T) {
	t.Parallel()
	m := machinetest.Open(t, "")
	defer m.Close(t)
	const size, kind = 2 * memory.SmallBytes, projection.KindTranscript
	for i, id := range []event.RunID{"a", "b"} {
		m.Do(command.CreateRun{Run: id, Thread: "t"}, machinetest.Append(t, id, turnOf(i, size, true)...))
	}
	released := func(_ any, release func(), err error) error {
		if err == nil {
			release()
		}
		return err
	}
	fold := func(scope event.Scope) func(context.Context) error {
		return func(ctx context.Context) error { _, _, err := m.Fold(ctx, "b", kind, nil, scope); return err }
	}
	for name, c := range map[string]struct {
		runs int64
		read func(context.Context) error
	}{
		"run":         {1, fold(event.ScopeRun)},
		"branch":      {2, fold(event.ScopeBranch)},
		"thread":      {2, func(ctx context.Context) error { _, err := m.FoldThread(ctx, "t", "", kind); return err }},
		"kept branch": {2, func(ctx context.Context) error { return released(m.BranchTranscript(ctx, "b", 6)) }},
		"kept thread": {2, func(ctx context.Context) error {
			return released(m.ThreadTranscript(ctx, "t", event.ThreadCursor{Ordinal: 1, Offset: 6}))
		}},
	} {
		full := errors.New("no memory")
		for _, verdict := range []error{full, nil, full, nil} {
			var most int64
			err := c.read(memory.WithBudget(t.Context(), func(_ context.Context, need memory.Need) error {
				most = max(most, need.Bytes)
				return verdict
			}))
			if !errors.Is(err, verdict) || most/size != c.runs {
				t.Errorf("%s: it reserves %d bytes, gets %v, and returns %v", name, most, verdict, err)
			}
		}
	}
}
