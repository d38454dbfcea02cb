//go:build e2e

package project_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/fsm/internal/project"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// The flusher looks up all runs of a checkpoint before it writes it. So a checkpoint for every few runs would make the
// first read of a thread quadratic.
func TestFirstReadOfAThreadMakesFewLookupsForEachRun(t *testing.T) {
	t.Parallel()
	m := machinetest.Open(t, "")
	defer m.Close(t)
	const runs = 200
	for i := range runs {
		id := event.RunID(fmt.Sprint("r", i))
		m.Do(command.CreateRun{Run: id, Thread: "t"}, machinetest.Append(t, id, machinetest.Started, machinetest.Finished))
	}
	m.FlushNow(t)
	offered := make(state.Tasks, 10*runs) // the flusher's own queue would drop some checkpoints by chance
	m.OfferCheckpointsTo(offered)
	if _, err := m.FoldThread(t.Context(), "t", "", projection.KindState); err != nil {
		t.Fatal(err)
	}
	for len(offered) > 0 {
		m.State.Tasks <- <-offered
	}
	m.Settle(t)

	all, err := m.ReadThread(t.Context(), "t")
	if err != nil {
		t.Fatal(err)
	}
	defer project.CloseAll(all)
	keys, err := m.State.Store.AppendKeys(nil, []byte{stored.KeyThreadFold}, 10*runs)
	if err != nil {
		t.Fatal(err)
	}
	lookups := 0
	for _, key := range keys {
		lookups += 1 + slices.IndexFunc(all, func(s *state.RunRead) bool { return bytes.Contains(key, s.Run.SID[:]) })
	}
	if lookups < runs || lookups > 8*runs {
		t.Errorf("%d checkpoints need %d lookups for %d runs, want one to eight for each run", len(keys), lookups, runs)
	}
	if i, _, _ := m.NearestCheckpoint(all, projection.KindState); i != runs-1 {
		t.Errorf("the next read begins at run %d, want the last one", i)
	}
}
