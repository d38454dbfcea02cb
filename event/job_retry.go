package event

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// A retry is a new run that continues a failed one: finished steps keep their results, and the failed step runs again. This
// file has what a retry inherits, and the reasons why a run cannot be retried.
//
// A request for a retry can have two options. With "force", the retry is created in spite of some obstacles. With "from", it goes
// back to the step with that name, so that this step and the later ones run again even if they have finished.
// A forced retry can also "pass" later runs of the thread that have done nothing: it goes on as if they were not there.
//
// A deferred child is a run that starts only after its caller has ended, for example to clean up. A level is a version of the
// rules that all nodes use.

// RetriedSteps is what a retry continues from the failed runs before it. Its host treats the records as those of an earlier
// host of its own run. The JSON is part of the API.
type RetriedSteps struct {
	// Records are those of all failed runs, the oldest first. They lack the failures that the retry tries again.
	Records []RetriedRecord `json:"retried"`
	// Calls has the ids of the tool calls that those runs have made.
	Calls []string `json:"retriedCalls"`
	// Results has the ids of the calls whose results stay.
	Results []string `json:"retriedResults"`
}

// RetriedRecord is a step record of a failed run.
type RetriedRecord struct {
	// Event is the content of the record. For example, {"begin":"model#2"} says that the step "model#2" has begun.
	Event json.RawMessage `json:"event"`
	// Events are the events that the record refers to. In the log, they stand directly before it.
	Events []json.RawMessage `json:"events,omitempty"`
	// Optional says that the step began after a failure that is tried again. So the agent need not call it. If the agent
	// calls it, a stored outcome counts.
	Optional bool `json:"optional,omitempty"`
}

// CodeNotRetryable is the code of [NotRetryable].
const CodeNotRetryable = "not_retryable"

// ErrNotRetryable is a [NotRetryable] for errors.Is.
var ErrNotRetryable error = &NotRetryable{}

// RetryObstacle says why a run cannot be retried.
type RetryObstacle string

// The obstacles.
const (
	RetryStatus     RetryObstacle = "status"          // the run has not failed, and is not lost
	RetryMovedOn    RetryObstacle = "thread_moved_on" // its thread has a later run
	RetryNoSteps    RetryObstacle = "no_steps"        // it has called tools without steps
	RetryIncomplete RetryObstacle = "incomplete"      // a run that it continues is deleted
	RetryOlderHost  RetryObstacle = "older_host"      // the request comes from a client library that is too old to know retries
	RetryLaterStep  RetryObstacle = "later_step"      // its agent began a step after the failure that has ended it
	RetryCleanedUp  RetryObstacle = "cleaned_up"      // a deferred child has started after its end
	RetryChild      RetryObstacle = "child"           // the child whose failure has ended it cannot be retried
	RetryTooLarge   RetryObstacle = "too_large"       // its step records are more than a retry can get
	RetryNoSuchStep RetryObstacle = "no_such_step"    // no top-level step has the name in from
	RetryCannotUndo RetryObstacle = "cannot_undo"     // something after the step in from cannot run again
)

// Forceable reports whether a retry with force is created in spite of the obstacle.
func (o RetryObstacle) Forceable() bool {
	return o == RetryLaterStep || o == RetryCleanedUp || o == RetryChild
}

// NotRetryable: no run can continue this one.
type NotRetryable struct {
	Reason RetryObstacle `json:"reason"`
	// Step names the step that is the obstacle, as the step records do. For a child, it is the step that has called the child.
	Step string `json:"step,omitempty"`
	// ChildRunID is set if the obstacle is in a child whose failure has ended the run.
	ChildRunID RunID `json:"childRunId,omitempty"`
	// Again is set if force would allow a retry from a step. It has the steps that may then run again, finished or not.
	Again *StepNames `json:"again,omitempty"`
	// Limit is set if the thread has more runs after the failed one than force can pass. It is that number, [MaxPassedRuns].
	Limit int `json:"limit,omitempty"`
}

