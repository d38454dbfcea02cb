//go:build e2e

package sim

import (
	"context"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/server"
)

// Some seeds begin in the trial of an upgrade: the nodes hold the level of e089cd4c. The operator ends the trial
// during the storm or at its end. So runs begin under the old rules, and end under the new ones. Calls that need the new
// level, such as Sync, wait for it. There is no move during the trial, because a restore raises the level.

const (
	heldLevel = event.LevelJobs
	upgraded  = "stops holding the level, with all others"
)

// upgrade is the state of that trial.
type upgrade struct {
	installed bool    // the nodes support the current level
	agreed    [3]bool // by node
	held      context.Context
	endHold   context.CancelFunc // ends held
}

// upgrades reports whether the seed has a trial.
func (s setting) upgrades() bool {
	return s.nodeFaults && !s.refunds && !s.overlaps && roll(s.seed, "upgrade").chance(0.4)
}

func (u *upgrade) configure(i int, cfg *server.Config) {
	if u.installed {
		cfg.HoldLevel = !u.agreed[i]
	} else {
		cfg.Level = heldLevel
	}
}

func (s *simulation) beginTrial() {
	s.note("", "the nodes are upgraded, and hold the level", nil)
	s.upgrade.installed = true
	s.upgrade.held, s.upgrade.endHold = context.WithCancel(s.ctx)
	for i := range s.nodes {
		s.cluster.Restart(i)
	}
	s.cluster.Leader()
}

func (s *simulation) inTrial() bool { return s.upgrade.held != nil && s.upgrade.held.Err() == nil }

// endTrial restarts one node after the other without the setting.
func (s *simulation) endTrial(d dice, first int) {
	level := func() event.Level { return s.cluster.Node(s.cluster.Leader()).State.Roster().Level }
	for n := range s.nodes {
		i := (first + n) % s.nodes
		if got := level(); got != heldLevel {
			s.locked(func() { s.breaks("a held level stays", "", "the level is %d while n%d holds it", got, i+1) })
		}
		s.upgrade.agreed[i] = true
		s.cluster.Restart(i)
		time.Sleep(d.upTo(2 * time.Second))
	}
	await.Equal(s.t, "the level", event.LevelCurrent, level)
	s.upgrade.endHold()
}

var acrossLevels = situation{"a run finishes at another level than it began", inRun(func(h *history, r *run) bool {
	return r.finished() && slices.ContainsFunc(h.disturbances, func(d *disturbance) bool {
		return d.fault == upgraded && r.isOpenDuring(d.from, d.from) && r.isOpenDuring(d.to, d.to)
	})
})}
