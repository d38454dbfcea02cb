package command_test

import (
	"math"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// TestLevelOfEveryKind: all kinds that this build can decode are within its level. Kinds of a newer build are above it.
func TestLevelOfEveryKind(t *testing.T) {
	t.Parallel()
	var newest command.Kind
	for k := range command.Kind(math.MaxUint8) {
		_, err := command.Decode([]byte{byte(k), 0})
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

// TestCurrentLevel: package event has the number, because the client needs it. It must be the newest level.
func TestCurrentLevel(t *testing.T) {
	t.Parallel()
	if event.LevelCurrent != command.LevelNoGuesses {
		t.Errorf("the current level is %d, and the newest one is %d", event.LevelCurrent, command.LevelNoGuesses)
	}
}
