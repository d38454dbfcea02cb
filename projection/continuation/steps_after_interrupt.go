package continuation

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/projection"
)

// A run can resume an interrupt, start the approved tool, and then fail. The interrupt opens again, and another run resumes it: the
// "present" run. That run must not repeat the tool's effect. This file finds the steps of the earlier runs, so that it can continue them.
//
// An earlier run counts if it has resumed an interrupt and did not finish, and if the present run resumes that interrupt or has it
// pending on its branch. The result has each tool step that began after the interrupt, for a tool call of an older run.
//
// A tool step has the name tool:CALL_ID or execute:CALL_ID. The second kind is for a framework that may still change the tool's
// output, so the value of such a step never becomes the call's result.
//
// A decision is the status and the payload with which a run resumes an interrupt. What happens to a tool depends on whether the
// present run has the same decision as the earlier one:
//
//   - The same decision, such as "yes" twice: if the tool has failed, and no step of its scope began after that, the result
//     leaves the failure out. So the tool runs again with its old idempotency key.
//   - Another decision, or none: if the tool has no outcome, the result records it as interrupted. So it never runs after a "no".
//
// If interrupts name the tool call, only the decisions on these are compared. Otherwise all decisions are, as they are for steps
// outside tools.

// MaxBytes limits the JSON of the records and events in a result.
const MaxBytes = 64 << 20

// Run is a run of the thread.
type Run struct {
	ID event.RunID
	// Follows is the run before this one on its branch, or nil; see [event.ScopeBranch].
	Follows            *Run
	Status             event.Status
	StartedAt, EndedAt event.Time
	Tail               event.Offset
	// Resumes says that the run has resumed an interrupt.
	Resumes bool
	// First is set only for a retry: the id of the original run, before all retries. The idempotency keys of the retry's steps
	// are computed from that id.
	First event.RunID
	// HostsDied says that the cluster has ended the run after the death of its last host.
	HostsDied bool
	// TimedOut says that the cluster has ended the run because its time was over.
	TimedOut bool
	// Forced says that the run is a retry with force.
	Forced bool
	// KeepsOutcomes says that the run began at [command.LevelSafeDefaults] or later. Only such a run gets [event.EarlierStep.Kept].
	KeepsOutcomes bool
}

// Log gives access to the events of a thread.
type Log interface {
	// Read calls f with the run's events, beginning at offset from, until f returns false. Step records have their
	// content.
	Read(r *Run, from event.Offset, f func(event.Record) bool) error
	// Transcript returns the transcript of the branch that ends with the run.
	Transcript(r *Run) (projection.Fold, error)
}

// Find returns the steps that the run present continues. runs are runs of its thread in order of creation, and include
// present. They may begin after a completed run, if no interrupt of an older run was open when present started.
//
// If the result would be larger than [MaxBytes], the error is an *[event.TooLarge].
func Find(log Log, runs []*Run, present *Run) (reads.EarlierSteps, error) {
	history, err := readInterruptHistory(log, runs, present)
	if err != nil {
		return reads.EarlierSteps{}, err
	}
	// A journal has the step records of one run.
	var journals []*journal
	for _, r := range history.runsSinceInterrupts() {
		j, err := readJournal(log, r)
		if err != nil {
			return reads.EarlierSteps{}, err
		}
		journals = append(journals, j)
	}
	history.markReplayed(journals)
	steps, err := findTools(log, history, journals)
	if err != nil {
		return reads.EarlierSteps{}, err
	}
	kept, err := findKeptOutcomes(log, history, journals, runs)
	if err != nil {
		return reads.EarlierSteps{}, err
	}
	found, err := render(log, append(steps, findOtherSteps(history, journals)...), kept)
	for _, j := range journals {
		if j.isReplayed {
			found.Replayed = append(found.Replayed, j.run.ID)
		}
	}
	return found, err
}

// findOtherSteps returns the steps outside tools. No tool call identifies them, only their name. So it takes them only from runs with
// the same decisions as the present run, because only there the same name means the same step.
func findOtherSteps(history *interruptHistory, journals []*journal) (steps []*step) {
	byName := map[string]*step{}
	for _, j := range journals {
		if !history.wasReopened(j.run) || !history.sameDecisions(j.run) {
			continue
		}
		ofRun := map[string][]*record{}
		for _, r := range j.records {
			// Skip the records of the kind cancel, and all that belongs to a tool, which findTools handles.
			if r.kind == cancel || j.inTool(r.name) {
				continue
			}
			// Only a begin record creates a step, because LangGraph stores its state in records without a begin.
			if byName[r.name] == nil && r.kind == begin {
				byName[r.name] = &step{}
				steps = append(steps, byName[r.name])
			}
			ofRun[r.name] = append(ofRun[r.name], r)
		}
		for name, records := range ofRun { // in any order: each name has its own step
			if s := byName[name]; s != nil {
				s.parts = append(s.parts, part{run: j.run, name: name, records: records, sameDecision: true})
			}
		}
	}
	return steps
}

// failed reports whether the run has ended without success. The interrupts that it has resumed then open again.
func (r *Run) failed() bool {
	return slices.Contains([]event.Status{event.StatusFailed, event.StatusCancelled, event.StatusLost}, r.Status)
}

// branch returns the run and all runs that it follows.
func (r *Run) branch() map[*Run]bool {
	runs := map[*Run]bool{}
	for ; r != nil && !runs[r]; r = r.Follows { // parents can form a circle
		runs[r] = true
	}
	return runs
}
