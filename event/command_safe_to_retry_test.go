package event_test

import (
	"testing"

	"github.com/runlog/runlog/event"
)

func TestRepeatable(t *testing.T) {
	t.Parallel()
	key, three := event.HashKey("create", "k"), event.Offset(3)
	one := []event.Event{{Raw: []byte(`{}`)}}
	for name, c := range map[string]struct {
		cmd  event.Command
		want bool
	}{
		"append":                    {&event.Append{Batch: event.Batch{Run: "r", Events: one}}, false},
		"append, producer":          {&event.Append{Batch: event.Batch{Run: "r", Events: one, Producer: &event.Producer{ID: "p"}}}, true},
		"append, expected offset":   {&event.Append{Batch: event.Batch{Run: "r", Events: one, Expect: &three}}, true},
		"empty append":              {&event.Append{Batch: event.Batch{Run: "r", Expect: &three}}, false},
		"creation":                  {event.CreateRun{Run: "r"}, true},
		"acquisition":               {event.CreateRun{Run: "r", Holder: "h"}, false},
		"acquisition with key":      {event.CreateRun{Run: "r", Holder: "h", Key: key}, true},
		"metadata patch":            {event.PatchRun{Run: "r"}, false},
		"deletion":                  {event.DeleteRun{Run: "r"}, true},
		"a leader's start is never": {event.LeaderStart{}, false},
	} {
		if got := event.Repeatable(c.cmd); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// TestKindsAreWhole: every row of the table belongs to a constant with the same name.
func TestKindsAreWhole(t *testing.T) {
	t.Parallel()
	names := map[string]bool{}
	for _, k := range event.Kinds() {
		if k.String() == "" || names[k.String()] {
			t.Errorf("kind %d has no name of its own: %q", uint8(k), k)
		}
		names[k.String()] = true
	}
	if len(names) < 38 {
		t.Errorf("%d kinds", len(names))
	}
}
