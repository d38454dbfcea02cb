package projection

import (
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/chat"
)

// Run A calls "refund", which fails, and the retry B pays it. Lists then show one call and no failure for A, for B and for their
// thread, as the tool histories do. This file computes these numbers from the tallies of the runs.

// CallCounts is how many calls a run or a thread has, and how many of them have the outcome [event.CallFailed].
type CallCounts struct{ Calls, Failed uint64 }

// SetIn replaces the counts of a summary.
func (c CallCounts) SetIn(s *event.Summary) { s.ToolCalls, s.FailedToolCalls = c.Calls, c.Failed }

// ThreadCalls follows the calls of a thread through its runs. The zero value has no runs.
type ThreadCalls struct {
	follower callFollower
	byRun    map[event.RunID][]int // the calls that each run has made or continued. A list never changes
	// withdrawn has the calls that a retry has removed from the conversation. They count only for their own runs.
	withdrawn map[int]bool
}

// Add adds the next run, in the order of creation.
func (t *ThreadCalls) Add(run event.RunID, tally *Tally) {
	for _, key := range tally.withdrawn {
		if call, isKnown := t.follower.newest[key]; isKnown {
			put(&t.withdrawn, call, true)
			delete(t.follower.newest, key)
		}
	}
	if !tally.ConcernsCalls() {
		return
	}
	t.follower.follow(len(t.byRun), ThreadTally{Tally: tally})
	put(&t.byRun, run, slices.Compact(slices.Sorted(slices.Values(t.follower.used))))
}

// Clone returns a copy to which other runs can be added.
func (t *ThreadCalls) Clone() *ThreadCalls {
	f := &t.follower
	follower := callFollower{calls: slices.Clone(f.calls), newest: maps.Clone(f.newest), outcomes: f.outcomes.clone()}
	return &ThreadCalls{follower, maps.Clone(t.byRun), maps.Clone(t.withdrawn)}
}

// Size estimates the memory in bytes.
func (t *ThreadCalls) Size() int {
	return chat.Overhead * (2*len(t.follower.calls) + len(t.follower.outcomes.requests) + len(t.byRun))
}

// OfThread counts each call of the thread once.
func (t *ThreadCalls) OfThread() (counts CallCounts) {
	for call := range t.follower.calls {
		if !t.withdrawn[call] {
			counts.add(t.follower.outcomes.outcome(call))
		}
	}
	return counts
}

// OfRun counts the calls that a run has made or continued. It returns false if no such run concerns any call.
func (t *ThreadCalls) OfRun(run event.RunID) (counts CallCounts, isKnown bool) {
	calls, isKnown := t.byRun[run]
	for _, call := range calls {
		counts.add(t.follower.outcomes.outcome(call))
	}
	return counts, isKnown
}

func (c *CallCounts) add(outcome event.CallOutcome) {
	if c.Calls++; outcome == event.CallFailed {
		c.Failed++
	}
}
