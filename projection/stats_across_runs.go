package projection

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
)

// Statistics adds up the [Tally] of many runs: runs by status, calls and durations by tool, and tokens by model. Only one
// goroutine can use it.
type Statistics struct {
	runs        map[event.Status]uint64
	tools       map[string]*toolStatistics
	usage       map[modelKey]*event.ModelUsage
	lateResults map[threadCall][]LateResult // results whose call has not been added yet, the newest first
}

type toolStatistics struct {
	event.ToolStats
	durations []int64
}

type threadCall struct {
	thread event.ThreadID
	call   CallKey
}

// NewStatistics returns the statistics of no runs.
func NewStatistics() *Statistics {
	return &Statistics{
		runs: map[event.Status]uint64{
			event.StatusRunning: 0, event.StatusCompleted: 0, event.StatusWaiting: 0,
			event.StatusCancelled: 0, event.StatusFailed: 0, event.StatusLost: 0,
		},
		tools: make(map[string]*toolStatistics), usage: make(map[modelKey]*event.ModelUsage), lateResults: make(map[threadCall][]LateResult),
	}
}

// Add adds a run. The newest run must come first. The calls of an imported run count with their recorded durations.
// The thread matters only if the run has a call without a result ([Tally.Waits]).
func (s *Statistics) Add(t *Tally, thread event.ThreadID, status event.Status, imported bool) {
	s.runs[status]++
	for _, c := range t.Calls {
		// Waiting is the call's key if the call has no result in its own run. A later run of the thread can have one, as after
		// an approval. The call takes the oldest such result that is left, which is the last of the list.
		if c.Waiting != 0 {
			key := threadCall{thread, c.Waiting}
			if late := s.lateResults[key]; len(late) > 0 {
				oldest := late[len(late)-1]
				s.lateResults[key] = late[:len(late)-1]
				c.Failed, c.Interrupted = oldest.Failed, oldest.Interrupted
				if oldest.Timed {
					c.LoggedMs, c.RecordedMs = oldest.TookMs, oldest.TookMs
				}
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

// AddLateResults records the results that a run has for the calls of earlier runs. Call it before these runs are added,
// and for the newest run first. The run itself need not be added.
func (s *Statistics) AddLateResults(t *Tally, thread event.ThreadID) {
	for _, late := range slices.Backward(t.Late) {
		key := threadCall{thread, late.Call}
		s.lateResults[key] = append(s.lateResults[key], late)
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
