package event

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

// However pages divide the runs, a count without AtLeast is exact, one with it is not too high, and no run gets lost.
func TestSumOfRankingsIsHonest(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var sum Ranking
		var total uint64
		want, isCut := map[string]uint64{}, false
		for range rapid.IntRange(1, 4).Draw(t, "pages") {
			var texts []RankedText
			first := rapid.IntRange(0, 8).Draw(t, "first")
			for n := range rapid.IntRange(0, MaxRankedTexts+5).Draw(t, "texts") {
				text := RankedText{Text: fmt.Sprint(first + n), Runs: rapid.Uint64Range(1, 9).Draw(t, "runs")}
				texts, total = append(texts, text), total+text.Runs
				want[text.Text] += text.Runs
			}
			sum, isCut = sum.Plus(NewRanking(texts)), len(want) > MaxRankedTexts
		}
		counted := sum.OtherRuns
		for _, got := range sum.Top {
			if counted += got.Runs; got.Runs > want[got.Text] || !got.AtLeast && got.Runs != want[got.Text] || got.AtLeast && !isCut {
				t.Fatalf("got %+v of %d runs", got, want[got.Text])
			}
		}
		if counted != total || len(sum.Top) != min(len(want), MaxRankedTexts) {
			t.Fatalf("%d texts have %d of %d runs", len(sum.Top), counted, total)
		}
	})
}

func TestCausesWithColonsDiffer(t *testing.T) {
	t.Parallel()
	if a, b, c := CauseOf("a:b", "c"), CauseOf("a", "b:c"), CauseOf("a%3Ab", "c"); a == b || a == c {
		t.Errorf("the causes are %q, %q and %q", a, b, c)
	}
}
