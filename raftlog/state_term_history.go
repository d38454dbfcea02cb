package raftlog

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
)

// termMemory remembers where each term has begun, also after the log is trimmed. So a node can find out whether a snapshot
// includes its own entries, before the snapshot replaces them (state_contradiction.go).
//
// A node learns the starts from the entries that it applies. Those that it skips come with the offer of the snapshot.
type termMemory struct {
	dir    string
	state  interface{ LastEntry() (index, term uint64) }
	logger *slog.Logger

	mu      sync.Mutex
	history datadir.TermHistory // is replaced, and never changed
}

// current returns what this node remembers. The value must not be changed.
func (m *termMemory) current() datadir.TermHistory {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.history
}

// lastApplied returns the last entry that the state includes.
func (m *termMemory) lastApplied() datadir.Position {
	index, term := m.state.LastEntry()
	return datadir.Position{Index: index, Term: term}
}

// record stores the terms that begin in committed entries. Call it before they are applied, so that a crash leaves no gap.
func (m *termMemory) record(entries []*raft.Log) {
	last := m.lastApplied()
	for _, entry := range entries {
		if entry.Index <= last.Index {
			continue // the state has it already
		}
		if entry.Term != last.Term {
			m.add(termStartAt(entry, last))
		}
		last = datadir.Position{Index: entry.Index, Term: entry.Term}
	}
}

// termStartAt describes the first entry of a term.
func termStartAt(first *raft.Log, after datadir.Position) datadir.TermStart {
	start := datadir.TermStart{Term: first.Term, After: after}
	if first.Type == raft.LogCommand { // each node writes the first configuration itself, so its bytes can differ
		start.Digest = xxhash.Sum64(first.Data)
	}
	return start
}

// add stores a start from this node's own log.
func (m *termMemory) add(start datadir.TermStart) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Contains(m.history, start) { // a restart applies entries again
		m.extend(start.After, start)
	}
}

// adopt takes over the history of a node that offers a snapshot. It returns an error that wraps [damage.ErrContradicted] if that
// history rules out this node's last entry. As in Raft's log matching, the last entry stands for all earlier ones.
func (m *termMemory) adopt(theirs datadir.TermHistory) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := m.lastApplied()
	if !theirs.Admits(last) || theirs.Conflicts(m.history.Between(last.Term, last.Term)) {
		return fmt.Errorf("%w: the leader's snapshot lacks entry %d of term %d", damage.ErrContradicted, last.Index, last.Term)
	}
	m.extend(last, theirs...)
	return nil
}

// extend adds starts to the history up to an entry. It drops later ones, because they are from a snapshot that has not arrived,
// and the node can be in another cluster by now. The caller has m.mu.
func (m *termMemory) extend(upTo datadir.Position, starts ...datadir.TermStart) {
	next := m.history.Between(0, upTo.Term).With(starts...)
	if slices.Equal(next, m.history) {
		return
	}
	m.history = next
	// The node works without the file, and the next write has all starts again.
	if err := next.Write(m.dir); err != nil {
		m.logger.Warn("cannot store the history of the terms", "error", err)
	}
}
