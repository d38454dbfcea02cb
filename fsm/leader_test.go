package fsm

import (
	"fmt"
	"iter"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/frames"
	"github.com/runlog/runlog/internal/test/workload"
)

// leader is a machine that draws its own log. Other machines can then apply that log.
type leader struct {
	*machine
	t        tb
	workload *workload.Workload
	packs    *packsInMemory
	log      []*raft.Log
}

// committed is an entry with the results that the leader got.
type committed struct {
	*raft.Log
	entry   command.Entry
	results []command.Result
}

// newLeader must be called in a synctest bubble. Otherwise reads depend on the clock, and so does the log.
func newLeader(t tb, seed uint64) *leader {
	l := &leader{t: t, packs: newPacksInMemory()}
	l.machine, l.workload = openWith(t, "", l.packs), workload.New(l, seed)
	return l
}

// checkLogs checks a law with a new leader for each case.
func checkLogs(t *testing.T, law func(*rapid.T, *leader)) {
	t.Helper()
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			l := newLeader(t, rapid.Uint64().Draw(t, "features"))
			defer l.close(t)
			law(t, l)
		})
	})
}

// follower opens a machine that has the leader's archive.
func (l *leader) follower(dir string) *machine { return openWith(l.t, dir, l.packs) }

// draw commits up to n drawn entries, at the current level. Some logs begin at an older level and are upgraded.
func (l *leader) draw(t *rapid.T, n int) iter.Seq[committed] {
	levels := []event.Level{event.LevelCurrent}
	if rapid.IntRange(0, 3).Draw(t, "upgraded?") == 3 {
		levels = []event.Level{event.LevelCurrent - event.Level(rapid.IntRange(1, int(event.LevelCurrent)-1).Draw(t, "levels")), event.LevelCurrent}
	}
	seeds := rapid.SliceOfN(rapid.Uint64(), n, n).Draw(t, "entries")
	return func(yield func(committed) bool) {
		for c := range l.lead(levels, seeds) {
			if t.Log(c); !yield(c) {
				return
			}
		}
	}
}

// lead commits one entry for each seed, and equally many at each level. The seed 0 gives no entry, so rapid can shrink a log.
func (l *leader) lead(levels []event.Level, seeds []uint64) iter.Seq[committed] {
	return func(yield func(committed) bool) {
		more := yield(l.commit(command.Entry{Time: noon, Commands: []command.Command{command.LeaderStart{Term: 1, ClusterID: "c"}}}))
		for i := 0; i < len(seeds) && more; i++ {
			switch level := levels[i*len(levels)/len(seeds)]; {
			case level > max(l.Roster().Level, command.LevelRuns):
				more = yield(l.commit(command.Entry{Time: l.LogTime(), Commands: []command.Command{command.RaiseLevel{Level: level}}}))
			case seeds[i] != 0:
				more = yield(l.commit(l.workload.Next(seeds[i] + uint64(i)<<32))) // rapid often draws the same small seed
			}
		}
	}
}

// commit applies an entry. Some entries also have small events compressed, so that each rule meets such events.
func (l *leader) commit(e command.Entry) committed {
	logged := e
	if l.Roster().Level >= command.KindCompressedAppend.Level() {
		logged.Commands = frames.Compress([]int{0, 50, largeBytes, largeBytes}[l.Applied()%4], e.Commands...)
	}
	log := &raft.Log{Index: l.Applied() + 1, Term: 1, Type: raft.LogCommand, Data: workload.EncodeEntry(logged, l.Roster().Level)}
	l.log = append(l.log, log)
	return committed{log, e, l.Apply(log).([]command.Result)}
}

// Upload is part of [workload.State].
func (l *leader) Upload(older *command.PackID) *command.ArchiveRuns {
	runs := l.waiting(l.t)
	if older != nil && must(l.Pack(*older)) != nil {
		runs = l.runsOf(l.t, *older)
		runs = runs[len(runs)/3:]
	}
	if len(runs) == 0 {
		return nil
	}
	return l.upload(l.t, runs)
}

// String shows each command in a line, with its refusal.
func (c committed) String() string {
	var lines []string
	for i, cmd := range c.entry.Commands {
		line := fmt.Sprintf("entry %d, at %d ms: %s %s", c.Index, c.entry.Time-noon, cmd.Kind(), workload.Describe(cmd))
		if refusal := c.results[i].Refusal; refusal != nil {
			line += " → " + refusal.Code()
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}
