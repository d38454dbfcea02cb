//go:build e2e

package state_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/machinetest"
)

func TestScansLeaveTheCachesOfLiveRuns(t *testing.T) {
	t.Parallel()
	m := machinetest.Open(t, "")
	defer m.Close(t)
	const withWord = `{"type":"RUN_STARTED","input":{"messages":[{"id":"q","role":"user","content":"word"}]}}`
	for i := range 5 {
		id := event.RunID(fmt.Sprint("r", i))
		m.Must(t, command.CreateRun{Run: id, Thread: "t"}, machinetest.Append(t, id, withWord, machinetest.Finished))
	}
	m.FlushNow(t)
	m.State.Cache.Runs().Purge()
	m.State.Cache.Names().Purge()
	allRuns := reads.Readable{Prefixes: []string{""}}
	if page, err := m.Search(t.Context(), event.SearchQuery{Words: "word"}, allRuns); err != nil || len(page.Hits) == 0 {
		t.Fatal(page.Hits, err)
	}
	if _, err := m.Stats(context.Background(), event.RunFilter{}, allRuns); err != nil || m.State.Cache.Runs().Len()+m.State.Cache.Names().Len() > 0 {
		t.Errorf("%d runs and %d names are cached; %v", m.State.Cache.Runs().Len(), m.State.Cache.Names().Len(), err)
	}
}
