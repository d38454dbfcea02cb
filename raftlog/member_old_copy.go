package raftlog

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/datadir"
)

// An old copy is a data directory that has returned with fewer entries than it once had, as from a volume snapshot. Its vote could
// elect a leader that lacks acknowledged writes (docs/adr/0103-old-copies.md).
//
// Only the other members can know that. Each remembers how far the others have come ([progressMemory]), and says so in its
// greeting. A greeting comes before any vote on its connection. So an old copy learns in time that it must abstain
// ([oldCopyGuard]).

// rememberEvery is how often a node asks the other members how far they have come.
const rememberEvery = time.Second

// progressMemory remembers which committed entries the other members have had, also across restarts.
type progressMemory struct {
	dir string

	mu       sync.Mutex
	progress datadir.Progress // is replaced, and never changed
}

// current returns what this node remembers. The value must not be changed.
func (m *progressMemory) current() datadir.Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.progress
}

// update adds the replies of the members, and stores the result if it has changed. One goroutine calls it.
func (m *progressMemory) update(others []*Status, allResponded bool) error {
	before, next := m.current(), datadir.Progress{}
	if !allResponded { // otherwise, the remaining directories belong to no member any more
		maps.Copy(next, before)
	}
	for _, s := range others {
		next[s.DirID] = later(before[s.DirID], s.Holds)
	}
	if maps.Equal(before, next) {
		return nil
	}
	m.mu.Lock()
	m.progress = next
	m.mu.Unlock()
	return next.Write(m.dir)
}

// later returns the later one of two committed entries.
func later(a, b datadir.Position) datadir.Position {
	if b.Index > a.Index {
		return b
	}
	return a
}

// oldCopyGuard finds out whether this node's log lacks an entry that it has had.
type oldCopyGuard struct {
	log      raft.LogStore
	snapshot func() uint64 // returns the index of the newest snapshot

	mu sync.Mutex
	// had is the last entry that this node has had, as far as the others have said. Zero: the log has it.
	had datadir.Position
}

// remind tells the guard what another node remembers of this one.
func (g *oldCopyGuard) remind(had datadir.Position) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.had = later(g.had, had)
}

// missing returns the index of the last entry that this node has had and lacks, or 0. It can read the disk.
func (g *oldCopyGuard) missing() uint64 {
	g.mu.Lock()
	had := g.had
	g.mu.Unlock()
	if had.Index == 0 {
		return 0
	}
	// The log comes first, because a new snapshot can remove the entry from it meanwhile. An entry of an earlier term was never
	// committed.
	var entry raft.Log
	inLog := g.log.GetLog(had.Index, &entry) == nil && entry.Term >= had.Term
	if !inLog && g.snapshot() < had.Index {
		return had.Index
	}
	g.mu.Lock()
	if g.had == had {
		g.had = datadir.Position{}
	}
	g.mu.Unlock()
	return g.missing() // another node may have named a later entry meanwhile
}

// abstains reports whether this node must take no part in elections.
func (g *oldCopyGuard) abstains() bool { return g.missing() > 0 }

// oldCopyWatch keeps the memory up to date, and reports the members that are old copies.
type oldCopyWatch struct {
	self         raft.ServerID
	raft         *raft.Raft
	statusPoller *statusPoller
	memory       *progressMemory
	guard        *oldCopyGuard
	logger       *slog.Logger

	missing atomic.Uint64          // the last result of the guard, for callers that must not wait for the disk
	report  atomic.Pointer[string] // names the old copies and the remedy. nil or empty: there is none
}

// run asks the members until ctx ends.
func (w *oldCopyWatch) run(ctx context.Context) {
	failed := false
	every(ctx, rememberEvery, func() {
		err := w.poll(ctx)
		if err != nil && !failed {
			w.logger.Warn("cannot store how far the other members have come", "error", err)
		}
		failed = err != nil
	})
}

func (w *oldCopyWatch) poll(ctx context.Context) error {
	w.missing.Store(w.guard.missing())
	members := w.raft.GetConfiguration().Configuration().Servers
	replies := w.statusPoller.ask(ctx, members)
	if ctx.Err() != nil {
		return nil
	}
	w.publish(describeOldCopies(members, replies))
	var others []*Status
	for i, r := range replies {
		if r.status != nil && members[i].ID != w.self {
			others = append(others, r.status)
		}
	}
	return w.memory.update(others, len(others) == len(members)-1)
}

// publish logs a report when it changes.
func (w *oldCopyWatch) publish(report string) {
	before := w.report.Swap(&report)
	switch wasEmpty := before == nil || *before == ""; {
	case report != "" && (wasEmpty || *before != report):
		w.logger.Error("old copy of a data directory", "detail", report)
	case report == "" && !wasEmpty:
		w.logger.Info("no member that responds is an old copy any more")
	}
}

// describeOldCopies names the members that are old copies, and says what to do. It returns "" if there is none.
func describeOldCopies(members []raft.Server, replies []memberReply) string {
	var findings []string
	voters, intact := 0, 0
	for i, m := range members {
		isOld := replies[i].status != nil && replies[i].status.Missing > 0
		if isOld {
			findings = append(findings, fmt.Sprintf("%s has returned from an old copy of its data directory, and lacks entry %d, which it has had",
				m.ID, replies[i].status.Missing))
		}
		if m.Suffrage == raft.Voter {
			voters++
			if !isOld {
				intact++
			}
		}
	}
	if len(findings) == 0 {
		return ""
	}
	remedy := "It takes no part in elections until it has caught up. Start the other nodes on their own directories. " +
		"If a majority of those is lost, use runlog cluster recover"
	if intact <= voters/2 {
		remedy = "No majority is left that could elect a leader. Start the nodes on their latest directories. " +
			"If those are lost, use runlog cluster recover on the node with the last entry"
	}
	return strings.Join(slices.Concat(findings, []string{remedy}), ". ")
}

// check is the readiness check. It names all old copies, and fails if this node is one.
func (w *oldCopyWatch) check() Check {
	if report := w.report.Load(); report != nil && *report != "" {
		return Check{"copy", w.missing.Load() == 0, *report}
	}
	return Check{"copy", true, "no member is known to be an old copy"}
}

// lastHeld returns a committed entry that a node's log has, or none.
func lastHeld(state State, r *raft.Raft) datadir.Position {
	// The term comes first, so that it is not later than the entry.
	term := state.LeaderTerm()
	index := state.Applied()
	if index > r.LastIndex() { // a restored state can be ahead of its snapshot
		return datadir.Position{}
	}
	return datadir.Position{Index: index, Term: term}
}
