package projection

import (
	"testing"

	"github.com/runlog/runlog/event"
)

func TestStoredCountsHaveTheEndAndTheWritesOfTheCache(t *testing.T) {
	tallier := NewTallier()
	tallier.Apply(event.Record{Time: 1234, Raw: []byte(`{"type":"RUN_FINISHED","usage":[{"inputTokens":9,"outputTokens":0,"cacheWriteInputTokens":7}]}`)})
	stored, err := new(CountsDecoder).Decode(tallier.Tally().EncodeCounts())
	if err != nil || stored.EndedAt != 1234 || stored.Bill.Items[0].Usage() != (event.ModelUsage{InputTokens: 9, CacheWriteInputTokens: 7}) {
		t.Errorf("the stored counts are %+v, %v", stored, err)
	}
}
