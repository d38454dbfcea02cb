package projection

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
)

// Statistics adds up the [Tally] of many runs: runs by status, calls and durations by tool, and tokens by model. Only one
// goroutine can use it.
type Statistics struct {
	runs    map[event.Status]uint64
	tools   map[string]*toolStatistics
	usage   map[modelKey]*event.ModelUsage
	sequels map[event.ThreadID]map[CallKey]callSequel
}

type toolStatistics struct {
	event.ToolStats
	durations []int64
}

// callSequel is what the runs so far do first with a call that an older run has left without a result.
type callSequel struct {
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
		sequels: make(map[event.ThreadID]map[CallKey]callSequel),
	}
}

// Add adds a run. The newest run must come first. The calls of an imported run count with their recorded durations.
// The thread matters only if the run has a call without a result ([Tally.Waits]).
//
// A call that several runs have streamed counts in the last of them. So the statistics of two periods add up.
func (s *Statistics) Add(t *Tally, thread event.ThreadID, status event.Status, imported bool) {
	s.runs[status]++
	for _, c := range t.Calls {
		if sequel, ok := s.takeSequel(thread, c.Waiting); sequel.streamedAgain {
			continue
		} else if ok {
			c.Failed, c.Interrupted = sequel.result.Failed, sequel.result.Interrupted
			if sequel.result.Timed {
				c.LoggedMs, c.RecordedMs = sequel.result.TookMs, sequel.result.TookMs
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

// takeSequel removes and returns the sequel of a call that waits. call is 0 if it has its result.
func (s *Statistics) takeSequel(thread event.ThreadID, call CallKey) (sequel callSequel, ok bool) {
	if call != 0 {
		sequel, ok = s.sequels[thread][call]
		delete(s.sequels[thread], call)
	}
	return sequel, ok
}

// AddLateResults records what a run can mean for the calls of earlier runs: its results for them, and the calls that it streams. Call
// it before these runs are added, and for the newest run first. The run itself need not be added.
func (s *Statistics) AddLateResults(t *Tally, thread event.ThreadID) {
	if t.beginsThread {
		delete(s.sequels, thread)
		return
	}
	if len(t.Started)+len(t.Late) == 0 {
		return
	}
	sequels := s.sequels[thread]
	if sequels == nil {
		sequels = make(map[CallKey]callSequel)
		s.sequels[thread] = sequels
	}
	for _, call := range t.Started {
		sequels[call] = callSequel{streamedAgain: true}
	}
	// A late result comes before the run's own call with its id, which is then a new call.
	for _, late := range slices.Backward(t.Late) {
		sequels[late.Call] = callSequel{result: late}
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
