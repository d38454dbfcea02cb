package projection

import (
	"bytes"
	"slices"

	"github.com/runlog/runlog/event"
)

// Statistics adds up the [Tally] of many runs: runs by status, calls and durations by tool, and tokens by model. Only one
// goroutine can use it.
//
// A call counts in the run that has made it, with its last outcome and duration. So the statistics of two periods add up. A run
// that streams an open call again without resuming an interrupt counts as making it. Otherwise the calls of every run could
// belong to earlier ones, which a request would have to read.
//
// The first [event.MaxStatsRows] tools and models get rows of their own. All further ones count in a row for the rest.
type Statistics struct {
	runs  map[event.Status]uint64
	tools toolCounts
	usage modelSums
	// threads has the runs that came through Add and AddLateResults, the newest first. Older ones may still follow.
	threads map[event.ThreadID][]ThreadTally
}

// NewStatistics returns the statistics of no runs.
func NewStatistics() *Statistics {
	return &Statistics{
		runs: map[event.Status]uint64{
			event.StatusRunning: 0, event.StatusCompleted: 0, event.StatusWaiting: 0,
			event.StatusCancelled: 0, event.StatusFailed: 0, event.StatusLost: 0,
		},
	}
}

// AddRun adds the status and the tokens of a run. Its calls come with [Statistics.AddCalls].
func (s *Statistics) AddRun(t *Tally, status event.Status) {
	s.runs[status]++
	for i := range t.Bill.Items {
		u := t.Bill.Items[i].Usage()
		if len(s.usage.rows) >= event.MaxStatsRows && !s.usage.has(&u) {
			u = asRest(u)
		}
		s.usage.add(u)
	}
}

// HasRow reports whether the tokens of a model have a row of their own.
func (s *Statistics) HasRow(u *event.ModelUsage) bool { return !u.Rest && s.usage.has(u) }

// Size estimates the bytes of the tools and models in a response.
func (s *Statistics) Size() int { return s.tools.bytes + s.usage.bytes }

// AddCalls adds the calls of one thread. Its runs come in the order of their creation.
func (s *Statistics) AddCalls(thread []ThreadTally) { s.tools.addThread(thread) }

// Add is [Statistics.AddRun] and [Statistics.AddCalls] for a caller that has one run at a time. The newest run must come first. The
// calls of an imported run count with their recorded durations.
func (s *Statistics) Add(t *Tally, thread event.ThreadID, status event.Status, imported bool) {
	s.AddRun(t, status)
	put(&s.threads, thread, append(s.threads[thread], ThreadTally{Tally: t.Clone(), Counted: true, Imported: imported}))
}

// AddLateResults is [Statistics.Add] for a run that does not count, but tells what has become of the calls of earlier runs. It
// does nothing directly after Add for the same run.
func (s *Statistics) AddLateResults(t *Tally, thread event.ThreadID) {
	runs := s.threads[thread]
	if last := len(runs) - 1; last < 0 || !runs[last].Counted || !bytes.Equal(runs[last].EncodeCounts(), t.EncodeCounts()) {
		put(&s.threads, thread, append(runs, ThreadTally{Tally: t.Clone()}))
	}
}

// Stats returns the runs, the tools and the usage.
func (s *Statistics) Stats() event.Stats {
	tools := s.tools
	if len(s.threads) > 0 {
		tools = tools.clone()
	}
	for _, runs := range s.threads { // in any order: only sums and sorted lists come of it
		oldestFirst := slices.Clone(runs)
		slices.Reverse(oldestFirst)
		tools.addThread(oldestFirst)
	}
	out := event.Stats{Runs: s.runs, Tools: tools.sorted(), Usage: append([]event.ModelUsage{}, s.usage.rows...)}
	slices.SortFunc(out.Usage, event.ModelUsage.Compare)
	return out
}
