package command

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

func TestGrows(t *testing.T) {
	t.Parallel()
	events := func(raws ...string) []event.Event {
		list, err := event.ParseBody([]byte("[" + strings.Join(raws, ",") + "]"))
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	const said, ended = `{"type":"CUSTOM","name":"n","value":1}`, `{"type":"RUN_FINISHED"}`
	long := `{"type":"CUSTOM","name":"n","value":"` + strings.Repeat("x", maxFinalCommandBytes) + `"}`
	for name, c := range map[string]struct {
		command Command
		grows   bool
	}{
		"an append":                {&Append{event.Batch{Run: "r", Events: events(said)}}, true},
		"a run's end":              {&Append{event.Batch{Run: "r", Events: events(said, ended)}}, false},
		"a run's end after a book": {&Append{event.Batch{Run: "r", Events: events(long, ended)}}, true},
		"a creation":               {CreateRun{Run: "r"}, true},
		"metadata":                 {PatchRun{Run: "r", Patch: []byte(`{}`)}, true},
		"a stream":                 {&CreateStream{Name: "s"}, true},
		"a message":                {&AppendStream{Name: "s", Messages: [][]byte{{1}}}, true},
		"a stream's end":           {&AppendStream{Name: "s", Messages: [][]byte{{1}}, Close: true}, false},
		"an event of a stream":     {&AppendRunStream{Run: "r", Messages: RunMessages{Events: events(said)}}, true},
		"a run's end in a stream":  {&AppendRunStream{Run: "r", Messages: RunMessages{Events: events(ended)}}, false},
		"a deletion":               {DeleteRun{Run: "r"}, false},
		"a takeover":               {AcquireLease{Run: "r", Holder: "h"}, false},
		"a release":                {ReleaseLease{Run: "r"}, false},
		"a cancel":                 {CancelRun{Run: "r"}, false},
		"a verdict":                {ExpireRun{Run: "r"}, false},
		"a member":                 {SetMember{ClusterMember{ID: "n"}}, false},
		"a leader's start":         {LeaderStart{Term: 1}, false},
	} {
		if got := Grows(Encode(nil, c.command)); got != c.grows {
			t.Errorf("%s grows: %v", name, got)
		}
	}
	if Grows(nil) {
		t.Error("nothing grows")
	}
}
