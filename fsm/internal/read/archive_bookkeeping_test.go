//go:build e2e

package read_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/fsm/internal/read"
)

func TestWaitingRunsAreOldestFirst(t *testing.T) {
	t.Parallel()
	m := machinetest.Open(t, "")
	defer m.Close(t)
	var starts, ends []command.Command
	for i := range read.IndexedAtOnce + 5 {
		run := event.RunID(fmt.Sprint("r", i))
		starts, ends = append(starts, machinetest.Append(t, run, machinetest.Started)), append(ends, machinetest.Append(t, run, machinetest.Finished))
	}
	m.Do(starts...)
	m.Do(ends[read.IndexedAtOnce+2], machinetest.Append(t, "open", machinetest.Started))
	m.Do(ends[7])
	m.Do(ends[3])
	if runs := waiting(t, m); runs != nil {
		t.Errorf("before the archive is on: %v", runs)
	}
	m.Do(command.SetArchive{Enabled: new(true)})
	m.Do(ends[0], command.DeleteRun{Run: "r7"})
	var got []event.RunID
	for _, r := range waiting(t, m) {
		got = append(got, r.ID)
	}
	if want := []event.RunID{"r1002", "r3", "r0"}; !slices.Equal(got, want) || m.Archive().WaitingRuns != 3 {
		t.Errorf("got %v and the count %d, want %v", got, m.Archive().WaitingRuns, want)
	}
}

func waiting(t machinetest.TB, m *machinetest.Machine) []read.ArchiveRun {
	t.Helper()
	runs, err := m.WaitingRuns(context.Background(), command.MaxPackRuns)
	if err != nil {
		t.Fatal(err)
	}
	return runs
}
