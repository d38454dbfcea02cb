package timetable

import (
	"testing"
	"testing/fstest"
	"time"
)

// British Columbia has stayed at UTC-7 since 2026.
func TestWinterInVancouver(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	table, err := Parse("0 7 15 1 *", "America/Vancouver", now)
	if err != nil {
		t.Fatal(err)
	}
	if got := table.After(now).UTC(); got.Hour() != 14 {
		t.Errorf("07:00 comes at %s", got)
	}
}

func TestTheNewerDatabaseWins(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		file, text string
		wins       bool
	}{
		{"tzdata.zi", "# version 2025b\n", false},
		{"tzdata.zi", "# version unknown\n", false},
		{"tzdata.zi", "# version 2999a\n", true},
		{"+VERSION", "2999a\n", true},
		{"UTC", "", false},
	} {
		if _, wins := newestFirst(fstest.MapFS{c.file: {Data: []byte(c.text)}})[0].(fstest.MapFS); wins != c.wins {
			t.Errorf("%+v: got %t", c, wins)
		}
	}
}
