//go:build e2e

package fsm

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/internal/test/workload"
)

// A new kind of command needs a move in package workload. Otherwise no law of this package covers it.
func TestWorkloadHasEveryKind(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		missing := command.Kinds()
		for seed := uint64(0); seed < 400 && len(missing) > 0; seed++ {
			l := newLeader(t, seed)
			level := []event.Level{event.LevelCurrent, command.LevelOutcomes}[seed%2] // the second level has the older kinds of CreateRun
			for c := range l.lead([]event.Level{level}, slices.Repeat([]uint64{1}, 300)) {
				for i, cmd := range must(command.DecodeEntry(c.Data)).Commands {
					missing = slices.DeleteFunc(missing, func(k command.Kind) bool { return k == workload.KindAt(cmd, level) && c.results[i].Refusal == nil })
				}
			}
			l.close(t)
		}
		if len(missing) > 0 {
			t.Errorf("Apply has accepted none of %v", missing)
		}
	})
}
