//go:build e2e

package sim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/sim/program"
)

// cut is a retry from a step.
type cut struct {
	of   *run
	from *program.Site
	err  error
}

// retryFrom goes back to a random step of a failed run or of one that it retries, with force. It returns the next run, or nil.
func (s *simulation) retryFrom(d dice, failed *run, job *program.Job) (next *run) {
	var source *run
	s.locked(func() { source = pick(d, s.chain(failed)...) })
	tree, err := s.client.Steps(s.ctx, source.id, client.Read{Linearizable: true})
	s.expect(failed.thread, err)
	var names []string
	sites := map[string]*program.Site{}
	s.locked(func() {
		for _, step := range tree.Steps {
			at := slices.IndexFunc(s.attempts, func(a *attempt) bool {
				return a.stay.RunID == source.id && a.key == event.StepKey(a.stay.origin(), step.Name)
			})
			if at >= 0 && step.Parent == "" {
				names, sites[step.Name] = append(names, step.Name), s.attempts[at].Site
			}
		}
	})
	if len(names) == 0 {
		return nil
	}
	name := pick(d, names...)
	created, err := s.client.RetryFrom(s.ctx, failed.id, name, true)
	s.note(failed.thread, fmt.Sprintf("the user has retried %s from %s: %v %s", failed.id, name, verdict(err), created.RunID), func(moment) {
		if s.cuts = append(s.cuts, &cut{failed, sites[name], err}); err == nil {
			next = s.history.run(created.RunID)
			next.job, s.passed = job, append(s.passed, created.PassedRunIDs...)
		}
	})
	s.expect(failed.thread, err, event.ErrInterruptNotPending, event.ErrNotRetryable)
	return next
}

// cutsAreRefusedForReasons leaves the reasons of each retry to the plain one that follows.
func cutsAreRefusedForReasons(c court) {
	for _, one := range c.cuts {
		hasLasting := slices.ContainsFunc(one.of.job.Sites(), func(p *program.Site) bool {
			return slices.Contains([]program.Op{program.OpCall, program.OpDefer, program.OpInbox, program.OpTool}, p.Op)
		})
		cutBefore := slices.ContainsFunc(c.chain(one.of)[1:], c.wasCut)
		refusal, refused := errors.AsType[*event.NotRetryable](one.err)
		if refused && (refusal.Reason.Forceable() || refusal.Reason == event.RetryNoSuchStep && !cutBefore ||
			refusal.Reason == event.RetryCannotUndo && !hasLasting) {
			c.objects(one.of.thread, "%s from %s: %v", one.of.id, one.from.Label, refusal)
		}
	}
}

// wasCut reports whether the retry of a run has gone back to a step.
func (h *history) wasCut(r *run) bool {
	return slices.ContainsFunc(h.cuts, func(c *cut) bool { return c.of == r && c.err == nil })
}

// lastingOutcomes leaves out those that a cut may have dropped. The result of an approved tool always lasts. So does an outcome
// of the first run of a chain, if the step of the cut comes after it.
func (h *history) lastingOutcomes() []*outcome {
	return where(h.outcomes, func(o *outcome) bool {
		return isApproved(o.Site) || !slices.ContainsFunc(h.cuts, func(c *cut) bool {
			isBefore := c.from.Follows(o.Site) && o.stay.RetryOf == ""
			return c.err == nil && !isBefore && slices.Contains(h.chain(c.of), h.runs[o.stay.RunID])
		})
	})
}
