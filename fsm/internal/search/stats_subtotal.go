package search

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// subtotal adds up the runs of one interval or of one group.
type subtotal struct {
	runs               []uint64 // by the index in stored.Statuses
	queued             uint64
	calls, failedCalls uint64
	tokens             event.Tokens
	cost               costSum
	durations          []int64
}

// subtotals are the interval and the group of a run. Each is nil if the run has none.
type subtotals [2]*subtotal

// addRun adds all but the calls, which are known only with the later runs of the thread. It also adds the run to pricing.
func (all subtotals) addRun(r *foundRun, tally *projection.Tally, pricing *pricing) {
	cost := pricing.addRun(tally, r.startedAt)
	for _, s := range all {
		if s == nil {
			continue
		}
		if s.runs == nil {
			s.runs = make([]uint64, len(stored.Statuses))
		}
		s.runs[stored.NumberOf(stored.Statuses, r.status)]++
		s.tokens = s.tokens.Plus(tally.Bill.Tokens())
		pricing.addTo(&s.cost, cost)
		if ms, isKnown := r.duration(tally.EndedAt); isKnown && r.status != event.StatusRunning && tally.EndedAt != 0 {
			s.durations = append(s.durations, ms)
		}
	}
}

// addQueued counts an open run that has no host.
func (all subtotals) addQueued() {
	for _, s := range all {
		if s != nil {
			s.queued++
		}
	}
}

// addCalls adds the calls of a run that has passed [projection.Statistics.AddCalls].
func (all subtotals) addCalls(run *projection.ThreadTally) {
	for _, s := range all {
		if s != nil {
			s.calls += run.CountedCalls
			s.failedCalls += run.CountedFailures
		}
	}
}

func (s *subtotal) result(pricing *pricing) event.Subtotal {
	runs := make(map[event.Status]uint64, len(stored.Statuses))
	for _, status := range stored.Statuses {
		runs[status] = 0
	}
	for i, n := range s.runs {
		runs[stored.Statuses[i]] = n
	}
	slices.Sort(s.durations)
	return event.Subtotal{
		Runs: runs, Queued: s.queued, ToolCalls: s.calls, FailedToolCalls: s.failedCalls, Cost: pricing.estimate(&s.cost),
		Tokens: s.tokens, TokensIncomplete: s.cost.lacksTokens,
		P50Ms: projection.Percentile(s.durations, 50), P99Ms: projection.Percentile(s.durations, 99),
	}
}
