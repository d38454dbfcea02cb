package fsm

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// A page cannot end within a millisecond, however many requests its runs need.
func TestStatisticsCountArchivedRunsOfOneMillisecond(t *testing.T) {
	t.Parallel()
	m, packs := indexing(t)
	const runs = 400
	m.addNumbered(t, 0, runs)
	m.archiveAll(t)
	clear(packs.catalogs)

	// Shortly after the page has used its requests, one of them gets no response until the next one has come.
	const overlapping = 100
	var mu sync.Mutex
	requests, hasNext := 0, make(chan struct{})
	packs.reset(func(ctx context.Context) error {
		mu.Lock()
		requests++
		n := requests
		mu.Unlock()
		switch n {
		case overlapping:
			select {
			case <-hasNext:
			case <-ctx.Done():
			}
		case overlapping + 1:
			close(hasNext)
		}
		return ctx.Err()
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	stats, err := m.Stats(ctx, event.RunFilter{}, allRuns)
	if err != nil || stats.Runs[event.StatusCompleted] != runs || stats.ArchivedRuns != 0 || !stats.Complete {
		t.Errorf("%+v, %v", stats, err)
	}
	if catalogs := 1; packs.requests != runs+catalogs {
		t.Errorf("%d requests for %d runs", packs.requests, runs)
	}
}

// The runs that give counted calls their results are read after the page's own runs, and need requests, too.
func TestStatisticsReadArchivedResultsOfOneMillisecond(t *testing.T) {
	t.Parallel()
	m, packs := indexing(t)
	const threads = 300
	var commands []command.Command
	add := func(run string, thread int, events ...string) {
		id := event.RunID(fmt.Sprint(run, thread))
		commands = append(commands, command.CreateRun{Run: id, Thread: event.ThreadID(fmt.Sprint("t", thread)), Grammar: event.GrammarLenient},
			batch(t, id, append(events, `{"type":"RUN_FINISHED"}`)...))
	}
	for i := range threads {
		add("call", i, `{"type":"TOOL_CALL_CHUNK","toolCallId":"c","toolCallName":"pay"}`)
		add("result", i, `{"type":"TOOL_CALL_RESULT","messageId":"r","toolCallId":"c","content":"no","metadata":{"failed":true}}`)
	}
	m.do(t, commands...)
	m.archiveAll(t)
	clear(packs.catalogs)
	packs.reset(nil)
	stats, err := m.Stats(t.Context(), event.RunFilter{Prefix: "call"}, allRuns)
	if err != nil || len(stats.Tools) != 1 || stats.Tools[0].Calls != threads || stats.Tools[0].Failed != threads {
		t.Errorf("%+v, %v", stats, err)
	}
}
