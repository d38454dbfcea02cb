package continuation

import (
	"math"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// If a run resumes an interrupt and then fails, the interrupt opens again. The next run that resumes it, the "present" run, must know
// what the failed run has already done. This file finds the earlier runs that can have acted on the present run's interrupts. To do so,
// it reconstructs the thread's interrupts, and the decisions on them, as they were when the present run started.

// interrupt is an interrupt as one run has raised it. Several runs can use the same id.
type interrupt struct {
	raisedBy *Run
	callID   string // as in the events of raisedBy; empty if it names no call
	// repeats is the older interrupt with the same id that was still open, or nil. A decision on this interrupt closes both.
	repeats *interrupt
	closed  bool // a run that has not failed has resumed it, or it was replaced
}

// decision is an entry of "resume" in a run's input.
type decision struct {
	*interrupt
	id, status string
	payload    []byte
}

func (a decision) equals(b decision) bool {
	return a.status == b.status && equalJSON(a.payload, b.payload)
}

func (a decision) approves() bool {
	return a.status == string(event.InterruptResolved) && (string(a.payload) == "true" || isTrue(a.payload, "approved"))
}

// interruptHistory has the interrupts and decisions of a thread at the start of the present run.
type interruptHistory struct {
	present   *Run
	branch    map[*Run]bool         // the present run, the run that it follows in the conversation, and so on
	ended     []*Run                // before the start, in order of creation
	decisions map[*Run][]decision   // of these runs and of the present one, sorted by id
	byID      map[string]*interrupt // the newest interrupt with each id
	recent    map[*Run]bool         // the runs that have raised interrupts since the last completed run
	input     []byte                // of the present run
}

// readInterruptHistory repeats what the state machine did with the interrupts until the present run started. The state machine
// itself knows only the current status, and forgets an interrupt whose id is used again.
func readInterruptHistory(log Log, runs []*Run, present *Run) (*interruptHistory, error) {
	h := &interruptHistory{
		present: present, branch: present.branch(),
		decisions: map[*Run][]decision{}, byID: map[string]*interrupt{}, recent: map[*Run]bool{},
	}
	// The present run has started at the time of its first event. Without an event, all that has happened counts as earlier.
	start := event.Time(math.MaxInt64)
	err := log.Read(present, 0, func(r event.Record) bool {
		start, h.input = r.Time, slices.Clone(scan.Field(r.Raw, "input"))
		return false
	})
	if err != nil {
		return nil, err
	}
	at := slices.Index(runs, present)
	for i, r := range runs {
		// ended: r was over when the present run started. If the times are equal, the order of creation decides. Even a newer
		// run can be over by then, if the present run was created without its RUN_STARTED.
		ended := r.Status != event.StatusRunning && (r.EndedAt < start || r.EndedAt == start && i < at)
		if i == at || i > at && !ended {
			continue
		}
		if err := h.addRun(log, r, ended); err != nil {
			return nil, err
		}
	}
	h.decisions[present], err = readDecisions(log, present, h.byID)
	return h, err
}

// addRun applies the decisions and the interrupts of the thread's next run. ended says that it was over when the present run started.
func (h *interruptHistory) addRun(log Log, r *Run, ended bool) error {
	decisions, err := readDecisions(log, r, h.byID)
	if err != nil {
		return err
	}
	// A decision closes its interrupt, unless its run has failed: then the interrupt is open again.
	if !ended || !r.failed() {
		for _, d := range decisions {
			h.byID[d.id].close()
		}
	}
	if !ended {
		return nil
	}
	h.ended = append(h.ended, r)
	h.decisions[r] = decisions
	switch r.Status {
	// A later interrupt cannot repeat one from before a completed run: see [readInterrupts].
	case event.StatusCompleted:
		clear(h.recent)
	// This status means that r has ended with interrupts.
	case event.StatusWaiting:
		if err := readInterrupts(log, r, h.byID, h.recent); err != nil {
			return err
		}
		h.recent[r] = true
	}
	return nil
}

// close closes the interrupt, and those that it repeats. It does nothing for nil.
func (in *interrupt) close() {
	for ; in != nil && !in.closed; in = in.repeats {
		in.closed = true
	}
}

// readInterrupts adds to byID the interrupts with which r has ended. recent has the runs that raised interrupts since the last completed
// run. A new interrupt repeats an open one with its id from such a run, and replaces any other one with its id.
func readInterrupts(log Log, r *Run, byID map[string]*interrupt, recent map[*Run]bool) error {
	return log.Read(r, r.Tail-1, func(last event.Record) bool {
		interrupts := scan.Elements(scan.Field(scan.Field(last.Raw, "outcome"), "interrupts"))
		for v, ok := interrupts.Next(); ok; v, ok = interrupts.Next() {
			id, in := textOf(v, "id"), &interrupt{raisedBy: r, callID: textOf(v, "toolCallId")}
			if old := byID[id]; old != nil && !old.closed && recent[old.raisedBy] {
				in.repeats = old
			} else {
				old.close()
			}
			byID[id] = in
		}
		return false
	})
}

// readDecisions returns the run's decisions on the interrupts in byID.
func readDecisions(log Log, r *Run, byID map[string]*interrupt) (decisions []decision, err error) {
	if !r.Resumes {
		return nil, nil
	}
	err = log.Read(r, 0, func(e event.Record) bool {
		if textOf(e.Raw, "type") != "RUN_STARTED" { // a lenient run can begin with other events
			return true
		}
		resume := scan.Elements(scan.Field(scan.Field(e.Raw, "input"), "resume"))
		for v, ok := resume.Next(); ok; v, ok = resume.Next() {
			if id := textOf(v, "interruptId"); byID[id] != nil {
				decisions = append(decisions, decision{byID[id].seenBy(r), id, textOf(v, "status"), slices.Clone(scan.Field(v, "payload"))})
			}
		}
		return false
	})
	slices.SortFunc(decisions, func(a, b decision) int { return strings.Compare(a.id, b.id) })
	return decisions, err
}

// seenBy returns the interrupt that a run means with this one's id: the newest one on its branch, or else this one.
func (in *interrupt) seenBy(r *Run) *interrupt {
	if in.repeats == nil {
		return in
	}
	branch := r.branch()
	for candidate := in; candidate != nil; candidate = candidate.repeats {
		if branch[candidate.raisedBy] {
			return candidate
		}
	}
	return in
}

// isOpen reports whether the interrupt concerns the present run: that run resumes it, or it is pending on its branch.
func (h *interruptHistory) isOpen(in *interrupt) bool {
	return h.isResumed(in) || !in.closed && h.branch[in.raisedBy]
}

// isResumed reports whether the present run resumes the interrupt.
func (h *interruptHistory) isResumed(in *interrupt) bool {
	return slices.ContainsFunc(h.decisions[h.present], func(a decision) bool { return a.interrupt == in })
}

// reopened returns the decisions of a failed run whose interrupts are open again.
func (h *interruptHistory) reopened(r *Run) []decision {
	if !r.failed() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(h.decisions[r]), func(a decision) bool { return !h.isOpen(a.interrupt) })
}