// StepNames is the beginning of a list of steps.
type StepNames struct {
	Names []string `json:"names"`
	// Omitted counts the further steps.
	Omitted int `json:"omitted"`
}

// maxNamedSteps limits the names in [StepNames].
const maxNamedSteps = 100

// FirstSteps returns the beginning of a list of steps.
func FirstSteps(names []string) *StepNames {
	named := min(len(names), maxNamedSteps)
	return &StepNames{Names: names[:named], Omitted: len(names) - named}
}

// Code is not_retryable.
func (*NotRetryable) Code() string { return CodeNotRetryable }

// Error explains the reason.
func (e *NotRetryable) Error() string {
	text := e.explanation()
	if e.ChildRunID != "" {
		text = "the child " + string(e.ChildRunID) + " has failed this run: " + text
	}
	if e.Reason.Forceable() {
		text += "; retry with force if that is safe"
	}
	return text
}

func (e *NotRetryable) explanation() string {
	switch e.Reason {
	case RetryNoSuchStep:
		return "the agent has no top-level step " + e.Step + "; runlog steps shows the names, such as model#2"
	case RetryCannotUndo:
		if strings.HasPrefix(e.Step, "tool:") {
			return e.Step + " has a result, so it runs again only with its call; retry from the step of the model, if this run has it"
		}
		return "a retry cannot go back before " + cmp.Or(e.Step, "a message that the agent has taken") +
			": children, taken messages and the graphs of LangGraph stay"
	case RetryLaterStep:
		if e.Again != nil {
			return "the step " + e.Step + " may have had an effect, which is not undone. It runs again, or ends as interrupted if it must not be repeated"
		}
		return "after the failure, the agent began the step " + cmp.Or(e.Step, "that only writers may see") + ", which may have undone earlier work"
	case RetryCleanedUp:
		return "a deferred child has started, so stored results may describe things that are gone"
	case RetryChild:
		return "the child cannot be retried, so the call would fail again"
	case RetryTooLarge:
		return "the results of the finished steps are more than the 64 MiB that a retry can get"
	case RetryStatus:
		return "only a failed or lost run can be retried"
	case RetryMovedOn:
		if e.Limit > 0 {
			return "the thread has gone on after this run; force passes at most " + strconv.Itoa(e.Limit) + " later runs, and more have followed"
		}
		// The later runs could be passed. But retention keeps the children of a failed run only until its thread goes on.
		if e.Step != "" {
			return "the thread has gone on after this run, and a child of the step " + e.Step + " is deleted or may be forgotten"
		}
		return "the thread has gone on after this run; force passes only runs that have ended without a step, a child, a tool call or a reply"
	case RetryNoSteps:
		return "the run has called tools without steps, so a retry would repeat their effects"
	case RetryOlderHost:
		return "the run continues a failed one, and this host does not know retries; update its package"
	}
	// This is the text for RetryIncomplete.
	return "a failed run that this one continues was deleted, so its finished steps are not known"
}

// Is matches any [NotRetryable].
func (e *NotRetryable) Is(t error) bool { return sameCode(e, t) }

// RetryKey is a field of the metadata of a retry's RUN_STARTED. Its value is a [RetryNote].
const RetryKey = "runlog.retry"

