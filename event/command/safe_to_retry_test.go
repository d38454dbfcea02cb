package command_test

import (
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

func TestRepeatable(t *testing.T) {
	t.Parallel()
	key, three := command.HashKey("create", "k"), event.Offset(3)
	one := []event.Event{{Raw: []byte(`{}`)}}
	for name, c := range map[string]struct {
		cmd  command.Command
		want bool
	}{
		"append":                    {&command.Append{Run: "r", Events: one}, false},
		"append, producer":          {&command.Append{Run: "r", Events: one, Producer: &event.Producer{ID: "p"}}, true},
		"append, expected offset":   {&command.Append{Run: "r", Events: one, Expect: &three}, true},
		"empty append":              {&command.Append{Run: "r", Expect: &three}, false},
		"creation":                  {command.CreateRun{Run: "r"}, true},
		"acquisition":               {command.CreateRun{Run: "r", Holder: "h"}, false},
		"acquisition with key":      {command.CreateRun{Run: "r", Holder: "h", Key: key}, true},
		"metadata patch":            {command.PatchRun{Run: "r"}, false},
		"deletion":                  {command.DeleteRun{Run: "r"}, true},
		"a leader's start is never": {command.LeaderStart{}, false},
	} {
		if got := command.Repeatable(c.cmd); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// TestKindsAreWhole: every row of the table belongs to a constant with the same name.
func TestKindsAreWhole(t *testing.T) {
	t.Parallel()
	names := map[string]bool{}
	for _, k := range command.Kinds() {
		if k.String() == "" || names[k.String()] {
			t.Errorf("kind %d has no name of its own: %q", uint8(k), k)
		}
		names[k.String()] = true
	}
	if len(names) < 38 {
		t.Errorf("%d kinds", len(names))
	}
}
