package fsm

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/internal/test/workload"
	"github.com/runlog/runlog/projection"
)

// requireReadsOf fails if a reader can tell the machine from the leader.
func (m *machine) requireReadsOf(t tb, l *leader) {
	t.Helper()
	got, want := m.readResults(), l.readResults()
	for _, what := range slices.Sorted(maps.Keys(want)) {
		if got[what] != want[what] {
			t.Fatalf("%s, after entry %d\n%s", what, l.Applied(), difference(want[what], got[what]))
		}
	}
}

// difference shows where two long texts begin to differ.
func difference(want, got string) string {
	same := 0
	for same < min(len(want), len(got)) && want[same] == got[same] {
		same++
	}
	from := max(0, same-400)
	return fmt.Sprintf("want %.600s\ngot  %.600s", want[from:], got[from:])
}

// readResults returns what readers get to know about the things of a workload.
func (m *machine) readResults() map[string]string {
	ctx, all := context.Background(), map[string]string{}
	about := func(what ...any) func(...any) {
		return func(results ...any) { all[fmt.Sprintf("%+v", what)] = asText(results...) }
	}
	for _, q := range []event.RunQuery{
		{}, {Ascending: true}, {Status: event.StatusRunning}, {Status: event.StatusWaiting}, {Holder: "h"}, {Prefix: "r1"}, {Agent: "a"},
		{Wait: event.WaitHost}, {Wait: event.WaitLimit},
	} {
		about("runs", q)(m.Runs(ctx, q))
	}
	runs, _, _ := m.Runs(ctx, event.RunQuery{Limit: event.MaxRunLimit}) // the lists above have the error
	threads := map[event.ThreadID]bool{}
	for _, r := range runs {
		threads[r.ThreadID] = true
		about("run", r.RunID)(m.Run(ctx, r.RunID))
		about("records", r.RunID)(m.WholeRecords(ctx, r.RunID, 0, 100, 1<<20))
		about("inbox", r.RunID)(m.Inbox(ctx, r.RunID))
	}
	for id := range threads {
		about("thread", id)(m.Thread(ctx, id, reads.ThreadQuery{}))
		about("runs of a thread", id)(m.Runs(ctx, event.RunQuery{ThreadID: id}))
		about("records of a thread", id)(m.ThreadRecords(ctx, id, event.ThreadCursor{}, 100, 1<<20))
		about("call", id)(m.Called(ctx, id))
		fold, err := m.FoldThread(ctx, id, "", projection.KindTranscript)
		for _, f := range fold.Folds {
			about("transcript", id)(string(f.AppendJSON(nil)), err)
		}
	}
	for _, name := range workload.Streams {
		about("stream", name)(m.Messages(ctx, name, 0, 100, 1<<20))
	}
	for _, id := range workload.Subscriptions {
		about("subscription", id)(m.Subscription(ctx, id))
	}
	about("threads")(m.Threads(ctx, "", 0, ""))
	about("changes")(m.Changes(ctx, m.state.Meta().Changes.First, 1000))
	leases, unreadable := m.Leases()
	about("leases")(slices.DeleteFunc(leases, func(v command.LeaseView) bool { return v.Agents != nil }), len(unreadable))
	about("runs of a holder")(m.HolderRuns("h"))
	about("agents")(m.RunsByAgent())
	about("timeouts")(m.HasOverdueTimeout())
	about("schedules")(m.Schedules("", "", 10, func(string) bool { return true }))
	about("settings")(m.Retention(), m.AccessKeys(), fmt.Sprint(*m.Roster(), *m.Agents()))
	return all
}

// asText shows the results of a read.
func asText(results ...any) string {
	for i, r := range results {
		if err, ok := r.(error); ok {
			results[i] = err.Error()
		}
	}
	return asJSON(results)
}

func asJSON(v any) string { return string(must(json.Marshal(v))) }
