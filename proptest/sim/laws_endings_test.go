//go:build e2e

package sim

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/sim/program"
)

func everyRunEnds(c court) {
	for _, r := range c.created {
		if r.end() == nil {
			c.objects(r.thread, "%s is open %v after the faults. It waits for %+v, and has the lease %+v", r.id, patience, r.last.Wait, r.last.Lease)
		}
	}
}

func runsEndForReasons(c court) {
	for _, r := range c.created {
		last, reason := c.lastStay(r), true
		switch {
		case r.last.RunID == "" || r.end() == nil:
		case r.last.Skipped && r.last.DeferOn != 0, r.last.TakenBy != "":
		case r.status() == event.StatusCompleted:
			reason = last != nil && string(r.last.Result) == `"`+last.job.Label+`"`
		case r.status() == event.StatusWaiting:
			reason = last != nil && last.job.Interrupt() != nil
		case r.status() == event.StatusCancelled:
			reason = r.first(event.ChangeCancelRequested) != nil
		case r.code() == "agent_failed":
			reason = last != nil && thrownIn(last.ending) != nil
		case r.code() == event.CodeTooManyTakeovers:
			reason = r.count(event.ChangeLapsed) > c.maxTakeovers
		default:
			reason = r.code() == event.CodeRunTimeout // its time has a law of its own
		}
		if !reason {
			c.objects(r.thread, "%s is %s with the error %+v and the result %s", r.id, r.status(), r.last.Error, r.last.Result)
		}
	}
}

// stepsFailForReasons also checks that the agent gets the cause.
func stepsFailForReasons(c court) {
	for _, o := range c.outcomes {
		reason := true
		switch f := o.failure; {
		case f == nil || o.Op == program.OpCall:
		case errors.Is(f, steps.ErrInterrupted) && o.Once:
		case f.Code == event.CodeStepTimeout && o.TimeoutMs > 0:
		default:
			reason = slices.ContainsFunc(c.attemptsOf(o.Label), func(a *attempt) bool { return explains(a, o) })
		}
		if !reason {
			c.objects(o.stay.ThreadID, "no attempt explains %v with the cause %+v", o, o.failure.Cause)
		}
	}
}

func explains(a *attempt, o *outcome) bool {
	switch {
	case a.end == panicked:
		return strings.Contains(o.failure.Text, a.err.Error())
	case a.end != threw || o.failure.Text != a.err.Error() || o.declined != errors.Is(a.err, errDeclined):
		return false
	}
	own, isOwn := a.err.(*refusal)
	return !isOwn || o.failure.Cause.Message == own.text && o.failure.Cause.Code == own.code
}

func callsFailForReasons(c court) {
	for _, o := range c.outcomes {
		if o.Op != program.OpCall {
			continue
		}
		if o.failure == nil {
			if o.value != o.Child.Label {
				c.objects(o.stay.ThreadID, "%v is not what its child returns", o)
			}
		} else if child := c.runs[o.failure.RunID]; child == nil || !c.failsItsCall(child, o) {
			c.objects(o.stay.ThreadID, "the child %q does not explain %v with the cause %+v", o.failure.RunID, o, o.failure.Cause)
		}
	}
}

func (h *history) failsItsCall(child *run, o *outcome) bool {
	switch {
	case child.code() == "agent_failed" && h.lastStay(child) != nil:
		return slices.ContainsFunc(thrownIn(h.lastStay(child).ending), func(t *thrown) bool {
			if inner, ok := errors.AsType[*steps.Error](t); ok {
				return o.failure.Cause.Message == inner.Cause.Message
			}
			return strings.Contains(o.failure.Cause.Message, t.Error())
		}) || h.retention && o.stay.RetryOf != ""
	case o.failure.Code == event.CodeInterruptExpired:
		return o.Child.Interrupt() != nil && o.Child.Interrupt().ExpiresMs > 0
	case h.retention && o.stay.RetryOf != "": // nothing keeps the children of a failed run
		return true
	}
	return !child.finished() || child.status() == event.StatusWaiting && h.isStopped(child, o)
}

// isStopped reports whether a timeout or a cancel can have ended a call while its child waited for a decision.
func (h *history) isStopped(child *run, o *outcome) bool {
	return o.Child.TimeoutMs > 0 || slices.ContainsFunc(h.created, func(r *run) bool {
		return strings.HasPrefix(string(child.thread), string(r.thread)+"/") && r.stop() != nil
	})
}

// retriesTryAgain: if a step ends both a run and its retry, it has failed again. Steps fail only while their cause lasts. So when
// the cause is gone, a retry completes.
func retriesTryAgain(c court) {
	for _, next := range c.created {
		failed := c.runs[next.last.RetryOf]
		if failed == nil || c.wasCut(failed) || failed.code() != "agent_failed" || next.code() != "agent_failed" || c.lastStay(failed) == nil || c.lastStay(next) == nil {
			continue
		}
		for _, stale := range c.staleIn(next, c.lastStay(failed).ending, c.lastStay(next).ending) {
			c.objects(next.thread, "%s has ended %s, and its retry %s without a new attempt: %v", stale.by.Label, failed.id, next.id, stale)
		}
	}
}

