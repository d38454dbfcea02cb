package projection

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/chat"
)

// A call can span several runs: one makes it, and later ones decide about it, stream it again or give it its result. This file
// follows the calls of a thread through the tallies of its runs, as the tool history does through their events.

// ThreadTally is the tally of one run among those of its thread.
type ThreadTally struct {
	*Tally
	// Counted says that the calls that this run has made count: see [Statistics]. Any other run only tells what has become of them, and which
	// calls of later runs are not new.
	Counted bool
	// Imported makes the recorded durations count, because the times of the log are those of the import.
	Imported bool
	// Settled replaces Tally and Counted for a settled run whose calls are counted already.
	Settled []SettledCall

	// [Statistics.AddCalls] sets how many calls count in this run, and how many of them have failed.
	CountedCalls, CountedFailures uint64
}

// followedCall is a call of a thread.
type followedCall struct {
	name      string
	compared  string // see [TalliedCall.comparedName]
	madeIn    int    // the index of the run that has made it
	run       int    // the index of the last run that has streamed it
	resultRun int    // that of the run with its newest result, or -1
	ms        int64  // negative: unknown
}

// callFollower follows the calls of one thread. The zero value is ready for use.
type callFollower struct {
	calls    []followedCall
	newest   map[CallKey]int     // the index in calls of the newest call with each id
	outcomes outcomeTracker[int] // by the index in calls
	used     []int               // the calls that the last followed run has made or continued, some of them repeatedly
}

// follow adds the next run of the thread. n grows from run to run.
func (f *callFollower) follow(n int, run ThreadTally) {
	f.used = append(f.used[:0], f.outcomes.beginRun(run.decisions)...)
	// A late result comes before the run's own call with its id, which is then a new call.
	for _, late := range run.Late {
		f.addLateResult(n, late)
	}
	for i := range run.Calls {
		f.addCall(n, run, i)
	}
	end := withCalls(&run.end, func(key CallKey) (int, bool) {
		if call, known := f.newest[key]; known {
			return call, true
		}
		return -1, false
	})
	f.outcomes.endRun("", &end)
}

func (f *callFollower) addLateResult(run int, late LateResult) {
	i, known := f.newest[late.Call]
	if !known {
		return
	}
	// A result in a list can be mere history. An event can replace any result but a success.
	c, facts := &f.calls[i], f.outcomes.facts(i)
	if c.resultRun >= 0 && (!late.Streamed || facts.result.isSuccess() && c.resultRun != run) {
		return
	}
	facts.setResult(late.kind, c.resultRun == run)
	c.resultRun, f.used = run, append(f.used, i)
	if late.Timed {
		c.ms = late.TookMs
	} else if late.Interrupted {
		c.ms = -1
	}
}

// addCall adds the call with the index i in its run, unless it continues a call of an earlier run.
func (f *callFollower) addCall(n int, run ThreadTally, i int) {
	made, key := &run.Calls[i], run.keyOf(i)
	at, known := f.newest[key]
	isOpen := known && f.calls[at].resultRun < 0 && f.calls[at].run != n
	if isOpen && run.hasID(i) && !namesOtherTool(f.calls[at].compared, made.comparedName()) {
		f.outcomes.resume(at)
		if !run.Resumes() {
			f.calls[at].madeIn = n
		}
	} else {
		if isOpen {
			f.outcomes.abandon(at)
		}
		at = len(f.calls)
		f.calls = append(f.calls, followedCall{madeIn: n, resultRun: -1})
		put(&f.newest, key, at)
		f.outcomes.begin(at)
	}
	c := &f.calls[at]
	f.used = append(f.used, at)
	c.name, c.compared, c.run, c.ms = made.Name, made.comparedName(), n, made.duration(run.Imported)
	if made.result != noResult {
		f.outcomes.facts(at).setResult(made.result, false)
		c.resultRun = n
	}
}

// hasID reports whether the call with an index has an id of its producer. One without an id belongs to its run alone.
func (t *Tally) hasID(i int) bool { return i < len(t.Started) && t.Started[i] != 0 }

