package projection

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

// usageOfManyModels has n models with one token each, and then the model "large".
func usageOfManyModels(n int) string {
	var list strings.Builder
	for i := range n {
		fmt.Fprintf(&list, `{"model":"m%d","inputTokens":1},`, i)
	}
	return `[` + list.String() + `{"model":"large","inputTokens":7}]`
}

func requireLimitedUsage(t *testing.T, usage []event.ModelUsage, tokens uint64) {
	t.Helper()
	var sum event.ModelUsage
	for _, u := range usage {
		AddUsage(&sum, u)
	}
	if len(usage) != maxRunModels+1 || sum.InputTokens != tokens {
		t.Fatalf("%d rows have %d tokens, want %d", len(usage), sum.InputTokens, tokens)
	}
	if rest := usage[maxRunModels]; !rest.Rest || rest.Model != "" || !slices.Contains(usage, event.ModelUsage{Model: "large", InputTokens: 7}) {
		t.Errorf("the largest model has no row, or the last row is %+v", rest)
	}
}

func TestTallyOfManyModelsHasARest(t *testing.T) {
	t.Parallel()
	for _, models := range []int{maxRunModels, 5 * maxRunModels} {
		for _, form := range []string{`{"type":"RUN_FINISHED","usage":%s}`, `{"type":"RAW","source":"runlog.record","event":{"step":"s#1","usage":%s}}`} {
			tallier := NewTallier()
			tallier.Apply(event.Record{Raw: fmt.Appendf(nil, form, usageOfManyModels(models))})
			tally := tallier.Tally()
			requireLimitedUsage(t, tally.Usage, uint64(models+7))
			stored, err := new(CountsDecoder).Decode(tally.EncodeCounts())
			if err != nil || !slices.Equal(stored.Usage, tally.Usage) {
				t.Errorf("the stored usage differs, %v", err)
			}
		}
	}
}

func TestStoredCountsWithoutLimitsGetThem(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 1<<20)
	old := Tally{Calls: []TalliedCall{{Name: long}}, Unmetered: []event.ModelUsage{{Provider: long, Model: long}}}
	for i := range 3 * maxRunModels {
		old.Usage = append(old.Usage, event.ModelUsage{Model: fmt.Sprint("m", i), InputTokens: 1})
	}
	old.Usage = append(old.Usage, event.ModelUsage{Model: "large", InputTokens: 7}, event.ModelUsage{Model: long, InputTokens: 2})
	stored, err := new(CountsDecoder).Decode(old.EncodeCounts())
	if err != nil {
		t.Fatal(err)
	}
	requireLimitedUsage(t, stored.Usage, 3*maxRunModels+9)
	if short := event.ShortName(long); !stored.Called(short) || stored.Usage[1].Model != short || stored.Unmetered[0].Provider != short {
		t.Errorf("the tally has %d bytes", stored.Size())
	}
}