// staleIn returns the failures that have ended a scope before and after a retry, and that the retry did not try again.
func (h *history) staleIn(next *run, before, after error) (stale []*thrown) {
	for _, t := range thrownIn(after) {
		if !slices.ContainsFunc(thrownIn(before), func(earlier *thrown) bool { return earlier.by == t.by }) {
			continue
		}
		failure, _ := errors.AsType[*steps.Error](t)
		attempts := h.attemptsOf(t.by.Label)
		old := where(attempts, func(a *attempt) bool { return a.stay.RunID == next.last.RetryOf })
		own := where(attempts, func(a *attempt) bool { return a.stay.RunID == next.id })
		switch {
		case t.by.Once || t.by.Op == program.OpFail:
		case t.by.Op == program.OpCall:
			child := h.runs[failure.RunID]
			if !next.last.Forced && !h.retention && child != nil && child.end() != nil && child.end().Offset < next.offset() && !h.isOvertaken(child) {
				stale = append(stale, t)
			}
		case len(own) == 0:
			stale = append(stale, t)
		case len(old) > 0:
			stale = append(stale, h.staleIn(next, old[len(old)-1].err, own[len(own)-1].err)...)
		}
	}
	return stale
}

func retriesAreRefusedForReasons(c court) {
	for _, r := range c.retries {
		refusal, refused := errors.AsType[*event.NotRetryable](r.err)
		if refused && (r.forced && refusal.Reason.Forceable() || !c.mayRefuse(r, refusal)) {
			c.objects(r.of.thread, "%s, force %t: %v", r.of.id, r.forced, refusal)
		}
	}
}

func (h *history) mayRefuse(r *retry, refusal *event.NotRetryable) bool {
	has := func(ops ...program.Op) bool {
		return slices.ContainsFunc(r.of.job.Sites(), func(p *program.Site) bool { return slices.Contains(ops, p.Op) })
	}
	switch refusal.Reason {
	case event.RetryLaterStep:
		// The goroutine of a branch can start after the failure of another. An own error can stand for a failure that was caught.
		return has(program.OpTry, program.OpParallel, program.OpRace, program.OpFail)
	case event.RetryCleanedUp:
		return has(program.OpDefer)
	case event.RetryChild:
		return has(program.OpCall)
	case event.RetryIncomplete:
		return h.retention
	case event.RetryMovedOn: // a queued message that no host has seen is no reason
		return h.retention || slices.ContainsFunc(h.inThread(r.of.thread), func(later *run) bool {
			if r.forced && later.id == r.of.id+webhookMark { // it has ended before the request
				return false
			}
			had := later.first(event.ChangeAcquired, event.ChangeEnded)
			if later.offset() > r.of.end().Offset { // the user has gone on after the failure
				had = later.first(event.ChangeCreated)
			} else if later.isResume() { // it has closed its interrupt, wherever it is in the queue
				had = later.first(event.ChangeReady, event.ChangeEnded)
				if later.isOpenDuring(r.at, r.at) {
					return true
				}
			}
			return had != nil && had.Offset > r.of.end().Offset && !later.last.Skipped && (had.seen.at <= r.at || h.disturbed(nil, r.at, had.seen.at))
		})
	}
	return false
}

func compensationsNeedForce(c court) {
	for _, r := range c.retries {
		last := c.lastStay(r.of)
		if r.err != nil || r.forced || r.of.code() != "agent_failed" || last == nil || last.RetryOf != "" {
			continue
		}
		if at := slices.IndexFunc(thrownIn(last.ending), func(t *thrown) bool { return t.compensated }); at >= 0 {
			c.objects(r.of.thread, "the retry of %s was accepted after the catch of %s", r.of.id, thrownIn(last.ending)[at].by.Label)
		}
	}
}

// stop returns the change with which a cancel or a timeout has stopped a run, or nil.
func (r *run) stop() *change {
	if r.code() == event.CodeRunTimeout {
		return r.first(event.ChangeCancelRequested, event.ChangeEnded)
	}
	return r.first(event.ChangeCancelRequested)
}

func cancelsStopEverything(c court) {
	const reach = 100 * time.Millisecond // of a host that nothing disturbs
	for _, r := range c.created {
		stop := r.stop()
		if stop == nil {
			continue
		}
		for _, a := range c.attempts {
			lease := c.runs[a.stay.RunID].changes
			knew := slices.ContainsFunc(lease, func(got change) bool {
				return got.Change.Change == event.ChangeAcquired && got.Epoch == a.stay.Epoch && got.Offset > stop.Offset
			})
			late := a.began.at > stop.seen.at+reach && !c.disturbed(a.stay.host, stop.seen.at, a.began.at) && !c.endedBeforeCancelWatch(a)
			if (knew || late) && (a.stay.RunID == r.id || c.isBelow(a, r, stop)) {
				c.objects(r.thread, "%v begins %v after the stop of %s", a, a.began.at-stop.seen.at, r.id)
			}
		}
	}
}

