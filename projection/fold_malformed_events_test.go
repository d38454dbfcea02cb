package projection_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/tidwall/gjson"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/connect"
	"github.com/runlog/runlog/projection/internal/foldtest"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// anyField draws the name of one of an event's fields.
func anyField(t *rapid.T, raw []byte) string {
	names := gjson.GetBytes(raw, "@keys").Array()
	slices.Reverse(names) // rapid prefers the first ones, and an event without its type is only ignored
	return rapid.SampledFrom(names).Draw(t, "member").Str
}

// Whatever values the fields of events have, all folds are JSON and can continue from a checkpoint. A client that
// joins gets only events that it can read.
func TestFieldsOfTheWrongForm(t *testing.T) {
	t.Parallel()
	values := rapid.SampledFrom([]string{`{"a":"b"}`, `null`, `["a"]`, `123`, `""`, `true`})
	rapid.Check(t, func(t *rapid.T) {
		run := foldtest.AnyRun(t)
		for i, r := range run {
			if rapid.Bool().Draw(t, "wrong") {
				run[i].Raw = projection.ReplaceField(r.Raw, anyField(t, r.Raw), []byte(values.Draw(t, "value")))
			}
		}
		cut := rapid.IntRange(0, len(run)).Draw(t, "cut")
		for _, kind := range projection.Kinds {
			projection.CheckCut(t, kind, run, cut)
		}
		transcript := projection.FoldAll(projection.KindTranscript, run[:cut])
		client := connect.Join("r", "t", transcript)
		var sent [][]byte
		for _, raw := range connect.Prelude("r", "t", transcript, nil) {
			if !json.Valid(raw) {
				t.Fatalf("the prelude has %s", raw)
			}
			sent = append(sent, client.Tell(raw)...)
		}
		for _, r := range run[cut:] {
			sent = append(sent, client.Event(r.Raw)...)
		}
		for _, raw := range sent {
			if e, err := event.ParseEvent(raw); err != nil || e.Header.Flaw != "" {
				t.Fatalf("the client gets %s: %v %s", raw, err, e.Header.Flaw)
			}
		}
	})
}

// A field that is null counts as absent, except for the state. As in JSON.parse, the last field with a name counts,
// and the name can have escapes.
func TestNullIsAbsent(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		absent := foldtest.AnyRun(t)
		null := slices.Clone(absent)
		for i, r := range absent {
			if name := anyField(t, r.Raw); name != "snapshot" && rapid.Bool().Draw(t, "null") {
				absent[i].Raw = jsonbytes.WithoutFields(r.Raw, name)
				null[i].Raw = fmt.Appendf(nil, `%s,"\u%04x%s":null}`, r.Raw[:len(r.Raw)-1], name[0], name[1:])
			}
		}
		for _, kind := range projection.Kinds {
			if got, want := projection.FoldAll(kind, null).AppendJSON(nil), projection.FoldAll(kind, absent).AppendJSON(nil); !bytes.Equal(got, want) {
				t.Fatalf("%s:\n got %s\nwant %s", kind, got, want)
			}
		}
	})
}
