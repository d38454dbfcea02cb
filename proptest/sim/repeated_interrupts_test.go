//go:build e2e

package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/sim/program"
)

// Some users do not decide on a child's interrupt at once. They write into its thread, and the agent raises the same
// interrupt again.

// inquiryMark is in the id of the run with such a message.
const inquiryMark = "-inquiry"

func isInquiry(id event.RunID) bool { return strings.Contains(string(id), inquiryMark) }

// inquire reports whether the agent has asked again. The observer then lets the user follow that run.
func (s *simulation) inquire(interrupted *run, job *program.Job) (raisesAgain bool) {
	if isInquiry(interrupted.id) || !roll(s.seed, "inquire", job.Label).chance(0.4) {
		return false
	}
	id, terms := event.RunID(fmt.Sprint(job.Label, inquiryMark, s.words.Add(1))), s.terms[job]
	s.note(interrupted.thread, fmt.Sprintf("the user inquires about %s with %s", job.Label, id), nil)
	n := client.NewRun{RunID: id, ThreadID: interrupted.thread, OnBusy: "enqueue", Agent: terms.agent, KeepWaiting: true, Priority: terms.priority}
	r, err := s.create(n, job, inputOf(job))
	if s.expect(interrupted.thread, err); err != nil {
		return false
	}
	select {
	case <-r.over:
	case <-time.After(3 * time.Second): // the inquiry is no child, so it cannot use the slot that the caller keeps
		s.cancelRun(id, interrupted.thread, time.Second)
	}
	select {
	case <-r.over:
	case <-s.ctx.Done():
	}
	s.locked(func() { raisesAgain = r.status() == event.StatusWaiting })
	return raisesAgain
}

// isOvertaken reports whether an inquiry has raised an interrupt again while r was queued with the decision on it. The manual
// says that such a run cannot be retried.
func (h *history) isOvertaken(r *run) bool {
	return r.isResume() && slices.ContainsFunc(h.inThread(r.thread), func(inquiry *run) bool {
		wasAhead := inquiry.offset() < r.offset() && inquiry.end() != nil && inquiry.end().Offset > r.offset()
		return isInquiry(inquiry.id) && inquiry.status() == event.StatusWaiting && wasAhead
	})
}

// interruptOf returns what a step asks.
func (s *simulation) interruptOf(it *program.Instruction) steps.Question {
	q := steps.Question{ID: it.Label, ToolCallID: it.Calls[0], Expects: "approval"}
	if it.ExpiresMs > 0 {
		q.ExpiresAt = time.Now().Add(millis(it.ExpiresMs))
	}
	return q
}

func (x interpreter) raiseAgain(ctx context.Context) error {
	return steps.Interrupt(ctx, x.interruptOf(x.stay.job.Interrupt()))
}

var repeatedInterrupt = situation{"a call completes after a repeated question", inRun(func(h *history, r *run) bool {
	return isInquiry(r.id) && r.status() == event.StatusWaiting && slices.ContainsFunc(h.outcomes, func(o *outcome) bool {
		return o.Op == program.OpCall && o.value == r.job.Label
	})
})}
