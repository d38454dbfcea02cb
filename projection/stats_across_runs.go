package projection

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
)

// Statistics adds up the [Tally] of many runs: runs by status, calls and durations by tool, and tokens by model. Only one
// goroutine can use it.
type Statistics struct {
	runs     map[event.Status]uint64
	tools    map[string]*toolStatistics
	usage    map[modelKey]*event.ModelUsage
	nextUses map[event.ThreadID]map[CallKey]nextUse
}

type toolStatistics struct {
	event.ToolStats
	durations []int64
}

// nextUse is what the later runs do first with a call that an older run has left without a result.
type nextUse struct {
	result        LateResult
	streamedAgain bool
}

// NewStatistics returns the statistics of no runs.
func NewStatistics() *Statistics {
	return &Statistics{
		runs: map[event.Status]uint64{
			event.StatusRunning: 0, event.StatusCompleted: 0, event.StatusWaiting: 0,
			event.StatusCancelled: 0, event.StatusFailed: 0, event.StatusLost: 0,
		},
		tools: make(map[string]*toolStatistics), usage: make(map[modelKey]*event.ModelUsage),
		nextUses: make(map[event.ThreadID]map[CallKey]nextUse),
	}
}

// Add adds a run. The newest run must come first. The calls of an imported run count with their recorded durations.
// The thread matters only if the run has a call without a result ([Tally.Waits]).
//
// A call that several runs have streamed counts in the last of them. So the statistics of two periods add up.
func (s *Statistics) Add(t *Tally, thread event.ThreadID, status event.Status, imported bool) {
	s.runs[status]++
	for _, c := range t.Calls {
		if next, ok := s.takeNextUse(thread, c.Waiting); next.streamedAgain {
			continue
		} else if ok {
			c.Failed, c.Interrupted = next.result.Failed, next.result.Interrupted
			if next.result.Timed {
				c.LoggedMs, c.RecordedMs = next.result.TookMs, next.result.TookMs
			}
		}
		s.addCall(&c, imported)
	}
	for _, u := range t.Usage {
		key := modelKey{u.Provider, u.Model}
		if sum := s.usage[key]; sum != nil {
			AddUsage(sum, u)
		} else {
			s.usage[key] = new(u)
		}
	}
}

// takeNextUse removes and returns the next use of a call that waits. call is 0 if it has its result.
func (s *Statistics) takeNextUse(thread event.ThreadID, call CallKey) (next nextUse, ok bool) {
	if call != 0 {
		next, ok = s.nextUses[thread][call]
		delete(s.nextUses[thread], call)
	}
	return next, ok
}

// AddLateResults records what a run can mean for the calls of earlier runs: its results for them, and the calls that it streams. Call
// it before these runs are added, and for the newest run first. The run itself need not be added.
func (s *Statistics) AddLateResults(t *Tally, thread event.ThreadID) {
	if t.beginsThread {
		delete(s.nextUses, thread)
		return
	}
	if len(t.Started)+len(t.Late) == 0 {
		return
	}
	nextUses := s.nextUses[thread]
	if nextUses == nil {
		nextUses = make(map[CallKey]nextUse)
		s.nextUses[thread] = nextUses
	}
	for _, call := range t.Started {
		nextUses[call] = nextUse{streamedAgain: true}
	}
	// A late result comes before the run's own call with its id, which is then a new call.
	for _, late := range slices.Backward(t.Late) {
		nextUses[late.Call] = nextUse{result: late}
	}
}

func (s *Statistics) addCall(c *TalliedCall, imported bool) {
	tool := s.tools[c.Name]
	if tool == nil {
		tool = &toolStatistics{ToolStats: event.ToolStats{Name: c.Name}}
		s.tools[c.Name] = tool
	}
	tool.Calls++
	if c.Failed {
		tool.Failed++
	}
	if c.Interrupted {
		tool.Interrupted++
	}
	// LoggedMs is the call's duration by the times of the log. In an imported run, those are the times of the import, so the
	// timestamps in the events count instead (RecordedMs). A negative duration is unknown.
	ms := c.LoggedMs
	if imported {
		ms = c.RecordedMs
	}
	if ms >= 0 {
		tool.durations = append(tool.durations, ms)
	}
}

// Stats returns the runs, the tools and the usage.
func (s *Statistics) Stats() event.Stats {
	out := event.Stats{Runs: s.runs, Tools: []event.ToolStats{}, Usage: []event.ModelUsage{}}
	for _, tool := range s.tools { // sorted below
		slices.Sort(tool.durations)
		tool.P50Ms, tool.P99Ms = percentile(tool.durations, 50), percentile(tool.durations, 99)
		out.Tools = append(out.Tools, tool.ToolStats)
	}
	slices.SortFunc(out.Tools, func(a, b event.ToolStats) int {
		return cmp.Or(cmp.Compare(b.Calls, a.Calls), cmp.Compare(a.Name, b.Name))
	})
	for _, u := range s.usage {
		out.Usage = append(out.Usage, *u)
	}
	slices.SortFunc(out.Usage, func(a, b event.ModelUsage) int {
		return cmp.Or(cmp.Compare(b.InputTokens+b.OutputTokens, a.InputTokens+a.OutputTokens),
			cmp.Compare(a.Provider, b.Provider), cmp.Compare(a.Model, b.Model))
	})
	return out
}

// percentile returns the smallest value that is at least as large as p percent of the values, or nil if there are none.
func percentile(sorted []int64, p int) *int64 {
	if len(sorted) == 0 {
		return nil
	}
	return new(sorted[(len(sorted)*p+99)/100-1])
}
