package projection_test

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/corpus"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/connect"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

// A joining client gets the prelude and then the rest of the run. The result is the same as for the whole run.
// (test/agui tests this with the published client and its verifier.)
func checkPrelude(t foldtest.Fataler, run []event.Record, cut int) {
	joined := [2]projection.Fold{projection.New(projection.KindTranscript), projection.New(projection.KindState)}
	at := [2]projection.Fold{projection.FoldAll(projection.KindTranscript, run[:cut]), projection.FoldAll(projection.KindState, run[:cut])}
	prelude := connect.Prelude("r", "t", at[0], at[1])
	for i, kind := range []projection.Kind{projection.KindTranscript, projection.KindState} {
		for _, raw := range prelude {
			if _, err := event.ParseEvent(raw); err != nil {
				t.Fatalf("%s: %v", raw, err)
			}
			projection.TakeAsClient(joined[i], raw)
		}
		names := projection.NamesOf(projection.FoldAll(projection.KindTranscript, run[:cut]))
		for _, r := range run[cut:] {
			projection.TakeAsClient(joined[i], names.Event(r.Raw))
		}
		whole := projection.FoldAll(kind, run)
		got, want := joined[i].AppendJSON(nil), whole.AppendJSON(nil)
		if kind == projection.KindTranscript {
			got, want = projection.Arranged(joined[i]), projection.Arranged(whole)
		}
		if !bytes.Equal(got, want) {
			t.Fatalf("%s joined at %d by %s\n got %s\nwant %s", kind, cut, bytes.Join(prelude, []byte("\n")), got, want)
		}
	}
}

func TestPreludeAnywhereInTheCorpus(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, r := range corpus.OfAgents(t) {
		run := foldtest.Records(r.Events)
		for cut := range run {
			// In lenient runs, no client can distinguish messages without ids.
			if cut > 0 && bytes.Contains(projection.FoldAll(projection.KindTranscript, run).AppendJSON(nil), []byte(`{"role"`)) {
				break
			}
			checkPrelude(t, run, cut)
		}
	}
}

// Streams of deltas with different ids, opened and closed as the grammar requires.
func TestPreludeAnywhere(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		run := foldtest.Records(foldtest.LegalRun(t))
		checkPrelude(t, run, rapid.IntRange(1, len(run)).Draw(t, "cut"))
	})
}

func TestPreludeNamesTheRun(t *testing.T) {
	t.Parallel()
	got := connect.Prelude(`r"1`, "t\n", projection.New(projection.KindTranscript), nil)
	want := []string{`{"type":"RUN_STARTED","threadId":"t\u000a","runId":"r\"1"}`, `{"type":"MESSAGES_SNAPSHOT","messages":[]}`}
	if len(got) != 2 || string(got[0]) != want[0] || string(got[1]) != want[1] {
		t.Errorf("got %s, want %s", got, want)
	}
}