// RetryNote says how a retry continues the failed run. Its JSON is stored.
//
// The rules for what runs again have changed over time. A retry must get the same step records on each of its hosts, so
// ByCause and ByCancel record which rules applied when it was created.
type RetryNote struct {
	Leftover // transcripts and other projections leave these messages and calls out
	// ByCause turns on two rules. The step whose failure has made the agent throw always runs again. And sleeps and timeouts that
	// were still open start again. Retries from before [LevelEndings] lack it.
	ByCause bool `json:"byCause,omitempty"`
	// ByCancel turns on two more rules. If step A has failed and the program has therefore cancelled step B, then B runs again
	// together with A. And a step keeps its failure or its cancel if the program has stored that it lost a race. Retries from
	// before [LevelCancelCauses] lack it.
	ByCancel bool `json:"byCancel,omitempty"`
	// RetryKept means "also retry what would be kept". A normal retry keeps the outcome of each ambiguous step ([RetryDoubts]).
	// With this option, these steps run again, also in the children that the retry continues. It needs ByCancel.
	RetryKept bool `json:"retryKept,omitempty"`
	// Forced is [Run.Forced]: the retry ignores each [RetryObstacle.Forceable] obstacle, also in the children that it continues.
	// It is stored with the run, not in the note's JSON.
	Forced bool `json:"-"`
	// From names the top-level step to which the retry goes back. The host gets the records that it would have got if it had
	// taken over when that step first began. If several of the calls that are left out have the same id, Leftover.Calls has that
	// id once for each. From needs [LevelLifetimes].
	From string `json:"from,omitempty"`
	// MayPass allows a forced retry although the thread has later runs, if these have done nothing. It needs [LevelIdleRuns].
	// It is only an input for planning the retry, so it is not stored. Passed has the result.
	MayPass bool `json:"-"`
	// Passed has these later runs, the oldest first. Each has ended without a step, a child, a tool call or a reply.
	Passed []RunID `json:"passed,omitempty"`
}

// MaxPassedRuns limits [RetryNote.Passed].
const MaxPassedRuns = 1000

// RetryNoteOf returns the note in the RUN_STARTED of a retry. It is the zero value if there is none.
func RetryNoteOf(started []byte) (note RetryNote) {
	_ = json.Unmarshal(scan.Member(scan.Member(started, "metadata"), RetryKey), &note)
	return note
}

// PassedBy returns [RetryNote.Passed] from the RUN_STARTED of a retry.
func PassedBy(started []byte) (runs []RunID) {
	list := scan.Elements(scan.Member(scan.Member(scan.Member(started, "metadata"), RetryKey), "passed"))
	for id, ok := list.Next(); ok && scan.IsString(id); id, ok = list.Next() {
		runs = append(runs, RunID(scan.Text(id[1:len(id)-1])))
	}
	return runs
}

// DeferredCopy returns the id of the call by which a retry gets its own copy of child, a deferred child of the failed run.
// The thread of the copy follows from that id: see [CallID.Thread].
func DeferredCopy(retry, child RunID) CallID { return CallOf(string(retry) + "\x00" + string(child)) }

// Leftover has the ids of the messages and calls that a failed run has left unfinished, or has made after [RetryNote.From]. Its JSON is stored.
type Leftover struct {
	Messages []string `json:"messages,omitempty"`
	Calls    []string `json:"calls,omitempty"`
}

// RetryPlan is what the RUN_STARTED of a retry needs.
type RetryPlan struct {
	// Input is that of the first run, without the messages, which the conversation has already. It can be nil.
	Input    json.RawMessage
	Leftover Leftover
	Passed   []RunID

	// Doubts are the steps whose outcome the retry keeps, although it can only guess that this is right.
	Doubts RetryDoubts
	// Continued has the steps that run again or go on. The retry continues their children.
	Continued []string
}

// RetryDoubts lists the ambiguous steps of a failed run. The log does not show whether the agent has gone on without them,
// or has run them in parallel with other work.
type RetryDoubts struct {
	// Failed have a failure, which the retry keeps. The name of a step in a child begins with that of its call and a slash.
	Failed []string
	// Open have no outcome. If such a step has a child that has failed, the retry keeps that failure.
	Open []string
}

// decodeAcquireAnyLease reads an [AcquireLease] of a host that supports retries, and so may get any run. The flag has no bytes of
// its own: the command's kind implies it.
func decodeAcquireAnyLease(w *wireDecoder) Command {
	c := decodeAcquireNamedLease(w).(AcquireLease)
	c.KnowsRetries = true
	return c
}
