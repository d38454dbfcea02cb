//go:build e2e

package read_test

import (
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/fsm/internal/read"
)

// TestOverdueAmongTouchedStreams: streams whose time is over are found even after many streams that were used again,
// more than are checked under one lock.
func TestOverdueAmongTouchedStreams(t *testing.T) {
	t.Parallel()
	m := machinetest.Open(t, "")
	defer m.Close(t)
	const all, over, ttl, second = 3 * read.MostSeen, 50, 1000, 1000
	at := func(seconds uint64, commands []command.Command) []command.Result {
		return m.DoLater(seconds*second, commands...)
	}
	var create, touch []command.Command
	for i := range all {
		create = append(create, &command.CreateStream{Name: event.StreamName(fmt.Sprintf("s%d", i)), TTLSeconds: new(int64(ttl))})
	}
	for _, r := range at(0, create)[:all-over] {
		touch = append(touch, command.TouchStream{Name: r.Stream.Stream.Name, Generation: r.Stream.Stream.Generation})
	}
	at(ttl/2, touch)
	at(ttl+ttl/4, []command.Command{command.TouchStream{Name: "none"}})
	if due, _ := m.Overdue(all); len(due) != over {
		t.Errorf("%d streams are overdue, %d are found", over, len(due))
	}
}
