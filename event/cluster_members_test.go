package event_test

import (
	"math"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
)

// TestLevelOfEveryKind: all kinds that this build can decode are within its level. Kinds of a newer build are above it.
func TestLevelOfEveryKind(t *testing.T) {
	t.Parallel()
	var newest event.Kind
	for k := range event.Kind(math.MaxUint8) {
		_, err := event.DecodeCommand([]byte{byte(k), 0})
		if err != nil && strings.Contains(err.Error(), "not known to this build") {
			continue
		}
		newest = k
		if k.Level() > event.LevelCurrent {
			t.Errorf("kind %d is of level %d", k, k.Level())
		}
	}
	if l := (newest + 1).Level(); l <= event.LevelCurrent {
		t.Errorf("kind %d, which a newer build may add, is of level %d", newest+1, l)
	}
}
