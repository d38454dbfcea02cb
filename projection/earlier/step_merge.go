package earlier

import (
	"slices"

	"github.com/runlog/runlog/projection"
)

// If a run resumes an interrupt and fails, the interrupt opens again, and another run can resume it. So several runs can have worked on
// one step, such as an approved tool. This file merges their step records into one list for the newest run, the "present" run.
//
// An outcome is the record with which a step ends. A failure that the agent has not handled, for example, is marked as "undone"
// ([journal.markUndone]): it is left out, so that the step runs again. This holds only if the user's decision on the interrupt is
// still the same. After another decision, the old failure stays.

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

// step is one step over all runs that have worked on it.
type step struct {
	call  *projection.Call // only of a tool
	parts []part           // the oldest first
}

// add adds what one run has stored about a tool. One run can have two tool steps for the same call, if its agent has tried a
// failed call again. The second step has its own idempotency key and records, so it replaces all earlier parts. If the first
// step has succeeded or has no outcome, the second one is ignored.
func (s *step) add(p part) {
	if len(s.parts) == 0 || s.parts[len(s.parts)-1].run != p.run {
		s.parts = append(s.parts, p)
	} else if before := s.parts[len(s.parts)-1].outcome(); before != nil && before.kind != success {
		s.parts = []part{p}
	}
}

// entry is a record that the present run gets.
type entry struct {
	*record
	part *part
}

// inner returns the record's name relative to the step, such as "/charge#1" for a step inside it. It is "" for the step's own records.
func (e entry) inner() string { return e.name[len(e.part.name):] }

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
			if e.kind.isOutcome() && !outcomes.hasSuccess(e.inner()) {
				outcomes[e.inner()] = e
			}
		}
		outcomes.dropRetriedIn(p)
	}
	entries = slices.DeleteFunc(entries, func(e entry) bool { return e.kind.isOutcome() && outcomes[e.inner()] != e })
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
		cancelsStep := r.kind == cancel && e.inner() == stepItself
		if !isUndone && !cancelsStep {
			entries = append(entries, e)
		}
	}
	return entries
}

// stepOutcomes has the outcome that counts for a step, and for each step inside it. The key is [entry.inner].
type stepOutcomes map[string]entry

// stepItself is the [entry.inner] of the step's own records.
const stepItself = ""

func (o stepOutcomes) hasSuccess(name string) bool {
	e, ok := o[name]
	return ok && e.kind == success
}

// dropRetriedIn removes an undone failure of an earlier run if the run of p has begun that step again, and has not ended it.
// The step then has no outcome, like any step that was cut off.
func (o stepOutcomes) dropRetriedIn(p *part) {
	open := map[string]bool{}
	for _, r := range p.records {
		if r.kind != cancel {
			open[entry{r, p}.inner()] = r.kind == begin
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
