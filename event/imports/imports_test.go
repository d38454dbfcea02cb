package imports

import (
	"testing"

	"github.com/runlog/runlog/event"
)

func TestParseTimestamp(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]event.Time{
		"0": 0, "2500": 2500, "1770000000123": 1770000000123, "1770000000": 1770000000000, "1770000000.123": 1770000000123,
		"1.770000000123e12": 1770000000123, "1770000000123000": 1770000000123, "1770000000123000000": 1770000000123,
	} {
		if got, ok := ParseTimestamp([]byte(value)); !ok || got != want {
			t.Errorf("%s: got %d, %t; want %d", value, got, ok, want)
		}
	}
	for _, value := range []string{"", "null", `"1770000000123"`, "-1", "1e19", "1e999", "{}"} {
		if got, ok := ParseTimestamp([]byte(value)); ok {
			t.Errorf("%s: got %d, want no time", value, got)
		}
	}
}

func TestSourceOf(t *testing.T) {
	t.Parallel()
	if got, ok := SourceOf([]byte(`{"a":1,"import":{"file":"f","digest":"d","durationMs":7}}`)); !ok || got.File != "f" || *got.DurationMs != 7 {
		t.Errorf("got %+v, %t", got, ok)
	}
	for _, metadata := range []string{"", "null", `{"kind":"import"}`, `{"import":true}`, `{"import":{"file":"orders.csv"}}`} {
		if _, ok := SourceOf([]byte(metadata)); ok {
			t.Errorf("%s counts as an import", metadata)
		}
	}
}
