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
	hasSteps, usedTools bool
	input               []byte // of the first run
	bytes               int    // of all events
	timeline            timeline

	// These are of the last run.
	note                    event.RetryNote // the options of its retry
	thrown                  *exception      // by its agent
	interruptedCall         string          // the last call with an interrupted result. After a timeout, that result counts only with a record
	failure                 scopeFailure
	cut                     Cut // if the note has From
	plan                    undoPlan
	times                   hostTimes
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

// readChain returns what the chain has left for its next retry. last has the options of that retry.
func readChain(log Log, chain []*Run, last event.RetryNote) (_ *chainHistory, err error) {
	history := &chainHistory{calls: map[string]bool{}, results: map[string]bool{}, chunked: map[string]bool{}, timeline: newTimeline()}
	for i, r := range chain {
		history.note = last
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
	note.Forced = retry.Forced
	return note, err
}

// undo removes the records of the steps that the retry of r runs again. stalled says that r was itself a retry, and has stored no step.
func (history *chainHistory) undo(r *Run, stalled bool) {
	agent := agentScope(history.records, history.note)
	var causes []*stepCall
	if history.note.ByCause && history.thrown != nil {
		causes = agent.causes(*history.thrown)
		if len(causes) == 0 {
			causes = agent.hiddenCause(*history.thrown, stalled && history.note.Forced)
		}
	}
	history.failure = scopeFailure{}
	agent.describeFailure(&history.failure, causes)
	history.plan = undoPlan{note: history.note, lackedHost: r.lackedHost()}
	history.plan.undo(agent, causes, never.position)
	if r.TimedOut { // the causes are then the steps that the timeout has cut off
		history.failure.causes = slices.DeleteFunc(agent.openSteps(), func(name string) bool { return slices.Contains(history.plan.report.outrun, name) })
	}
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

// lackedHost reports whether the run has ended only because it had no host.
func (r *Run) lackedHost() bool { return r.Status == event.StatusLost || r.HostsDied && !r.TimedOut }
