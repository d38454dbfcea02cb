package earlier

import (
	"slices"

	"github.com/runlog/runlog/event"
)

// A retry continues a failed run with its step records, so that finished steps do not run again. A retry can fail too, so there is a
// "chain": the first failed run and its failed retries. This file goes through the runs of a chain, and collects what the next retry gets.
//
// The "note" of a retry is its options, stored in its first event. To "undo" a record means to leave it out, so that its step runs
// again. A retry from a chosen step drops what came after that step's start, which is the "cut".

// chainHistory is what a chain of failed runs has left for its retry. [readChain] reads the runs in order. After each run, it
// removes the records that the retry of that run did not get.
type chainHistory struct {
	records             []*retryRecord  // the records that the next run gets
	calls, results      map[string]bool // the tool calls that were made, and those with a result, by their ids
	hasSteps, usedTools bool            // the chain has stored a step record; it has an event of a tool call
	input               []byte          // of the first run
	bytes               int             // of all events
	timeline            timeline        // the whole history, also what retries have undone

	// These describe the run that was read last.
	note   event.RetryNote // the options of the retry that follows it
	thrown *exception      // what its agent has thrown, or nil
	// After a timeout, interruptedCall is the last tool call whose result is marked as interrupted. That call counts as having a
	// result only if a step record with its outcome follows.
	interruptedCall         string
	failure                 scopeFailure // the steps that have ended its agent
	cut                     Cut          // set if its retry starts from a chosen step (note.From)
	plan                    undoPlan     // marks the records to undo, and reports on them
	times                   hostTimes    // when each of its hosts has entered each scope
	openMessages, openCalls map[string]bool
	allMessages             map[string]bool // all messages that its agent has written
	chunked                 map[string]bool // messages that have no END. A finished step ends them
}

// readChainOfRetry is readChain for a retry that exists.
func readChainOfRetry(log Log, chain []*Run, retry *Run) (*chainHistory, error) {
	note, err := readNote(log, retry)
	if err != nil {
		return nil, err
	}
	return readChain(log, chain, note)
}

// readChain returns what the chain has left for its next retry. nextNote has the options of that retry.
func readChain(log Log, chain []*Run, nextNote event.RetryNote) (_ *chainHistory, err error) {
	history := &chainHistory{calls: map[string]bool{}, results: map[string]bool{}, chunked: map[string]bool{}, timeline: newTimeline()}
	for i, r := range chain {
		// The retry of r is the following run of the chain. For the last run, it is the next retry.
		history.note = nextNote
		if i+1 < len(chain) {
			history.note, err = readNote(log, chain[i+1])
		}
		before := len(history.records)
		if err == nil {
			err = history.read(log, r, i == 0)
		}
		if err != nil {
			return nil, err
		}
		// note.From is the step from which the retry starts, if one was chosen. Resumes says that the chain's first run has resumed
		// an interrupt.
		if history.note.From == "" {
			stalled := i > 0 && len(history.records) == before
			history.undo(r, stalled)
		} else if err := history.rewindToCut(chain[0].Resumes); err != nil {
			return nil, err
		}
	}
	return history, nil
}

// readNote returns the note in the first event of a retry.
func readNote(log Log, retry *Run) (note event.RetryNote, err error) {
	err = log.Read(retry, 0, func(e event.Record) bool {
		note = event.RetryNoteOf(e.Raw)
		return false
	})
	note.Forced = retry.Forced // the stored note lacks this option
	return note, err
}

// undo removes the records of the steps that the retry of r runs again. stalled says that r was itself a retry, and has stored no step.
func (history *chainHistory) undo(r *Run, stalled bool) {
	// Arrange the records as a tree of steps, and find the steps whose failures have made the agent throw. Retries from before
	// [event.LevelEndings] lack ByCause, and do not look for these causes.
	agent := agentScope(history.records, history.note)
	var causes []*stepCall
	if history.note.ByCause && history.thrown != nil {
		causes = agent.causes(*history.thrown)
		if len(causes) == 0 {
			// The exception names no step, so guess one. If a forced retry follows a stalled one, a failure of any kind can be
			// the cause.
			causes = agent.guessCause(*history.thrown, stalled && history.note.Forced)
		}
	}
	history.failure = scopeFailure{}
	agent.describeFailure(&history.failure, causes)
	history.plan = undoPlan{note: history.note, lackedHost: r.lackedHost()}
	// Mark the records that are undone. The last argument is the position of an outer failure that has cancelled the scope. The
	// agent is the outermost scope, so it gets never.position, which means none.
	history.plan.undo(agent, causes, never.position)
	// After a timeout, the causes are the steps that it has cut off: the open ones, except those that have lost a race.
	if r.TimedOut {
		history.failure.causes = slices.DeleteFunc(agent.openSteps(), func(name string) bool { return slices.Contains(history.plan.report.raceLosers, name) })
	}
	// A tool call whose outcome is undone no longer has a result.
	for _, rec := range history.records {
		if id, isTool := callOf(rec.name); isTool && rec.kind.isOutcome() {
			history.results[id] = history.results[id] && !rec.undone
		}
	}
	history.timeline.addRetry(history.records, history.openCalls)
	history.records = slices.DeleteFunc(history.records, func(rec *retryRecord) bool { return rec.undone })
}

// excerpt reads the content of the records, and the events to which they refer.
func (history *chainHistory) excerpt(log Log) (*excerpt, error) {
	var x excerpt
	for _, rec := range history.records {
		if err := x.wantRecord(rec.run, &rec.record); err != nil {
			return nil, err
		}
	}
	return &x, x.read(log)
}

// lackedHost reports whether the run has ended only because it had no host: it was lost, or its hosts died before any timeout.
func (r *Run) lackedHost() bool { return r.Status == event.StatusLost || r.HostsDied && !r.TimedOut }
