//go:build e2e

package read_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/machinetest"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/internal/test/tier"
)

// A list with a prefix has all of its runs, also if there are many of them, and many newer runs without the prefix.
func TestPrefixAmongManyRuns(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m := machinetest.Open(t, "")
	defer m.Close(t)
	var want []event.RunID
	create := func(prefix string, n int) {
		for first := 0; first < n; first += 500 {
			var group []command.Command
			for i := first; i < min(n, first+500); i++ {
				id := event.RunID(fmt.Sprintf("%s%d-%d", prefix, len(want), i))
				group = append(group, command.CreateRun{Run: id, Thread: event.ThreadID(fmt.Sprint("of-", prefix, i/2)), Started: new(machinetest.Event(t, machinetest.Started))})
				if i%3 == 0 {
					group = append(group, machinetest.Append(t, id, machinetest.Finished))
				}
				if prefix == "acme:" {
					want = append(want, id)
				}
			}
			m.Do(group...)
		}
	}
	create("acme:", 1000)
	create("other:", read.MaxSkipped/2)
	create("acme:", 100)
	create("other:", read.MaxSkippedHeads+100)
	m.FlushNow(t)
	for indexThreads(t, m, 1000) {
	}
	m.State.RenewView()
	create("acme:", 3)
	for _, q := range []event.RunQuery{
		{Prefix: "acme:"}, {Prefix: "acme:", Ascending: true}, {Prefix: "acme:", Status: event.StatusCompleted}, {Prefix: "acme:", Status: event.StatusRunning},
		{ThreadPrefix: "of-acme:"}, {GrantedPrefix: "of-acme:", Ascending: true}, {GrantedPrefix: "acme:", Status: event.StatusCompleted},
	} {
		q.Limit = event.MaxRunLimit
		var got []event.RunID
		for {
			runs, next, err := m.Runs(t.Context(), q)
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range runs {
				got = append(got, r.RunID)
			}
			if q.Cursor = next; next == "" {
				break
			}
		}
		expected := slices.DeleteFunc(slices.Clone(want), func(id event.RunID) bool {
			r, err := m.Run(t.Context(), id)
			return err != nil || q.Status != "" && r.Status != q.Status
		})
		if !q.Ascending {
			slices.Reverse(expected)
		}
		if !slices.Equal(got, expected) {
			t.Errorf("%+v: %d runs, want %d", q, len(got), len(expected))
		}
	}
}
