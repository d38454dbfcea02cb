package event

import (
	"cmp"
	"strconv"
	"strings"
)

// The reasons why a run cannot be retried. Two options of the request for a retry matter here:
//
//   - "force" overrides some obstacles. It also bypasses ("passes") later runs of the thread that have done nothing.
//   - "from" names a step. That step and the later ones run again, even if they have finished.
//
// A deferred child is a run that starts only after its caller has ended, for example to clean up.

// NotRetryable is the refusal of a retry.
type NotRetryable struct {
	Reason RetryObstacle `json:"reason"`
	// Step names the step that is the obstacle, as the step records do. For a child, it is the step that has called the child.
	Step string `json:"step,omitempty"`
	// ChildRunID is set if the obstacle is in a child whose failure has ended the run.
	ChildRunID RunID `json:"childRunId,omitempty"`
	// Again is set if force would allow a retry from a step. It has the steps that may then run again, finished or not.
	Again *StepNames `json:"again,omitempty"`
	// Limit is set if the thread has more runs after the failed one than force can bypass. It is that number, [retries.MaxPassedRuns].
	Limit int `json:"limit,omitempty"`
}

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

// CodeNotRetryable is the code of [NotRetryable].
const CodeNotRetryable = "not_retryable"

// ErrNotRetryable is a [NotRetryable] for errors.Is.
var ErrNotRetryable error = &NotRetryable{}

// Code is not_retryable.
func (*NotRetryable) Code() string { return CodeNotRetryable }

// Is matches any [NotRetryable].
func (e *NotRetryable) Is(t error) bool { return sameCode(e, t) }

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
		// Force could bypass the later runs. But retention keeps the children of a failed run only until its thread goes on.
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
