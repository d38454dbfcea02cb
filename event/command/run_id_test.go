package command

import (
	"testing"

	"github.com/runlog/runlog/event"
)

func TestAppendTarget(t *testing.T) {
	t.Parallel()
	three := event.Epoch(3)
	full := &Append{event.Batch{Run: "r/ü", Epoch: &three, Producer: &event.Producer{ID: "p"}, Events: []event.Event{mustEvent(t, `{"type":"CUSTOM","name":"n"}`)}}}
	encoded := Encode(nil, full)
	if run, epoch, ok := AppendTarget(encoded); !ok || run != "r/ü" || epoch != 3 {
		t.Errorf("%q, %d, %t", run, epoch, ok)
	}
	for name, b := range map[string][]byte{
		"without an epoch": Encode(nil, &Append{event.Batch{Run: "r"}}),
		"another kind":     Encode(nil, DeleteRun{Run: "r"}),
		"nothing":          nil,
		"cut off":          encoded[:3],
	} {
		if run, _, ok := AppendTarget(b); ok {
			t.Errorf("%s: %q", name, run)
		}
	}
}

func mustEvent(t *testing.T, raw string) event.Event {
	t.Helper()
	e, err := event.ParseEvent([]byte(raw))
	if err != nil {
		t.Fatal(err)
	}
	return e
}
