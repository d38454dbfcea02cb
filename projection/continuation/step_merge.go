package continuation

import (
	"slices"

	"github.com/runlog/runlog/projection"
)

// If a run resumes an interrupt and fails, another run can resume it. So several runs can have worked on one step, such as an
// approved tool. This file merges their records into one list for the newest run, the "present" run. For example:
//
//	run A has             begin, failure
//	run B has             begin, success
//	the present run gets  begin, begin, success
//
// A failure that the agent has not handled comes here marked as "undone" (run_journal.go). It is left out, so that the step runs
// again. It stays only if the present run has another decision on the interrupt, such as a denial.

// step is one step over all runs that have worked on it.
type step struct {
	call  *projection.Call // only of a tool
	parts []part           // the oldest first
}

func (s *step) isTool() bool { return s.call != nil }

// part is what one run has stored about a step.
type part struct {
	run          *Run
	name         string // of the step in this run
	records      []*record
	sameDecision bool // the run had the same decision as the present run
}

// outcome returns the record with which the step itself has ended, or nil.
func (p *part) outcome() *record {
	for _, r := range slices.Backward(p.records) {
		if r.name == p.name && r.kind.isOutcome() {
			return r
		}
	}
	return nil
}

// add adds what one run has stored about a tool.
func (s *step) add(p part) {
	if len(s.parts) == 0 || s.parts[len(s.parts)-1].run != p.run {
		s.parts = append(s.parts, p)
		return
	}
	// The run has a second step for the same call. If the first one has failed, the agent has tried the call again. The second
	// step has its own idempotency key and records, so it replaces all earlier parts. Otherwise it is ignored.
	if first := s.parts[len(s.parts)-1].outcome(); first != nil && first.kind != success {
		s.parts = []part{p}
	}
}

// entry is a record that the present run gets.
type entry struct {
	*record
	part *part
}

// relativeName returns the record's name relative to the step, such as "/charge#1" for a step inside it. It is "" for the step's own records.
func (e entry) relativeName() string { return e.name[len(e.part.name):] }

// merge returns the records that the present run gets. The step and each step inside it keep at most one outcome: the first success, or
// else the last failure that is not undone. outcome is the outcome of the step itself, or nil.
func (s *step) merge() (entries []entry, outcome *entry) {
	outcomes := stepOutcomes{}
	for i := range s.parts {
		if outcomes.hasSuccess(stepItself) {
			break // later runs have only copied it
		}
		p := &s.parts[i]
		for _, e := range p.entries() {
			entries = append(entries, e)
			if e.kind.isOutcome() && !outcomes.hasSuccess(e.relativeName()) {
				outcomes[e.relativeName()] = e
			}
		}
		outcomes.dropRestartedIn(p)
	}
	entries = slices.DeleteFunc(entries, func(e entry) bool { return e.kind.isOutcome() && outcomes[e.relativeName()] != e })
	if e, ok := outcomes[stepItself]; ok {
		outcome = &e
	}
	return entries, outcome
}

// entries returns the records of the part, without the undone ones and without a cancel of the step itself.
func (p *part) entries() (entries []entry) {
	for _, r := range p.records {
		e := entry{r, p}
		isUndone := r.undone && p.sameDecision
		cancelsStep := r.kind == cancel && e.relativeName() == stepItself
		if !isUndone && !cancelsStep {
			entries = append(entries, e)
		}
	}
	return entries
}

// stepOutcomes has the outcome that counts for a step, and for each step inside it. The key is [entry.relativeName].
type stepOutcomes map[string]entry

// stepItself is the [entry.relativeName] of the step's own records.
const stepItself = ""

func (o stepOutcomes) hasSuccess(name string) bool {
	e, ok := o[name]
	return ok && e.kind == success
}

// dropRestartedIn removes an undone failure of an earlier run if the run of p has begun that step again, and has not ended it.
// The step then has no outcome, like any step that was cut off.
func (o stepOutcomes) dropRestartedIn(p *part) {
	open := map[string]bool{}
	for _, r := range p.records {
		if r.kind != cancel {
			open[entry{r, p}.relativeName()] = r.kind == begin
		}
	}
	for name, isOpen := range open { // in any order
		if old, ok := o[name]; ok && isOpen && old.undone {
			delete(o, name)
		}
	}
}

// mayContinue reports whether a step without an outcome may run again: all runs that have worked on it had the same
// decision as the present run.
func (s *step) mayContinue() bool {
	return !slices.ContainsFunc(s.parts, func(p part) bool { return !p.sameDecision })
}
