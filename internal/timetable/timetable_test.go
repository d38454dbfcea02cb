package timetable

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/tier"
)

func utc(t testing.TB, text string) time.Time {
	t.Helper()
	moment, err := time.Parse("2006-01-02T15:04:05", text)
	if err != nil {
		t.Fatal(err)
	}
	return moment
}

func TestTimes(t *testing.T) {
	for _, c := range []struct{ expression, zone, from, want string }{
		{"0 7 * * MON-FRI", "Europe/Berlin", "2027-01-01T06:00:00", "2027-01-04T06:00:00 2027-01-05T06:00:00"},
		{" 0  0 * * 7 ", "UTC", "2027-01-01T00:00:00", "2027-01-03T00:00:00 2027-01-10T00:00:00"},
		{"0 0 * JUL WED,THU", "UTC", "2027-01-01T00:00:00", "2027-07-01T00:00:00 2027-07-07T00:00:00"},
		{"@weekly", "UTC", "2027-01-01T00:00:00", "2027-01-03T00:00:00"},
		{"@monthly", "Asia/Kolkata", "2027-01-01T00:00:00", "2027-01-31T18:30:00"},
		{"@daily", "UTC", "2027-01-01T00:00:00", "2027-01-02T00:00:00"},
		{"@every 90s", "UTC", "2027-01-01T00:00:07", "2027-01-01T00:01:37 2027-01-01T00:03:07"},
		{"0 0 29 feb *", "UTC", "2096-03-01T00:00:00", "2104-02-29T00:00:00"},
		// Day or weekday, unless one begins with a star.
		{"0 0 13 * FRI", "UTC", "2027-01-07T00:00:00", "2027-01-08T00:00:00 2027-01-13T00:00:00 2027-01-15T00:00:00"},
		{"0 0 */2 * FRI", "UTC", "2027-01-02T00:00:00", "2027-01-15T00:00:00"},
		// The clocks skip the time, and then repeat it.
		{"30 2 * * *", "Europe/Berlin", "2027-03-27T12:00:00", "2027-03-28T01:30:00 2027-03-29T00:30:00"},
		{"30 2 * * *", "Europe/Berlin", "2027-10-30T12:00:00", "2027-10-31T00:30:00 2027-11-01T01:30:00"},
		{"@hourly", "Europe/Berlin", "2027-10-30T23:30:00", "2027-10-31T00:00:00 2027-10-31T01:00:00 2027-10-31T02:00:00"},
		{"@hourly", "Europe/Berlin", "2027-03-27T23:30:00", "2027-03-28T00:00:00 2027-03-28T01:00:00 2027-03-28T02:00:00"},
	} {
		at := utc(t, c.from)
		table, err := Parse(c.expression, c.zone, at)
		if err != nil {
			t.Errorf("%s: %v", c.expression, err)
			continue
		}
		for want := range strings.FieldsSeq(c.want) {
			if at = table.After(at); !at.Equal(utc(t, want)) {
				t.Errorf("%s in %s: %s, want %s", c.expression, c.zone, at.UTC(), want)
			}
		}
	}
}

// Some zones change their clocks at midnight, or by half an hour.
func TestDailyTimeComesOnceEachDay(t *testing.T) {
	tier.Long(t)
	for _, zone := range []string{"Europe/Berlin", "America/New_York", "America/Santiago", "America/Havana", "Australia/Lord_Howe", "Africa/Cairo"} {
		location, err := LoadZone(zone)
		if err != nil {
			t.Fatal(err)
		}
		for _, expression := range []string{"0 0 * * *", "30 0 * * *", "45 1 * * *", "0 2 * * *", "15 2 * * *", "0 3 * * *", "30 23 * * *"} {
			at := time.Date(2024, time.December, 31, 23, 59, 0, 0, location)
			table, err := Parse(expression, zone, at)
			if err != nil {
				t.Fatal(err)
			}
			for day := 1; day <= 365; day++ {
				if at = table.After(at); at.In(location).YearDay() != day {
					t.Fatalf("%s in %s: time %d is %s", expression, zone, day, at.In(location))
				}
				for _, shift := range []time.Duration{-time.Hour, 0, time.Hour} {
					if got := table.Nearest(at.Add(shift)); !got.Equal(at) {
						t.Fatalf("%s in %s: %s is nearest to %v after %s", expression, zone, got, shift, at)
					}
				}
			}
		}
	}
}

func TestLatestIsTheLastOfAll(t *testing.T) {
	random := rand.New(rand.NewPCG(tier.SeedOffset+1, 2))
	for _, expression := range []string{"@every 1h0.5s", "*/20 * * * *", "30 2 * * *", "0,30 1-3 * * *", "0 9 * * MON"} {
		for _, from := range []string{"2027-03-26T00:00:00", "2027-10-29T00:00:00"} {
			table, err := Parse(expression, "Europe/Berlin", utc(t, from))
			if err != nil {
				t.Fatal(err)
			}
			first := table.After(utc(t, from))
			for at, n := first, 0; n < 80; at, n = table.After(at), n+1 {
				if got := table.Nearest(at); !got.Equal(at) {
					t.Fatalf("%s: %s is nearer to %s than itself", expression, got, at)
				}
				gap := table.After(at).Sub(at).Milliseconds()
				for _, ms := range []int64{0, random.Int64N(gap), gap - 1} {
					if got := table.Latest(first, at.Add(time.Duration(ms)*time.Millisecond)); !got.Equal(at) {
						t.Fatalf("%s, %d ms after %s: %s", expression, ms, at, got)
					}
				}
			}
		}
	}
}

func TestErrorForDaysShowsHours(t *testing.T) {
	if _, err := Parse("@every 1d", "UTC", time.Time{}); err == nil || !strings.Contains(err.Error(), "24h for one day") {
		t.Error(err)
	}
}

func TestRefusals(t *testing.T) {
	now := utc(t, "2027-01-01T00:00:00")
	for _, expression := range []string{
		"", "* * * *", "* * * * * *", "60 * * * *", "0 24 * * *", "0 0 0 * *", "0 0 * 13 *", "0 0 * * 8", "*/0 * * * *", "*/90 * * * *", "0 0 L * *", "H * * * *",
		"0 0 30 2 *", "0 0 31 4,6 *", ", * * * *", "@reboot", "@every", "@every 999ms", "@every -1h", "@every 1d", "@every 9999h", "TZ=UTC 0 0 * *", "CRON_TZ=UTC @daily",
	} {
		if _, err := Parse(expression, "UTC", now); err == nil || errors.Is(err, ErrZone) {
			t.Errorf("%q: %v", expression, err)
		}
	}
	for _, zone := range []string{"", "Local", "localtime", "Mars/Olympus", "+02:00", "Europe", "europe/berlin", "Europe/../UTC"} {
		if _, err := Parse("@daily", zone, now); !errors.Is(err, ErrZone) {
			t.Errorf("%q: %v", zone, err)
		}
	}
}

// The times of every accepted expression go on.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{"0 7 * * MON-FRI", "@every 90s", "5-1/2 22-2 29 2 */7"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, expression string) {
		at := utc(t, "2027-03-28T00:00:00")
		table, err := Parse(expression, "Europe/Berlin", at)
		for n := 0; err == nil && n < 3; n++ {
			next := table.After(at)
			if !next.After(at) {
				t.Fatalf("%s follows %s", next, at)
			}
			at = next
		}
	})
}
