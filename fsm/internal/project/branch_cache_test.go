//go:build e2e

package project_test

import (
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/projection"
)

func TestALargeBranchIsKeptForItsHostAndItsReaders(t *testing.T) {
	t.Parallel()
	m := machinetest.Open(t, "")
	defer m.Close(t)
	for i, id := range []event.RunID{"a", "b"} {
		m.Do(command.CreateRun{Run: id, Thread: "t"}, machinetest.Append(t, id, turnOf(i, 9<<20, true)...))
	}
	read := func(at event.Offset) projection.Fold {
		branch, release, err := m.BranchTranscript(t.Context(), "b", at)
		if err != nil {
			t.Fatal(err)
		}
		defer release()
		return branch.Folds[0]
	}
	ofReader, ofHost := read(6), read(1)
	if ofHost.Size() >= ofReader.Size() || read(6) != ofReader || read(1) != ofHost {
		t.Error("want one kept transcript for each offset")
	}
}