func (t *Tally) keyOf(i int) CallKey {
	if t.hasID(i) {
		return t.Started[i]
	}
	return t.Calls[i].Waiting
}

func (c *TalliedCall) duration(imported bool) int64 {
	if imported {
		return c.RecordedMs
	}
	return c.LoggedMs
}

// toolCounts are the statistics of calls, by their tool. The zero value has no calls.
type toolCounts struct {
	byName map[string]*toolStatistics
	rest   toolStatistics // of the tools for which byName has no room
	bytes  int            // the estimated size of the rows
}

type toolStatistics struct {
	event.ToolStats
	durations []int64
}

// addThread counts the calls of a thread's runs, which come in the order of their creation.
func (tools *toolCounts) addThread(runs []ThreadTally) {
	// Most threads need no follower, and its maps would cost more than the rest of their statistics.
	if !slices.ContainsFunc(runs, func(run ThreadTally) bool { return run.Tally != nil && run.AwaitsLaterRuns() }) {
		for n := range runs {
			run := &runs[n]
			for i := 0; run.Counted && i < len(run.Calls); i++ {
				tools.add(run, run.Calls[i].Name, event.CallSucceeded, run.Calls[i].duration(run.Imported))
			}
		}
		return
	}
	var follower callFollower
	for n, run := range runs {
		if run.Tally == nil {
			follower.followSettled(n, run.Settled)
		} else {
			follower.follow(n, run)
		}
	}
	for i, c := range follower.calls {
		if run := &runs[c.madeIn]; run.Counted {
			tools.add(run, c.name, follower.outcomes.outcome(i), c.ms)
		}
	}
}

// rowOf returns the statistics in which the calls of a tool count.
func (tools *toolCounts) rowOf(name string) *toolStatistics {
	if tool := tools.byName[name]; tool != nil {
		return tool
	}
	if len(tools.byName) == event.MaxStatsRows {
		tools.rest.Rest = true
		return &tools.rest
	}
	tool := &toolStatistics{Name: name}
	put(&tools.byName, name, tool)
	tools.bytes += chat.Overhead + len(name)
	return tool
}

func (tools *toolCounts) add(run *ThreadTally, name string, outcome event.CallOutcome, ms int64) {
	tool := tools.rowOf(name)
	tool.Calls++
	run.CountedCalls++
	switch outcome {
	case event.CallFailed:
		tool.Failed++
		run.CountedFailures++
	case event.CallInterrupted:
		tool.Interrupted++
	case event.CallDenied:
		tool.Denied++
	}
	if ms >= 0 {
		tool.durations = append(tool.durations, ms)
	}
}

func (tools *toolCounts) clone() toolCounts {
	copied := toolCounts{rest: tools.rest.clone(), bytes: tools.bytes}
	for name, tool := range tools.byName { // in any order
		put(&copied.byName, name, new(tool.clone()))
	}
	return copied
}

func (tool *toolStatistics) clone() toolStatistics {
	return toolStatistics{tool.ToolStats, slices.Clone(tool.durations)}
}

func (tool *toolStatistics) result() event.ToolStats {
	slices.Sort(tool.durations)
	tool.P50Ms, tool.P99Ms = Percentile(tool.durations, 50), Percentile(tool.durations, 99)
	return tool.ToolStats
}

// sorted returns the tools, the most called first.
func (tools *toolCounts) sorted() []event.ToolStats {
	all := []event.ToolStats{}
	for _, tool := range tools.byName { // sorted below
		all = append(all, tool.result())
	}
	if tools.rest.Calls > 0 {
		all = append(all, tools.rest.result())
	}
	slices.SortFunc(all, event.ToolStats.Compare)
	return all
}

// Percentile returns the smallest value that is at least as large as p percent of the values, or nil if there are none.
func Percentile(sorted []int64, p int) *int64 {
	if len(sorted) == 0 {
		return nil
	}
	return new(sorted[(len(sorted)*p+99)/100-1])
}
