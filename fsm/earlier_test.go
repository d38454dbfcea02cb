package fsm

import (
	"fmt"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/stored"
)

// TestEarlierHolders: a run stores its last holders, also after a restart. Below command.LevelAccess it must not,
// because older members could not read it.
func TestEarlierHolders(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := open(t, dir)
	leased(t, m, 60_000)
	take := func(holder event.HolderID) {
		t.Helper()
		if r := m.do(t, command.AcquireLease{Run: "r", Holder: holder, LeaseMs: 1500, Steal: true})[0]; r.Refusal != nil {
			t.Fatal(r.Refusal)
		}
	}
	take("old")
	if got := runState(t, m).EarlierHolders; got != nil {
		t.Fatalf("at an old level: %v", got)
	}
	m.do(t, command.RaiseLevel{Level: command.LevelAccess})
	take("a")
	take("b")
	want := "[{2 old} {3 a}]"
	if got := fmt.Sprint(runState(t, m).EarlierHolders); got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	m.close(t)
	m = open(t, dir)
	defer m.close(t)
	if got := fmt.Sprint(runState(t, m).EarlierHolders); got != want {
		t.Fatalf("after a restart: got %s, want %s", got, want)
	}
	for range stored.MaxEarlier {
		take("c")
	}
	if got := runState(t, m).EarlierHolders; len(got) != stored.MaxEarlier || got[0].Holder != "b" {
		t.Fatalf("got %v", got)
	}
}
