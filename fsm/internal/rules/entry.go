package rules

import (
	"errors"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/state"
)

// Entry is a committed entry of the Raft log.
type Entry struct {
	Index, Term uint64
	command.Entry
	// Frames has, for each event that the log stores compressed, these compressed bytes. The state can keep them instead of the
	// plain event. No decision may depend on Frames. The Raw of these events is valid only during Apply.
	Frames map[*event.Event][]byte
}

// Outcome says what an entry has done, and who must learn of it.
type Outcome struct {
	Results []command.Result // one for each command
	Wake    state.WakeList
	Leases  []command.LeaseView // the changes for the lessor, the loop on the leader that expires leases
}

// Apply applies an entry to the state. It must be called within [state.State.Change]. Without a lessor, the outcome has no
// leases. Apply panics if stored state cannot be read.
func Apply(s *state.State, e Entry, hasLessor bool) Outcome {
	tx := begin(s, e.Index, hasLessor)
	tx.frames = e.Frames
	results := applyEntry(tx, e)
	return Outcome{Results: results, Wake: tx.wake, Leases: tx.leaseViews}
}

// applyEntry applies the commands of the entry. At the end it updates the state hash, and the counts by which missing
// data is detected.
func applyEntry(tx *transaction, e Entry) []command.Result {
	// mt has the clocks and counts of the whole state. Now is the log's time, which never goes back. Uptime counts only the
	// time during which the cluster had a leader.
	mt := &tx.changes.Meta
	mt.Index, mt.Term = e.Index, e.Term
	if !beginsTerm(e.Entry) {
		mt.Uptime += max(0, int64(e.Time-mt.Now))
	}
	mt.Now = max(mt.Now, e.Time)
	tx.now = mt.Now
	// The new state hash covers the previous one, this entry's index and time, and what each rule adds to tx.effects.
	tx.effects.Reset()
	tx.effect(mt.StateHash, e.Index, uint64(mt.Now))
	results := make([]command.Result, len(e.Commands))
	// A new run's internal id contains the position of its command. If a command creates further runs, these take the
	// positions after the last command.
	tx.freePosition = len(e.Commands)
	for i, c := range e.Commands {
		r, err := applyCommand(tx, i, c)
		if err == nil {
			err = reconcileCalls(tx) // updates the child runs that the command has affected, and stops them if necessary
		}
		if err != nil {
			panic(fmt.Errorf("fsm: command %d of index %d, term %d: %w", i, e.Index, e.Term, err))
		}
		r.Index = e.Index
		// A run's own state does not show a pause of its agent or a full concurrency limit. Add these reasons to wait to the result.
		state.ShowPause(tx.state, r.Run)
		tx.state.OpenRuns.ShowLimit(r.Run)
		tx.state.OpenRuns.ShowConcurrency(r.Run, tx.state.Agents.Load())
		if r.Refusal != nil {
			tx.effects.WriteString(r.Refusal.Code())
			if errors.Is(r.Refusal, event.ErrRunDeleted) {
				tx.state.Deletions.Add(1) // the refused command can have brought events of that run to disk, so they must be erased
			}
		}
		results[i] = r
	}
	// The entry has added to the change feed, so the feed's new head goes into the state hash.
	if tx.wake.Changes {
		tx.effect(uint64(mt.Changes.First), uint64(mt.Changes.Tail), mt.Changes.Chain)
	}
	mt.StateHash = tx.effects.Sum64()
	mt.Streams = tx.state.StreamNames.Proof() // the count and the checksum of the names of plain streams
	return results
}

// beginsTerm reports whether the entry is the first one of a new leader. The time before it does not count, because
// there was no leader.
func beginsTerm(e command.Entry) bool {
	for _, c := range e.Commands {
		if _, ok := c.(command.LeaderStart); ok {
			return true
		}
	}
	return false
}
