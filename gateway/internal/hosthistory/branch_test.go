package hosthistory

import (
	"context"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/projection"
)

// startTimes is a [Heads] whose runs have only the time of their start.
type startTimes map[event.RunID]event.Time

func (s startTimes) RunHead(_ context.Context, id event.RunID) (event.Run, error) {
	return event.Run{StartedAt: s[id]}, nil
}

func TestRulesOfRunsAroundAnUpgrade(t *testing.T) {
	t.Parallel()
	const before, upgrade, after = 10, 20, 30
	held := &command.Roster{Level: command.LevelOutcomes}
	upgraded := &command.Roster{Level: command.LevelSafeDefaults, SafeDefaultsAt: upgrade}
	for _, c := range []struct {
		name   string
		roster *command.Roster
		run    event.Run
		want   projection.Kind
	}{
		{"at level 18", held, event.Run{StartedAt: after}, projection.KindLevel18Transcript},
		{"an older run", upgraded, event.Run{StartedAt: before}, projection.KindLevel18Transcript},
		{"one that has failed", upgraded, event.Run{StartedAt: before, Status: event.StatusFailed}, projection.KindLevel18Transcript},
		{"its retry", upgraded, event.Run{StartedAt: after, FirstRunID: "old"}, projection.KindLevel18Transcript},
		{"one that has completed", upgraded, event.Run{StartedAt: before, Status: event.StatusCompleted}, projection.KindTranscript},
		{"a newer run", upgraded, event.Run{StartedAt: after}, projection.KindTranscript},
		{"a new cluster", &command.Roster{Level: command.LevelSafeDefaults}, event.Run{StartedAt: before}, projection.KindTranscript},
	} {
		rules, err := RulesOf(t.Context(), startTimes{"old": before}, c.roster, &c.run)
		if err != nil || rules.Kind != c.want {
			t.Errorf("%s: got %s and %v, want %s", c.name, rules.Kind, err, c.want)
		}
	}
}
