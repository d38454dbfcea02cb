//go:build e2e

package sim

import (
	"errors"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/sim/program"
)

func effectsHaveOneKey(c court) {
	for _, all := range groups(c.attempts, func(a *attempt) identity { return keyed(a.Site, a.stay) }) {
		if at := slices.IndexFunc(all, func(a *attempt) bool { return a.key != all[0].key }); at >= 0 {
			c.objects(all[0].stay.ThreadID, "%v and %v have two keys", all[0], all[at])
		}
	}
	for _, all := range groups(c.attempts, func(a *attempt) string { return a.key }) {
		if at := slices.IndexFunc(all, func(a *attempt) bool { return a.Label != all[0].Label }); at >= 0 {
			c.objects(all[0].stay.ThreadID, "%v and %v share a key", all[0], all[at])
		}
	}
	for _, a := range c.attempts { // other packages and older versions compute the same
		if a.Outer == nil && a.Op == program.OpTool && !a.AfterDecision && a.key != event.StepKey(a.stay.origin(), "tool:"+a.Name+"#1") {
			c.objects(a.stay.ThreadID, "%v has the key of another name", a)
		}
	}
}

// onceMeansOnce allows a further attempt only after an error, and only if a retry asks for it.
func onceMeansOnce(c court) {
	once := where(c.attempts, func(a *attempt) bool { return a.Once })
	for _, all := range groups(once, func(a *attempt) identity { return keyed(a.Site, a.stay) }) {
		retried := all[0].Within(func(p *program.Site) bool { return p.Retry != nil })
		for i, a := range all[1:] {
			if before := all[i]; !retried || before.end != threw && before.end != panicked {
				c.objects(a.stay.ThreadID, "%v begins after %v", a, before)
			}
		}
	}
}

// follows reports whether a stay is the same as another, or comes after it. A paused host can go on in an earlier one.
func (h *history) follows(later, earlier *stay) bool {
	if later.RunID == earlier.RunID {
		return later.Epoch >= earlier.Epoch
	}
	return h.runs[later.RunID].offset() > h.runs[earlier.RunID].offset()
}

func finishedStepsStay(c court) {
	for _, o := range c.lastingOutcomes() {
		for _, a := range c.attemptsOf(o.Label) {
			if o.failure == nil && a.began.line > o.line && c.follows(a.stay, o.stay) && stored(a.Site, a.stay) == stored(o.Site, o.stay) {
				c.objects(a.stay.ThreadID, "%v begins after %v", a, o)
			}
		}
	}
}

func outcomesAgree(c court) {
	values := where(c.lastingOutcomes(), func(o *outcome) bool { return o.failure == nil })
	for _, all := range groups(values, func(o *outcome) identity { return stored(o.Site, o.stay) }) {
		// A retry starts the time of an inbox again if that has ended after the failure.
		for len(all) > 1 && all[0].WaitMs > 0 && all[0].value == "" && all[len(all)-1].stay.RetryOf != "" && all[0].stay.RunID != all[len(all)-1].stay.RunID {
			all = all[1:]
		}
		first := all[0]
		if at := slices.IndexFunc(all, func(o *outcome) bool { return o.value != first.value }); at >= 0 {
			c.objects(first.stay.ThreadID, "%v and %v", first, all[at])
		}
		if first.HasFunction() && !slices.ContainsFunc(c.attemptsOf(first.Label), func(a *attempt) bool { return a.word == first.value && a.end == returned }) {
			c.objects(first.stay.ThreadID, "no attempt has returned %v", first)
		}
	}
	// A failure stays within its run, unless a step around it tries again.
	final := where(c.outcomes, func(o *outcome) bool {
		return o.Outer == nil || !o.Outer.Within(func(p *program.Site) bool { return p.Retry != nil })
	})
	for _, all := range groups(final, func(o *outcome) identity { return identity{o.Label, o.stay.RunID} }) {
		if at := slices.IndexFunc(all, func(o *outcome) bool { return !alike(o, all[0]) }); at >= 0 {
			c.objects(all[0].stay.ThreadID, "%v with %+v, and %v with %+v", all[0], all[0].failure, all[at], all[at].failure)
		}
	}
}

// alike reports whether an agent decides in the same way on two outcomes.
func alike(one, other *outcome) bool {
	a, b := one.failure, other.failure
	if a == nil || b == nil {
		return a == b
	}
	return a.Text == b.Text && a.Code == b.Code && a.RunID == b.RunID && a.Cause == b.Cause && one.declined == other.declined
}

// attemptsFollowTheRetry looks at the steps that no other step or decision can begin anew.
func attemptsFollowTheRetry(c court) {
	own := where(c.attempts, func(a *attempt) bool {
		return a.Outer == nil || !a.Outer.Within(func(p *program.Site) bool { return p.Retry != nil })
	})
	for _, all := range groups(own, func(a *attempt) identity { return identity{a.Label, a.stay.RunID} }) {
		for i, a := range all[1:] {
			before := all[i]
			switch sameHost := a.stay == before.stay; {
			case a.stay.Epoch < before.stay.Epoch:
			case a.number < before.number && c.wasStored(before): // a number comes again if a host dies before its start record
				c.objects(a.stay.ThreadID, "%v has the number %d after %d", a, a.number, before.number)
			case sameHost && (a.Retry == nil || a.Retry.Unless != "" && errors.Is(before.err, errDeclined) && before.end == threw):
				c.objects(a.stay.ThreadID, "%v begins after %v", a, before)
			case before.end == threw && a.Retry != nil && (sameHost || c.slept(before.stay)) && a.began.at < before.ended.at+millis(a.Retry.DelayMs):
				c.objects(a.stay.ThreadID, "%v begins only %v after %v", a, a.began.at-before.ended.at, before)
			}
		}
	}
}

// wasStored reports whether it is certain that the log has the start of the attempts before a.
func (h *history) wasStored(a *attempt) bool {
	return !h.disturbed(a.stay.host, a.began.at, a.began.at) || a.Once
}

// slept reports whether a host has released a run because all its steps waited.
func (h *history) slept(s *stay) bool {
	return slices.ContainsFunc(h.runs[s.RunID].changes, func(c change) bool { return c.Change.Change == event.ChangeSleeping && c.Epoch == s.Epoch })
}

// limitsHold counts the attempts whose outcome their own host has stored. That host had the run during all of the attempt.
func limitsHold(c court) {
	working := where(c.attempts, func(a *attempt) bool {
		return a.Inner == nil && a.end == returned && slices.ContainsFunc(c.outcomes, func(o *outcome) bool { return o.stay == a.stay && o.value == a.word })
	})
	for _, a := range working {
		beside := where(working, func(b *attempt) bool { return b.began.at <= a.began.at && a.began.at < b.ended.at })
		runs := func(counts func(*attempt) bool) int {
			return len(groups(where(beside, counts), func(b *attempt) event.RunID { return b.stay.RunID }))
		}
		if limit := a.Job.Limit; limit != nil && runs(func(b *attempt) bool {
			return b.Job.Limit != nil && *b.Job.Limit == *limit && event.Tenant(b.stay.ThreadID) == event.Tenant(a.stay.ThreadID)
		}) > limit.Max {
			c.objects("", "%v exceeds %s beside %v", a, limit.Key, beside)
		}
		if runs(func(b *attempt) bool { return b.stay.host == a.stay.host && b.stay.Agent == a.stay.Agent }) > c.concurrency {
			c.objects("", "%v exceeds the concurrency of %s beside %v", a, a.stay.host.name, beside)
		}
	}
}
