package projection

import (
	"bytes"
	"math"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/corpus"
	"github.com/runlog/runlog/projection/internal/foldtest"
)

// compareWholeRun compares a [WholeRun] with separate folds.
func compareWholeRun(t interface{ Fatalf(string, ...any) }, rs []event.Record, number uint64, maxBytes int) {
	whole, tallier := NewWholeRun(number, maxBytes), NewTallier()
	separate := []Fold{New(KindTranscript), New(KindTools)}
	tooLarge := false
	for _, fold := range separate {
		NumberRun(fold, number)
		for _, r := range rs {
			fold.Apply(r)
			tooLarge = tooLarge || fold.Size() > maxBytes
		}
	}
	for _, r := range rs {
		whole.Apply(r)
		tallier.Apply(r)
	}
	want := tallier.Tally()
	want.Number = number
	if got := whole.Tally(); !reflect.DeepEqual(got, want) {
		t.Fatalf("the tally is %+v, want %+v", got, want)
	}
	if texts, _ := whole.Texts(); (texts == nil) != tooLarge {
		t.Fatalf("has texts: %v, but too large is %v", texts != nil, tooLarge)
	}
	transcript, tools := whole.Folds()
	for i, fold := range []Fold{transcript, tools} {
		if (fold == nil) != tooLarge {
			t.Fatalf("fold %d is %v, but too large is %v", i, fold, tooLarge)
		}
		if want := separate[i].AppendJSON(nil); fold != nil && !bytes.Equal(fold.AppendJSON(nil), want) {
			t.Fatalf("got %s, want %s", fold.AppendJSON(nil), want)
		}
	}
}

func TestWholeRunEqualsSeparateFolds(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		maxBytes := rapid.SampledFrom([]int{math.MaxInt, 1000}).Draw(t, "maxBytes")
		compareWholeRun(t, foldtest.AnyRun(t), rapid.Uint64Range(1, 20).Draw(t, "number"), maxBytes)
	})
}

func TestWholeRunsOfTheCorpus(t *testing.T) {
	t.Parallel()
	for _, run := range corpus.OfAgents(t) {
		compareWholeRun(t, foldtest.Records(run.Events), 7, math.MaxInt)
	}
}

func TestReaderOfTextsCanStop(t *testing.T) {
	t.Parallel()
	whole := NewWholeRun(1, math.MaxInt)
	whole.Apply(event.Record{Raw: foldtest.Expand(`MESSAGES_SNAPSHOT messages=[{"content":"a"},{"content":"b"},{"content":"c"}]`)})
	texts, _ := whole.Texts()
	read := ""
	texts(func(text []byte) bool {
		read += string(text)
		return len(read) < 2
	})
	if read != "ab" {
		t.Errorf("read %q", read)
	}
}
