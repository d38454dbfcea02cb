package foldtest

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Expand returns the JSON of an event in the short form `TYPE field=value …`. Values have no spaces. A value that is
// not JSON is a string.
func Expand(line string) json.RawMessage {
	words := strings.Fields(line)
	raw := fmt.Appendf(nil, `{"type":%q`, words[0])
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		if !json.Valid([]byte(value)) {
			value = jsonbytes.Quote(value)
		}
		raw = fmt.Appendf(raw, `,%q:%s`, name, value)
	}
	return append(raw, '}')
}

// EachScript runs a subtest for each part of the archives that match the pattern.
func EachScript(t *testing.T, pattern string, test func(t *testing.T, lines []string)) {
	files, _ := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatalf("no files match %s", pattern)
	}
	for _, file := range files {
		a, err := txtar.ParseFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, part := range a.Files {
			t.Run(part.Name, func(t *testing.T) { test(t, strings.Split(strings.TrimSpace(string(part.Data)), "\n")) })
		}
	}
}

// Records returns the events as the records of one run, a millisecond apart.
func Records(events []json.RawMessage) []event.Record {
	rs := make([]event.Record, len(events))
	for i, raw := range events {
		rs[i] = event.Record{Offset: event.Offset(i), Time: event.Time(1000 + i), Raw: raw}
	}
	return rs
}

// Lines returns the events as a text, with one in each line.
func Lines(events ...[][]byte) string {
	var all []string
	for _, some := range events {
		for _, e := range some {
			all = append(all, string(e))
		}
	}
	return strings.Join(all, "\n")
}
