package fsm

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestEditsAreChanges(t *testing.T) {
	t.Parallel()
	m := openCurrent(t)
	defer m.close(t)
	m.do(t, command.CreateRun{Run: "a", Thread: "t", Metadata: []byte(`{ "n": { "k": [1, 2] } }`), Started: new(ev(t, started))}, batch(t, "a", finished))
	for _, id := range []event.RunID{"b", "c", "d"} {
		m.do(t, batch(t, id, inThread(id), finished))
	}
	for _, step := range []struct {
		command command.Command
		want    []string
	}{
		{command.PatchRun{Run: "a", Patch: []byte(`{"n":{"k":[1,2]},"gone":null}`)}, nil},
		{command.PatchRun{Run: "b", Patch: []byte(`{}`), Retain: &command.RetainPatch{}}, nil},
		{command.PatchRun{Run: "a", Patch: []byte(`{"n":1}`)}, []string{"updated a  e0  t2"}},
		{command.PatchRun{Run: "a", Retain: &command.RetainPatch{Ms: new(int64(0))}}, []string{"updated a  e0  t2"}},
		{command.PatchRun{Run: "a", Retain: &command.RetainPatch{Ms: new(int64(0))}}, nil},
		{command.PurgeRun{Run: "a"}, []string{"purged a  e0  t2"}},
		{command.DeleteRun{Run: "d"}, []string{"deleted d  e0  t2"}},
		{command.PatchThread{Thread: "t", Patch: []byte(`{"title":null}`)}, nil},
		{command.PatchThread{Thread: "t", Patch: []byte(`{"title":"x"}`)}, []string{"threadUpdated c  e0  t2"}},
		{command.PatchThread{Thread: "t", Patch: []byte(`{"title":"x"}`)}, nil},
		{command.DeleteThread{Thread: "t"}, []string{"deleted b  e0  t2", "deleted c  e0  t2"}},
	} {
		had := len(m.changes(t))
		r := m.do(t, step.command)[0]
		if got := m.changes(t)[had:]; r.Refusal != nil || !slices.Equal(got, step.want) {
			t.Errorf("%+v: %v, %q, want %q", step.command, r.Refusal, got, step.want)
		}
	}
}

// No command can forget its change: each run that an entry creates, ends, patches or removes is named by one.
func TestChangesNameWhatHasChanged(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	checkLogs(t, func(t *rapid.T, l *leader) {
		ctx, rows, next, level := context.Background(), map[event.RunID]string{}, event.Offset(0), event.Level(0)
		for range l.draw(t, 200) {
			page := must(l.Changes(ctx, next, 10_000))
			for _, id := range l.workload.Runs() {
				row := ""
				if r, err := l.RunHead(ctx, id); err == nil {
					row = fmt.Sprintf("%s %s %s", r.Status, r.Metadata, asJSON(r.RetainMs))
				}
				named := slices.ContainsFunc(page.Changes, func(c event.Change) bool { return c.RunID == id })
				if row != rows[id] && !named && next >= page.First && level >= command.LevelChanges {
					t.Fatalf("%s has changed from %q to %q without a change", id, rows[id], row)
				}
				rows[id] = row
			}
			next, level = page.Tail, l.Roster().Level
		}
	})
}
