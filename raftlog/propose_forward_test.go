package raftlog

import (
	"errors"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// TestForwardKeepsTheLevel: during an upgrade, a leader of the older version accepts every command. If it applied a
// kind that it does not know, it would stop, and so would every other node of that version.
func TestForwardKeepsTheLevel(t *testing.T) {
	t.Parallel()
	known := command.Encode(nil, command.SetMember{})
	newer := command.Encode(nil, command.SetRetention{})
	undelivered := []byte{byte(command.KindPatchRetainedRun) + 1}
	for _, c := range []struct {
		level event.Level
		want  []int // positions of the commands that are sent
	}{{command.LevelMembers, []int{0}}, {event.LevelCurrent, []int{0, 1}}} {
		g := &group{commands: [][]byte{known, newer, undelivered}, fromPeer: make([]bool, 3), outcomes: make([]outcome, 3)}
		_, at := g.commandsToForward(c.level)
		if len(at) != len(c.want) || at[len(at)-1] != c.want[len(c.want)-1] {
			t.Errorf("level %d: sent %v, want %v", c.level, at, c.want)
		}
		for i, o := range g.outcomes {
			if sent := i < len(c.want); sent != (o.err == nil) || !sent && !errors.Is(o.err, ErrUpgrading) {
				t.Errorf("level %d, command %d: %v", c.level, i, o.err)
			}
		}
	}
}
