//go:build e2e

package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/sim/program"
)

// webhookMark ends the label of a job that does nothing.
const webhookMark = "-webhook"

func isWebhook(id event.RunID) bool { return strings.HasSuffix(string(id), webhookMark) }

// sendWebhook lets a host respond to a webhook after the first run of a job has failed, unless the thread is busy.
func (s *simulation) sendWebhook(failed *run, job *program.Job) {
	hook := s.jobs[job.Label+webhookMark]
	if hook == nil || failed.id != event.RunID(job.Label) {
		return
	}
	n, terms := client.NewRun{RunID: event.RunID(hook.Label), ThreadID: failed.thread, OnBusy: "reject"}, s.terms[hook]
	n.Agent, n.KeepWaiting, n.Priority = terms.agent, terms.keepWaiting, terms.priority
	r, err := s.create(n, hook, inputOf(hook))
	s.note(failed.thread, fmt.Sprintf("%s has come: %v", hook.Label, verdict(err)), nil)
	if s.expect(failed.thread, err, event.ErrThreadBusy); err == nil {
		select {
		case <-r.over:
		case <-s.ctx.Done():
		}
	}
}

func passedRunsAreIdle(c court) {
	for _, id := range c.passed {
		r := c.run(id)
		if slices.ContainsFunc(c.outcomes, func(o *outcome) bool { return o.stay.RunID == id }) ||
			slices.ContainsFunc(c.created, func(child *run) bool { return child.last.CallerRunID == id }) {
			c.objects(r.thread, "%s is passed, although it has a step or a child", id)
		}
	}
}

func passedRunsAreNamed(c court) {
	for _, r := range where(c.retries, func(r *retry) bool { return r.err == nil && r.next.changes != nil }) {
		for _, later := range c.inThread(r.of.thread) {
			isBetween := later.offset() > r.of.end().Offset && later.offset() < r.next.offset()
			if isBetween && isWebhook(later.id) && !slices.Contains(c.passed, later.id) {
				c.objects(r.of.thread, "the retry of %s does not name %s", r.of.id, later.id)
			}
		}
	}
}
