package startup

import (
	"strings"
	"testing"
)

func TestDecideStart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		found Found
		want  How
		err   string
	}{
		"fresh node":                       {Found{}, GoOn, ""},
		"bootstrapped, nothing applied":    {Found{First: 1, Last: 1}, GoOn, ""},
		"log ahead of state":               {Found{Applied: 40, First: 1, Last: 90}, GoOn, ""},
		"state at the log's end":           {Found{Applied: 90, First: 1, Last: 90}, GoOn, ""},
		"state lost, log whole":            {Found{Applied: 0, First: 1, Last: 90}, GoOn, ""},
		"marker behind state":              {Found{Applied: 90, Snapshot: 80, First: 31, Last: 95}, GoOn, ""},
		"marker, log empty":                {Found{Applied: 80, Snapshot: 80}, GoOn, ""},
		"log ends before the marker":       {Found{Applied: 120, Snapshot: 100, Restored: 120, First: 1, Last: 50}, GoOn, ""},
		"restored beyond the snapshot":     {Found{Applied: 120, Snapshot: 100, Restored: 120}, GoOn, ""},
		"restored, catching up":            {Found{Applied: 120, Snapshot: 100, Restored: 120, First: 101, Last: 105}, GoOn, ""},
		"received, not restored":           {Found{Applied: 7, Snapshot: 100, Whole: true, First: 1, Last: 9}, Restore, ""},
		"received, restore not recorded":   {Found{Applied: 120, Snapshot: 100, Whole: true}, Restore, ""},
		"received into an empty node":      {Found{Snapshot: 100, Whole: true}, Restore, ""},
		"log lost":                         {Found{Applied: 90}, Refuse, "the log was lost"},
		"log rolled back":                  {Found{Applied: 90, First: 1, Last: 60}, Refuse, "the log was lost"},
		"log rolled back after a restore":  {Found{Applied: 130, Snapshot: 100, Restored: 120, First: 101, Last: 105}, Refuse, "the log was lost"},
		"state lost, log compacted":        {Found{Applied: 0, Snapshot: 80, First: 31, Last: 95}, Refuse, "the state is lost"},
		"state rolled back behind marker":  {Found{Applied: 79, Snapshot: 80, First: 31, Last: 95}, Refuse, "the state is lost"},
		"log begins late, no snapshot":     {Found{Applied: 0, First: 5, Last: 9}, Refuse, "missing"},
		"log begins late after a snapshot": {Found{Applied: 85, Snapshot: 80, First: 83, Last: 95}, Refuse, "missing"},
	} {
		got, err := Decide(c.found)
		if got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
		if (err == nil) != (c.err == "") || (err != nil && !strings.Contains(err.Error(), c.err)) {
			t.Errorf("%s: error %v, want one saying %q", name, err, c.err)
		}
	}
}
