//go:build e2e

package sim

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/sim/program"
)

// rounding is how much a time can lose because it is stored in milliseconds.
const rounding = 2 * time.Millisecond

func noWaitEndsEarly(c court) {
	for _, o := range c.outcomes {
		if o.failure == nil && (o.Op == program.OpNap || o.Op == program.OpInbox && o.value == "") {
			if took := o.at - c.waitBegan(o); took < millis(o.Ms+o.WaitMs) {
				c.objects(o.stay.ThreadID, "%v after %v", o, took)
			}
		}
	}
	if c.leapt {
		return
	}
	for _, a := range c.asks {
		if stays := c.staysOf(c.run(event.RunID(a.job.Label))); len(stays) > 0 && stays[0].began.at < a.sent.at+a.startIn-rounding {
			c.objects(a.thread, "%s starts after %v", a.job.Label, stays[0].began.at-a.sent.at)
		}
	}
	for _, a := range c.decisions {
		if refusal, ok := errors.AsType[*event.InterruptNotPending](a.err); ok && refusal.Status == event.InterruptExpired && !c.mayHaveExpired(a.job, a.at) {
			c.objects(a.thread, "the question of %s has expired", a.job.Label)
		}
	}
	for _, o := range c.outcomes {
		if o.Op == program.OpCall && o.failure != nil && o.failure.Code == event.CodeInterruptExpired && !c.mayHaveExpired(o.Child, o.at) {
			c.objects(o.stay.ThreadID, "%v before the question has expired", o)
		}
	}
}

// waitBegan returns when the time of a wait began. After the other branch of its race has failed the run, it begins again.
func (h *history) waitBegan(o *outcome) time.Duration {
	calls := where(h.waits, func(w *outcome) bool { return w.Site == o.Site })
	failed := h.runs[o.stay.RetryOf]
	ended := slices.ContainsFunc(h.outcomes, func(earlier *outcome) bool { return earlier.Site == o.Site && earlier.line < o.line })
	if failed != nil && !ended && failed.code() == "agent_failed" && h.lastStay(failed) != nil && o.Outer != nil && o.Outer.Op == program.OpRace &&
		slices.ContainsFunc(thrownIn(h.lastStay(failed).ending), func(t *thrown) bool { return t.by.Outer == o.Outer }) {
		calls = where(calls, func(w *outcome) bool { return w.stay.RunID == o.stay.RunID })
	}
	return calls[0].at
}

// mayHaveExpired reports whether the interrupt of a job, or of one of its descendants, has had its time.
func (h *history) mayHaveExpired(job *program.Job, now time.Duration) bool {
	return slices.ContainsFunc(job.Sites(), func(p *program.Site) bool {
		interrupted := h.attemptsOf(p.Label)
		return p.ExpiresMs > 0 && len(interrupted) > 0 && now >= interrupted[0].began.at+millis(p.ExpiresMs)-rounding
	})
}

func timeoutsComeInTime(c court) {
	for _, o := range c.outcomes {
		if o.failure != nil && o.failure.Code == event.CodeStepTimeout && o.HasFunction() && o.Inner == nil && !slices.ContainsFunc(c.attemptsOf(o.Label), func(a *attempt) bool {
			return a.end != returned && o.at >= a.began.at+millis(o.TimeoutMs)
		}) {
			c.objects(o.stay.ThreadID, "no attempt has had the time of %v", o)
		}
	}
	for _, a := range c.attempts {
		if limit := millis(a.TimeoutMs); a.end == returned && limit > 0 && a.ended.at > a.began.at+limit &&
			slices.ContainsFunc(c.outcomes, func(o *outcome) bool { return o.value == a.word }) {
			c.objects(a.stay.ThreadID, "the result of %v counts after %v", a, a.ended.at-a.began.at)
		}
	}
	for _, r := range c.created {
		from, limit := c.timeLimit(r)
		if r.end() == nil || c.leapt || c.disturbed(nil, from, r.end().seen.at) {
			continue
		}
		const slack = 2 * time.Second // the leader's next look
		switch stop := r.stop(); {
		case r.code() == event.CodeRunTimeout && !c.isBelowTimeout(r) && (limit == 0 || stop.seen.at < from+limit-rounding):
			c.objects(r.thread, "%s times out after %v", r.id, stop.seen.at-from)
		case limit > 0 && r.first(event.ChangeCancelRequested, event.ChangeEnded, event.ChangeWaiting).seen.at > from+limit+slack && !r.isChild():
			c.objects(r.thread, "%s has not timed out after %v", r.id, limit)
		}
	}
}

// timeLimit returns when the time of a run began, and how long it is. The time of a child is that of its call, and it covers
// interrupts and decisions.
func (h *history) timeLimit(r *run) (from, limit time.Duration) {
	if !r.isChild() {
		if got := r.first(event.ChangeAcquired); got != nil {
			return got.seen.at, millis(r.last.TimeoutMs)
		}
		return 0, 0
	}
	from = h.inThread(r.thread)[0].changes[0].seen.at
	if job := h.jobOf(r); job != nil {
		return from, millis(job.TimeoutMs)
	}
	return from, millis(r.last.TimeoutMs)
}

// isBelowTimeout reports whether a job above a run has a timeout.
func (h *history) isBelowTimeout(r *run) bool {
	return slices.ContainsFunc(h.stays, func(s *stay) bool {
		return s.job.TimeoutMs > 0 && strings.HasPrefix(string(r.thread), string(s.ThreadID)+"/")
	})
}