// endedBeforeCancelWatch reports whether the run of an attempt has ended before its host began to ask for cancels. That host
// learns of the end from its next renewal.
func (h *history) endedBeforeCancelWatch(a *attempt) bool {
	const asksAfter = 50 * time.Millisecond
	r := h.runs[a.stay.RunID]
	return r.end() != nil && slices.ContainsFunc(r.acquisitions(), func(got change) bool {
		return got.Epoch == a.stay.Epoch && r.end().seen.at <= got.seen.at+asksAfter && a.began.at < got.seen.at+h.lease
	})
}

func cancelsWaitForFunctions(c court) {
	for _, a := range where(c.attempts, c.holdsUpAStop) {
		if r := c.runs[a.stay.RunID]; slices.ContainsFunc(r.changes, func(left change) bool {
			return left.Change.Change == event.ChangeReleased && left.Offset > r.stop().Offset
		}) {
			c.objects(r.thread, "the host ends %s while %v hangs", r.id, a)
		}
	}
}

// holdsUpAStop reports whether a function hangs on a sound host when its run is stopped, and other work waits for that end.
func (h *history) holdsUpAStop(a *attempt) bool {
	r := h.runs[a.stay.RunID]
	if a.end != hung || r.stop() == nil || r.end() == nil || r.stop().Epoch != a.stay.Epoch || h.disturbed(a.stay.host, a.began.at, r.end().seen.at) {
		return false
	}
	return a.stay.Limit != nil || a.stay.ScheduledAt != 0 || slices.ContainsFunc(h.outcomes, func(o *outcome) bool {
		return o.stay == a.stay && o.Op == program.OpDefer && o.failure == nil
	})
}

// isBelow reports whether an attempt is in a descendant of a stopped run, and no later run has continued that work.
func (h *history) isBelow(a *attempt, r *run, stop *change) bool {
	rest, inside := strings.CutPrefix(string(a.stay.ThreadID), string(r.thread)+"/")
	if !inside {
		return false
	}
	call := a.Caller
	for range strings.Count(rest, "/") {
		if call.Op == program.OpDefer {
			return false
		}
		call = call.Caller
	}
	id, _, _ := strings.Cut(rest, "/")
	child := h.runs[event.RunID(string(r.thread)+"/"+id)]
	created := slices.Contains(h.chain(r), h.runs[child.last.CallerRunID])
	continued := slices.ContainsFunc(h.waits, func(w *outcome) bool {
		return w.Site == call && w.stay.RunID == r.id && w.at < stop.seen.at && !h.disturbed(w.stay.host, w.at, stop.seen.at) && keyed(call, w.stay).origin == ""
	})
	revived := slices.ContainsFunc(h.inThread(r.thread), func(later *run) bool {
		return later.offset() > r.offset() && later.offset() < h.runs[a.stay.RunID].offset() && h.jobOf(later) == call.Job
	})
	return call.Op == program.OpCall && (created || continued) && !revived
}

func deferredChildrenRun(c court) {
	for _, s := range c.stays {
		by := c.caller(s.job)
		if by == nil || by.Op != program.OpDefer {
			continue
		}
		caller := c.runs[s.CallerRunID]
		if caller == nil || caller.end() == nil || caller.end().Offset > c.runs[s.RunID].first(event.ChangeAcquired).Offset {
			c.objects(s.ThreadID, "%v begins before the end of %q", s, s.CallerRunID)
		} else if s.CallerStatus != caller.status() || !runsAfter(by, caller.status()) {
			c.objects(s.ThreadID, "%v gets the status %q, and %s is %s", s, s.CallerStatus, caller.id, caller.status())
		}
	}
	for _, o := range c.outcomes {
		if o.Op != program.OpDefer || o.failure != nil {
			continue
		}
		last := c.runs[o.stay.RunID]
		for _, r := range c.inThread(last.thread) {
			if r.last.RetryOf == last.id {
				last = r
			}
		}
		ran := slices.ContainsFunc(c.stays, func(s *stay) bool { return s.job == o.Child && s.CallerStatus == last.status() })
		if !ran && last.end() != nil && runsAfter(o.Site, last.status()) && !c.mayHaveMissed(o.Child) {
			c.objects(last.thread, "%s is %s, and %s has not run", last.id, last.status(), o.Child.Label)
		}
	}
}

func runsAfter(deferral *program.Site, status event.Status) bool {
	return deferral.On == nil || slices.Contains(deferral.On, string(status))
}

// mayHaveMissed reports whether hosts died so often that a child has failed before any agent saw it.
func (h *history) mayHaveMissed(job *program.Job) bool {
	return slices.ContainsFunc(h.created, func(r *run) bool {
		return r.code() == event.CodeTooManyTakeovers && (r.job == nil || r.job == job)
	})
}
