package continuation

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
)

// A retry continues a failed run with its step records. A retry can fail too, so there is a "chain": the first failed run and its
// failed retries. This file goes through the runs of a chain, and collects the records that the next retry gets.
//
// For example, in run 1 "fetch" succeeds and "charge" fails. Its retry, run 2, gets these records without the failure: that one is
// "undone". In run 2, "charge" succeeds and "ship" fails. Run 3 gets the records of both runs, without both failures. The log does
// not say what run 2 got, so that is decided again here, with the options and rules of run 2: its "note" ([retries.Note]).

// chainHistory is what a chain of failed runs has left for its retry.
type chainHistory struct {
	records  []*retryRecord // the records that the next run gets
	timeline timeline       // also has what retries have undone, for a retry that goes back to a chosen step
	hasSteps bool           // the chain has stored a step record
	input    []byte         // of the first run
	bytes    int            // of all events

	usedTools       bool            // the chain has an event of a tool call
	calls, results  map[string]bool // the tool calls that were made, and those with a result, by their ids
	interruptedCall string          // the last tool call that a timeout has interrupted

	// These describe the run that was read last, and the retry that follows it.
	output     runOutput
	thrown     *exception   // what its agent has thrown, or nil
	failure    scopeFailure // the steps that have ended its agent
	knowsCause bool         // the exception names these steps, so they are no guess
	note       retries.Note // of the retry
	plan       undoPlan     // what a normal retry undoes
	cut        Cut          // what a retry from a chosen step drops
}

// readChainOfRetry is readChain for a retry that exists.
func readChainOfRetry(log Log, chain []*Run, retry *Run) (*chainHistory, error) {
	note, err := readNote(log, retry)
	if err != nil {
		return nil, err
	}
	return readChain(log, chain, note)
}

// readChain returns what the chain has left for its next retry, which has nextNote.
func readChain(log Log, chain []*Run, nextNote retries.Note) (_ *chainHistory, err error) {
	history := &chainHistory{calls: map[string]bool{}, results: map[string]bool{}, timeline: newTimeline()}
	for i, r := range chain {
		isFirst, isLast := i == 0, i == len(chain)-1
		if isLast {
			history.note = nextNote
		} else if history.note, err = readNote(log, chain[i+1]); err != nil {
			return nil, err
		}
		recordsBefore := len(history.records)
		// This adds the run's step records to history.records.
		if err := history.read(log, r, isFirst); err != nil {
			return nil, err
		}
		if history.note.From != "" { // the user has chosen a step from which the retry starts
			if err := history.rewindToCut(chain[0].Resumes); err != nil {
				return nil, err
			}
			continue
		}
		stalled := !isFirst && len(history.records) == recordsBefore
		history.undoFailures(r, stalled)
	}
	return history, nil
}

// readNote returns the note in the first event of a retry.
func readNote(log Log, retry *Run) (note retries.Note, err error) {
	err = log.Read(retry, 0, func(e event.Record) bool {
		note = retries.NoteOf(e.Raw)
		return false
	})
	note.Forced = retry.Forced // the stored note lacks this option
	return note, err
}

// undoFailures removes the records of the steps that the retry of r runs again. stalled says that r was itself a retry, and has
// stored no step.
func (history *chainHistory) undoFailures(r *Run, stalled bool) {
	agent := agentScope(history.records, history.note) // the records as a tree of steps
	causes := history.causesOfException(agent, stalled)
	history.knowsCause = history.thrown != nil && len(agent.causes(*history.thrown)) > 0
	history.failure = scopeFailure{}
	agent.describeFailure(&history.failure, causes)

	history.plan = undoPlan{note: history.note, lackedHost: r.lackedHost()}
	history.plan.undo(agent, causes, noOuterFailure) // sets rec.undone
	if r.TimedOut {
		// The causes are the steps that the timeout has cut off. The agent no longer waited for the losers of races.
		hasLostRace := func(name string) bool { return slices.Contains(history.plan.report.raceLosers, name) }
		history.failure.causes = slices.DeleteFunc(agent.openSteps(), hasLostRace)
	}

	for _, rec := range history.records {
		if id, ok := rec.endsToolCall(); ok && rec.undone {
			history.results[id] = false
		}
	}
	// The timeline notes when the records were undone, because a retry from an earlier step can bring them back.
	history.timeline.addRetry(history.records, history.output.openCalls)
	history.records = slices.DeleteFunc(history.records, func(rec *retryRecord) bool { return rec.undone })
}

// causesOfException returns the steps whose failures have made the agent throw. Retries from before [command.LevelEndings] lack
// ByCause, and look for none.
func (history *chainHistory) causesOfException(agent *scope, stalled bool) []*stepCall {
	if !history.note.ByCause || history.thrown == nil {
		return nil
	}
	if causes := agent.causes(*history.thrown); len(causes) > 0 {
		return causes
	}
	if stalled && history.note.Forced { // the last retry has run nothing again, and the user insists
		return agent.lastSeenFailure()
	}
	return agent.guessCause(*history.thrown)
}
