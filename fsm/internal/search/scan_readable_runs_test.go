//go:build e2e

package search_test

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/fsm/internal/search"
)

// A scan with until begins near its first run, and never after it.
func TestUntilCursor(t *testing.T) {
	t.Parallel()
	m := machinetest.Open(t, "")
	defer m.Close(t)
	const runs = 400
	for i := 1; i <= runs; i++ { // in the entry with this index
		id := event.RunID(fmt.Sprint("r", i))
		m.Must(t, command.CreateRun{Run: id, Thread: "t"}, machinetest.Append(t, id, machinetest.Started, machinetest.Finished))
	}
	for i := 50; i < 250; i++ {
		m.Do(command.DeleteRun{Run: event.RunID(fmt.Sprint("r", i))})
	}
	m.FlushNow(t)
	for i := uint64(1); i <= runs+1; i++ {
		after, err := search.UntilCursor(m.State, new(event.Time(1000+i)))
		index := binary.BigEndian.Uint64(after[:])
		if err != nil || index != 0 && index < i || i >= 250 && index != i%(runs+1) {
			t.Fatalf("until run %d: run %d, %v", i, index, err)
		}
	}
}
