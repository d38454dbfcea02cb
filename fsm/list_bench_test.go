package fsm

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
)

// BenchmarkList reads a page of each kind of list. There are 100,000 runs in 10,000 threads: ended runs with every
// status, and 2,000 open runs of 40 holders.
func BenchmarkList(b *testing.B) {
	m, err := Open(Config{Dir: b.TempDir(), Fatal: func(err error) { panic(err) }})
	if err != nil {
		b.Fatal(err)
	}
	defer m.Close()
	const runs = 100_000
	ends := []string{finished, failed, interruptedEnd("i"), `{"type":"RUN_FINISHED","outcome":{"type":"cancelled"}}`}
	index := uint64(0)
	for i := 0; i < runs; {
		var group []command.Command
		for range 500 {
			id := event.RunID(fmt.Sprintf("run-%02d-%06d", i%97, i))
			c := command.CreateRun{Run: id, Thread: event.ThreadID(fmt.Sprint("thread-", i%10_000)), Started: new(ev(b, started))}
			if i%3 == 0 {
				c.Parent = event.RunID(fmt.Sprintf("parent-%d", i%500))
			}
			if i%50 == 0 {
				c.Holder, c.LeaseMs = event.HolderID(fmt.Sprint("holder-", i%2000/50)), 30_000
				group = append(group, c)
			} else {
				group = append(group, c, batch(b, id, ends[i*7%len(ends)]))
			}
			i++
		}
		index++
		m.ApplyBatch([]*raft.Log{entryAt(index, group...)})
	}
	if err := m.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	for name, q := range map[string]event.RunQuery{
		"all":             {},
		"status=running":  {Status: event.StatusRunning},
		"status=failed":   {Status: event.StatusFailed},
		"status=lost":     {Status: event.StatusLost},
		"lease=held":      {Lease: event.LeaseStateHeld},
		"lease=lapsed":    {Lease: event.LeaseStateLapsed},
		"lease=none":      {Lease: event.LeaseStateNone},
		"holder":          {Holder: "holder-7"},
		"holder, unknown": {Holder: "nobody"},
		"thread":          {ThreadID: "thread-77"},
		"parent":          {ParentRunID: "parent-3"},
		"prefix, broad":   {Prefix: "run-"},
		"prefix, narrow":  {Prefix: "run-13-"},
		"prefix, none":    {Prefix: "nothing"},
		"prefix, status":  {Prefix: "run-13-", Status: event.StatusFailed},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, _, err := m.Runs(b.Context(), q); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	among := map[event.RunID]event.Epoch{}
	for i := range 40 {
		among[event.RunID(fmt.Sprintf("run-%02d-%06d", i*50%97, i*50))] = 1
	}
	b.Run("expiring", func(b *testing.B) {
		for b.Loop() {
			if runs, _, err := m.RunsAmong(b.Context(), event.RunQuery{}, among); err != nil || len(runs) != 40 {
				b.Fatal(len(runs), err)
			}
		}
	})
	b.Run("threads", func(b *testing.B) {
		for b.Loop() {
			if _, _, err := m.Threads(b.Context(), "", 100, ""); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("thread view", func(b *testing.B) {
		for b.Loop() {
			if _, err := m.Thread(b.Context(), "thread-77", reads.ThreadQuery{}); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// BenchmarkListTenant reads the pages of a small tenant. It has the oldest 1,000 threads, and 50 open runs. Then 100,000
// runs of other tenants follow, and 20,000 of them are open.
func BenchmarkListTenant(b *testing.B) {
	m, err := Open(Config{Dir: b.TempDir(), Fatal: func(err error) { panic(err) }})
	if err != nil {
		b.Fatal(err)
	}
	defer m.Close()
	const own, runs = 1000, 101_000
	index := uint64(0)
	for i := 0; i < runs; {
		var group []command.Command
		for range 500 {
			tenant, open := "acme", i%20 == 0
			if i >= own {
				tenant, open = fmt.Sprint("tenant-", i%97), i%5 == 0
			}
			id := event.RunID(fmt.Sprintf("%s:run-%d", tenant, i))
			c := command.CreateRun{Run: id, Thread: event.ThreadID(fmt.Sprintf("%s:thread-%d", tenant, i)), Started: new(ev(b, started))}
			if open {
				c.Holder, c.LeaseMs = "holder", 30_000
			}
			if group = append(group, c); !open {
				group = append(group, batch(b, id, finished))
			}
			i++
		}
		index++
		m.ApplyBatch([]*raft.Log{entryAt(index, group...)})
	}
	if err := m.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	for whole := false; !whole; { // the flusher builds the index of thread ids
		err := m.state.Lookup(func() error {
			view := m.state.View()
			defer view.Close()
			_, whole, err = view.Store.ThreadIDs(view.Txn, "acme:", 20_000)
			return err
		})
		if err != nil {
			b.Fatal(err)
		}
	}
	b.Run("threads", func(b *testing.B) {
		cursors := []string{""}
		for {
			_, next, err := m.Threads(b.Context(), "acme:", 100, cursors[len(cursors)-1])
			if err != nil {
				b.Fatal(err)
			}
			if next == "" {
				break
			}
			cursors = append(cursors, next)
		}
		if len(cursors) != own/100 {
			b.Fatal(len(cursors))
		}
		for i := 0; b.Loop(); i++ {
			if _, _, err := m.Threads(b.Context(), "acme:", 100, cursors[i%len(cursors)]); err != nil {
				b.Fatal(err)
			}
		}
	})
	for name, q := range map[string]event.RunQuery{
		"runs":                 {},
		"runs, oldest first":   {Ascending: true},
		"runs, status=running": {Status: event.StatusRunning},
		"runs, status=failed":  {Status: event.StatusFailed},
		"runs, one holder":     {Holder: "holder"},
		"runs, other thread":   {ThreadID: "tenant-0:thread-1067"},
	} {
		b.Run(name, func(b *testing.B) {
			q.Prefix = "acme:"
			cursors := []string{""}
			for {
				q.Cursor = cursors[len(cursors)-1]
				_, next, err := m.Runs(b.Context(), q)
				if err != nil {
					b.Fatal(err)
				}
				if next == "" {
					break
				}
				cursors = append(cursors, next)
			}
			for i := 0; b.Loop(); i++ {
				q.Cursor = cursors[i%len(cursors)]
				if _, _, err := m.Runs(b.Context(), q); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
