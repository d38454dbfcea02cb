package earlier

import (
	"math"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// question is an interrupt, as one run has asked it.
type question struct {
	asker  *Run
	callID string // as in the asker's events; empty if it names no call
	// repeats is the question that had this id and was still open. An answer to this question also closes that one.
	repeats *question
	closed  bool // its answer stays, or another question has replaced it
}

// answer is an entry of a run's resume.
type answer struct {
	*question
	id, status string
	payload    []byte
}

func (a answer) equals(b answer) bool { return a.status == b.status && equalJSON(a.payload, b.payload) }

func (a answer) approves() bool {
	return a.status == string(event.InterruptResolved) && (string(a.payload) == "true" || string(scan.Member(a.payload, "approved")) == "true")
}

// dialogue has the questions and answers of a thread at the start of the present run.
type dialogue struct {
	present *Run
	branch  map[*Run]bool
	ended   []*Run            // before the start, in order of creation
	answers map[*Run][]answer // of these runs and of the present one, sorted by id
}

// readDialogue repeats what the state machine did with the interrupts until the present run started. The state machine
// itself knows only the current status, and forgets a question whose id is used again.
func readDialogue(log Log, runs []*Run, present *Run) (*dialogue, error) {
	d := &dialogue{present: present, branch: present.branch(), answers: map[*Run][]answer{}}
	start := event.Time(math.MaxInt64)
	if err := log.Read(present, 0, func(r event.Record) bool { start = r.Time; return false }); err != nil {
		return nil, err
	}
	byID := map[string]*question{}
	recent := map[*Run]bool{} // the runs that asked since the last completed run
	at := slices.Index(runs, present)
	for i, r := range runs {
		// A newer run can be over before the start, if the present run was created without its RUN_STARTED.
		ended := r.Status != event.StatusRunning && (r.EndedAt < start || r.EndedAt == start && i < at)
		if i == at || i > at && !ended {
			continue
		}
		answers, err := readAnswers(log, r, byID)
		if err != nil {
			return nil, err
		}
		if !ended || !r.failed() {
			for _, a := range answers {
				byID[a.id].close()
			}
		}
		if !ended {
			continue
		}
		d.ended, d.answers[r] = append(d.ended, r), answers
		switch r.Status {
		case event.StatusCompleted:
			clear(recent)
		case event.StatusWaiting:
			if err := readQuestions(log, r, byID, recent); err != nil {
				return nil, err
			}
			recent[r] = true
		}
	}
	var err error
	d.answers[present], err = readAnswers(log, present, byID)
	return d, err
}

func (q *question) close() {
	for ; q != nil && !q.closed; q = q.repeats {
		q.closed = true
	}
}

// readQuestions adds the questions of a waiting run to byID.
func readQuestions(log Log, r *Run, byID map[string]*question, recent map[*Run]bool) error {
	return log.Read(r, r.Tail-1, func(last event.Record) bool {
		interrupts := scan.Elements(scan.Member(scan.Member(last.Raw, "outcome"), "interrupts"))
		for v, ok := interrupts.Next(); ok; v, ok = interrupts.Next() {
			id, q := textOf(v, "id"), &question{asker: r, callID: textOf(v, "toolCallId")}
			if old := byID[id]; old != nil && !old.closed && recent[old.asker] {
				q.repeats = old
			} else {
				old.close()
			}
			byID[id] = q
		}
		return false
	})
}

// readAnswers returns the run's answers to the questions in byID.
func readAnswers(log Log, r *Run, byID map[string]*question) (answers []answer, err error) {
	if !r.Resumes {
		return nil, nil
	}
	err = log.Read(r, 0, func(e event.Record) bool {
		if textOf(e.Raw, "type") != "RUN_STARTED" { // a lenient run can begin with other events
			return true
		}
		resume := scan.Elements(scan.Member(scan.Member(e.Raw, "input"), "resume"))
		for v, ok := resume.Next(); ok; v, ok = resume.Next() {
			if id := textOf(v, "interruptId"); byID[id] != nil {
				answers = append(answers, answer{byID[id].seenBy(r), id, textOf(v, "status"), slices.Clone(scan.Member(v, "payload"))})
			}
		}
		return false
	})
	slices.SortFunc(answers, func(a, b answer) int { return strings.Compare(a.id, b.id) })
	return answers, err
}

// seenBy returns the question that a run means with q's id: the newest one on its branch, or else q.
func (q *question) seenBy(r *Run) *question {
	if q.repeats == nil {
		return q
	}
	branch := r.branch()
	for asked := q; asked != nil; asked = asked.repeats {
		if branch[asked.asker] {
			return asked
		}
	}
	return q
}

// isOpen reports whether the question concerns the present run: it answers it, or it is pending on its branch.
func (d *dialogue) isOpen(q *question) bool {
	return d.isAnswered(q) || !q.closed && d.branch[q.asker]
}

// isAnswered reports whether the present run answers the question.
func (d *dialogue) isAnswered(q *question) bool {
	return slices.ContainsFunc(d.answers[d.present], func(a answer) bool { return a.question == q })
}

// reopened returns the answers that a run has given back, and whose questions are still open.
func (d *dialogue) reopened(r *Run) []answer {
	if !r.failed() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.answers[r]), func(a answer) bool { return !d.isOpen(a.question) })
}

func (d *dialogue) wasReopened(r *Run) bool { return len(d.reopened(r)) > 0 }

// sameAnswers reports whether a run has answered the same questions as the present run, and in the same way.
func (d *dialogue) sameAnswers(r *Run) bool {
	return slices.EqualFunc(d.answers[r], d.answers[d.present], func(a, b answer) bool { return a.question == b.question && a.equals(b) })
}

// questions returns the questions that a run may have acted on: those that are open again, and those that the present
// run answers.
func (d *dialogue) questions() (open []*question) {
	answers := slices.Clone(d.answers[d.present])
	for _, r := range d.ended {
		answers = append(answers, d.reopened(r)...)
	}
	for _, a := range answers {
		if !slices.Contains(open, a.question) {
			open = append(open, a.question)
		}
	}
	return open
}

// runsSinceQuestions returns the runs that have answered one of [dialogue.questions], or that follow the run that asked
// it. An agent can begin a tool without an answer.
func (d *dialogue) runsSinceQuestions() (runs []*Run) {
	since := map[*Run]bool{}
	for _, q := range d.questions() {
		since[q.asker] = true
	}
	for _, r := range d.ended {
		if since[r.Follows] || d.wasReopened(r) {
			runs, since[r] = append(runs, r), true
		}
	}
	return runs
}
