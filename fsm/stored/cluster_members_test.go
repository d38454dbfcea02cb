package stored

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

func TestRosterRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, func(t *rapid.T) *command.Roster {
		r := &command.Roster{Level: draw[event.Level](t, "level"), UpgradedAt: draw[event.Time](t, "upgraded"), ConversationsAt: draw[event.Time](t, "conversations")}
		r.SnapshotOrderAt = draw[event.Time](t, "snapshot order")
		r.OutcomesAt = draw[event.Time](t, "outcomes")
		r.SafeDefaultsAt = draw[event.Time](t, "safe defaults")
		for range rapid.IntRange(0, 5).Draw(t, "members") {
			r.Members = append(r.Members, draw[command.ClusterMember](t, "member"))
		}
		return r
	}, EncodeRoster, decodeRoster)
}
