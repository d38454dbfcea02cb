//go:build e2e

package read_test

import (
	"log/slog"
	"testing"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/upkeep"
)

// A thread that is being read stays complete, even if its run is deleted and removed in the meantime.
func TestThreadDeletedWhileRead(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := machinetest.Open(t, dir)
	m.Must(t, machinetest.Append(t, "r", `{"type":"RUN_STARTED","threadId":"t","runId":"r"}`,
		`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"r"}]}}`))
	m.Close(t)
	m = machinetest.Open(t, dir) // with empty caches
	defer m.Close(t)
	s := m.State
	thread, err := read.NewThreadSnapshot(s, "t")
	if err != nil {
		t.Fatal(err)
	}
	defer thread.Close()

	m.Must(t, command.DeleteRun{Run: "r"})
	m.FlushNow(t)
	c := upkeep.New(upkeep.Host{Store: s.Store, Log: slog.Default(), Level: s.Level, Flushed: s.FlushedIndex, RenewView: s.RenewView, Fatal: s.Fatal})
	for c.Step(c.SweepDoomed) {
		s.RenewView()
	}
	interrupts, err := thread.AllInterrupts()
	if err != nil {
		t.Fatal(err)
	}
	var v reads.ThreadView
	err = read.ViewInterrupts(thread, t.Context(), interrupts, nil, &v)
	if all := v.Interrupts; err != nil || len(all) != 1 || len(all[0].Interrupt) == 0 {
		t.Errorf("interrupts %+v, %v", all, err)
	}
}
