package cli

import (
	"testing"
	"time"
)

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 3, 10, 12, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"90m": "2026-03-10T09:30:00Z", "7d": "2026-03-03T11:00:00Z", "0": "1970-01-01T00:00:00Z", "1700000000000": "2023-11-14T22:13:20Z",
		"2026-01-31": "2026-01-30T23:00:00Z", "2026-01-31T14:00": "2026-01-31T13:00:00Z", "2026-01-31 14:00:05": "2026-01-31T13:00:05Z",
		"2026-01-31T14:00:00-05:00": "2026-01-31T19:00:00Z",

		"7": "", "1700000000": "", "-1h": "", "d": "", "yesterday": "", "": "",
	} {
		if got, ok := parseTime(text, now); ok != (want != "") || ok && got.UTC().Format(time.RFC3339) != want {
			t.Errorf("%q: %v, %v", text, got, ok)
		}
	}
}