func (h *interruptHistory) wasReopened(r *Run) bool { return len(h.reopened(r)) > 0 }

// sameDecisions reports whether a run has resumed the same interrupts as the present run, and in the same way.
func (h *interruptHistory) sameDecisions(r *Run) bool {
	return slices.EqualFunc(h.decisions[r], h.decisions[h.present], func(a, b decision) bool { return a.interrupt == b.interrupt && a.equals(b) })
}

// relevantInterrupts returns the interrupts that a run may have acted on: those that are open again, and those that the present
// run resumes.
func (h *interruptHistory) relevantInterrupts() (relevant []*interrupt) {
	decisions := slices.Clone(h.decisions[h.present])
	for _, r := range h.ended {
		decisions = append(decisions, h.reopened(r)...)
	}
	for _, a := range decisions {
		if !slices.Contains(relevant, a.interrupt) {
			relevant = append(relevant, a.interrupt)
		}
	}
	return relevant
}

// runsSinceInterrupts returns the runs that may have acted on one of [interruptHistory.relevantInterrupts]: those that have
// resumed it, and those that come later on the branch of such a run or of the run that raised it. The later ones count because an
// agent can begin a tool without a decision. r.Follows is the run before r on its branch.
func (h *interruptHistory) runsSinceInterrupts() (runs []*Run) {
	since := map[*Run]bool{}
	for _, in := range h.relevantInterrupts() {
		since[in.raisedBy] = true
	}
	for _, r := range h.ended {
		if since[r.Follows] || h.wasReopened(r) {
			runs, since[r] = append(runs, r), true
		}
	}
	return runs
}
