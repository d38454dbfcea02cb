//go:build e2e

package sim

import (
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// "Every run ends" shows that nested calls do not deadlock, and "a run ends only for a reason" that no job is lost.

// termsAreInherited looks at what hosts are told about children, decisions and retries, too.
func termsAreInherited(c court) {
	for _, s := range c.stays {
		want := c.terms[s.job]
		if s.Agent != want.agent || s.Priority.Rank() != want.priority.Rank() || want.keepWaiting && !s.KeepWaiting {
			c.objects(s.ThreadID, "%v has the agent %q and %+v, and not %+v", s, s.Agent, s.Job, want)
		}
		sc := c.scheduleOf(s.ThreadID)
		if sc == nil && s.ScheduledAt != 0 || sc != nil && !isInquiry(s.RunID) && !strings.HasPrefix(string(s.ThreadID), string(sc.id.RunAt(s.ScheduledAt))) {
			c.objects(s.ThreadID, "%v is scheduled at %d", s, s.ScheduledAt)
		}
	}
}

// agentOf knows no agent for a purged run that no host has had.
func (h *history) agentOf(r *run) (agent event.AgentName, known bool) {
	if job := h.jobOf(r); job != nil {
		return h.terms[job].agent, true
	}
	return r.last.Agent, r.last.RunID != ""
}

// fellows returns the runs of the same agent, with r.
func (h *history) fellows(r *run) []*run {
	agent, _ := h.agentOf(r)
	return where(h.created, func(other *run) bool {
		name, known := h.agentOf(other)
		return known && name == agent
	})
}

func (r *run) acquisitions() []change {
	return where(r.changes, func(c change) bool { return c.Change.Change == event.ChangeAcquired })
}

func pausesHold(c court) {
	for _, r := range c.created {
		pauses := c.periodsOf(allAgents{})
		if agent, known := c.agentOf(r); known {
			pauses = c.periodsOf(allAgents{}, agent)
		}
		for _, p := range pauses {
			if slices.ContainsFunc(r.acquisitions(), p.covers) {
				c.objects(r.thread, "%s gets a host during %v", r.id, p)
			}
		}
	}
	for _, sc := range c.schedules {
		for _, p := range c.periodsOf(allAgents{}, sc.id) {
			for _, r := range where(c.firedBy(sc), func(r *run) bool { return p.covers(r.changes[0]) }) {
				c.objects(r.thread, "%s is created during %v", r.id, p)
			}
		}
	}
}

// leaseAfter returns ChangeAcquired while a run has a host, ChangeLapsed while that host can come back, and otherwise "". It looks
// at the changes up to an offset.
func (r *run) leaseAfter(offset event.Offset) (state event.ChangeKind) {
	for i, c := range r.changes {
		if c.Offset > offset {
			break
		}
		switch c.Change.Change {
		case event.ChangeAcquired, event.ChangeLapsed:
			state = c.Change.Change
		case event.ChangeSleeping, event.ChangeWaiting, event.ChangeEnded:
			state = ""
		case event.ChangeReleased:
			if before := r.changes[i-1]; before.Change.Change != event.ChangeReady || before.Offset != c.Offset-1 { // old hosts get both for a ready run
				state = ""
			}
		}
	}
	return state
}

func (r *run) descendsFrom(other *run) bool {
	return strings.HasPrefix(string(r.thread), string(other.thread)+"/")
}

// concurrencyAt returns the concurrency that was certainly in force for a change of a run, or 0.
func (h *history) concurrencyAt(r *run, c change) int {
	agent, known := h.agentOf(r)
	for _, p := range h.periodsOf(slotsOf(agent)) {
		if known && p.covers(c) {
			return p.slots
		}
	}
	return 0
}

// borrows reports whether a run is the only one with a host below a caller of the same agent that has a host, too.
func (h *history) borrows(r *run, at event.Offset) bool {
	fellows := h.fellows(r)
	return slices.ContainsFunc(fellows, func(caller *run) bool {
		return r.descendsFrom(caller) && caller.leaseAfter(at) != "" && !slices.ContainsFunc(fellows, func(other *run) bool {
			return other != r && other.descendsFrom(caller) && other.leaseAfter(at) == event.ChangeAcquired
		})
	})
}

// concurrencyHolds counts the runs on hosts whenever one more gets a host. A caller does not count beside its descendant.
//
// Callers can also wait for a child of another agent, or for one that needs a limit. To end such a wait, a child or the run that
// keeps the limit may get the slot of any caller.
func concurrencyHolds(c court) {
	for _, r := range c.created {
		for _, got := range r.acquisitions() {
			most := c.concurrencyAt(r, got)
			if most == 0 || c.borrows(r, got.Offset) {
				continue
			}
			onHosts := where(c.fellows(r), func(other *run) bool { return other.leaseAfter(got.Offset) == event.ChangeAcquired })
			awaited := onHosts
			keepsLimit := c.isLimited(r) && r.leaseAfter(got.Offset-1) == event.ChangeLapsed
			if r.isChild() || keepsLimit {
				awaited = where(c.created, func(other *run) bool {
					return other.offset() < got.Offset && (other.end() == nil || other.end().Offset > got.Offset)
				})
			}
			working := where(onHosts, func(caller *run) bool {
				descends := func(other *run) bool { return other.offset() < got.Offset && other.descendsFrom(caller) }
				// After its child has ended, a caller can still wait for its slot in the limit.
				stalled := keepsLimit && caller != r && c.isLimited(caller) && slices.ContainsFunc(c.created, descends)
				return !stalled && !slices.ContainsFunc(awaited, descends)
			})
			if len(working) > most {
				c.objects("", "%s gets a host at %v, and then %v work with the concurrency %d", r.id, got.seen.at, idsOf(working), most)
			}
		}
	}
}

func (h *history) isLimited(r *run) bool {
	job := h.jobOf(r)
	return job != nil && job.Limit != nil
}

func idsOf(runs []*run) (ids []event.RunID) {
	for _, r := range runs {
		ids = append(ids, r.id)
	}
	return ids
}

// isPlain reports whether a run is ready from its creation until its first host.
func (h *history) isPlain(r *run) bool {
	return !r.isChild() && r.job != nil && r.job.Limit == nil && r == h.inThread(r.thread)[0] &&
		!slices.ContainsFunc(h.asks, func(a *ask) bool { return a.job == r.job && a.startIn > 0 })
}

// readyUntil returns the end of the first wait of a plain run.
func (r *run) readyUntil() time.Duration {
	if c := r.first(event.ChangeAcquired, event.ChangeCancelRequested, event.ChangeEnded); c != nil {
		return c.seen.at
	}
	return stormTime + patience
}

// isCalm reports whether no fault of a node or a host can have delayed a claim between two times.
func (h *history) isCalm(from, to time.Duration) bool {
	const promise = 3 * time.Second // runs are kept for a claim whose host has just died
	return !h.disturbed(nil, from, to) &&
		!slices.ContainsFunc(h.disturbances, func(d *disturbance) bool { return d.from <= to && from <= d.to+promise }) &&
		!slices.ContainsFunc(h.attempts, func(a *attempt) bool { return a.end == crashed && a.ended.at <= to && from <= a.ended.at+promise })
}

// mayHaveHost reports whether a run can have had a host between two times.
func (r *run) mayHaveHost(from, to time.Duration) bool {
	for i, c := range r.changes {
		if c.seen.at <= to && r.leaseAfter(c.Offset) != "" && (i+1 == len(r.changes) || r.changes[i+1].seen.at >= from) {
			return true
		}
	}
	return false
}

// claimTime is the longest time from the leader's choice to the change that shows it.
const claimTime = 50 * time.Millisecond

// choices yields each plain run that has got its first host, with each plain run of its agent that was ready and went on waiting.
func (h *history) choices() iter.Seq2[*run, *run] {
	return func(yield func(first, second *run) bool) {
		for _, first := range where(h.created, h.isPlain) {
			got := first.first(event.ChangeAcquired)
			if got == nil || !h.isCalm(got.seen.at-claimTime, got.seen.at+claimTime) {
				continue
			}
			for _, second := range where(h.fellows(first), h.isPlain) {
				waits := second.changes[0].seen.at < got.seen.at-claimTime && second.readyUntil() > got.seen.at+claimTime
				if waits && !yield(first, second) {
					return
				}
			}
		}
	}
}

func claimsKeepTheirOrder(c court) {
	for first, second := range c.choices() {
		at, ahead := first.readyUntil(), c.terms[first.job].priority.Rank()-c.terms[second.job].priority.Rank()
		if event.Tenant(first.thread) == event.Tenant(second.thread) {
			if ahead < 0 || ahead == 0 && second.offset() < first.offset() {
				c.objects("", "%s gets a host at %v, before %s of the same tenant", first.id, at, second.id)
			}
			continue
		}
		certain := where(c.fellows(first), func(r *run) bool {
			return event.Tenant(r.thread) == event.Tenant(first.thread) && c.worksThroughout(r, at-claimTime, at+claimTime)
		})
		possible := c.mayBeServed(second, at-claimTime, at+claimTime)
		if len(possible) < len(certain) {
			c.objects("", "%s gets a host at %v beside %v, before %s beside %v", first.id, at, idsOf(certain), second.id, idsOf(possible))
		}
	}
}

// tenantsTakeTurns bounds the wait of a tenant without a run on a host: each other tenant passes it at most once.
func tenantsTakeTurns(c court) {
	passers := map[*run][]*run{}
	for first, waiting := range c.choices() {
		if event.Tenant(first.thread) == event.Tenant(waiting.thread) {
			continue
		}
		for _, other := range passers[waiting] {
			from, to := min(first.readyUntil(), other.readyUntil())-claimTime, max(first.readyUntil(), other.readyUntil())+claimTime
			if event.Tenant(other.thread) == event.Tenant(first.thread) && c.isCalm(from, to) && len(c.mayBeServed(waiting, from, to)) == 0 {
				c.objects("", "%s and %s get hosts between %v and %v, and the tenant of %s gets none", other.id, first.id, from, to, waiting.id)
			}
		}
		passers[waiting] = append(passers[waiting], first)
	}
}

// mayBeServed returns the runs with the tenant and the agent of a plain run that can have had a host between two times.
func (h *history) mayBeServed(like *run, from, to time.Duration) []*run {
	return where(h.created, func(r *run) bool {
		agent, known := h.agentOf(r)
		return event.Tenant(r.thread) == event.Tenant(like.thread) && (!known || agent == h.terms[like.job].agent) && r.mayHaveHost(from, to)
	})
}

// worksThroughout reports whether a run without children has had one host from one time to another.
func (h *history) worksThroughout(r *run, from, to time.Duration) bool {
	for i, c := range r.changes[:len(r.changes)-1] {
		if c.Change.Change == event.ChangeAcquired && c.seen.at < from && r.changes[i+1].seen.at > to {
			return !slices.ContainsFunc(h.created, func(other *run) bool { return other.descendsFrom(r) })
		}
	}
	return false
}

// noSlotStaysEmpty finds a claim that the leader has forgotten to serve. Its host would claim again, so every run would still end.
func noSlotStaysEmpty(c court) {
	const span = time.Second // a host needs less to start
	for _, r := range where(c.created, c.isPlain) {
		agent, fellows := c.terms[r.job].agent, c.created
		if !c.retention {
			fellows = c.fellows(r)
		}
		for from := r.changes[0].seen.at; from+span < r.readyUntil(); from += span / 2 {
			slots := c.concurrency
			for _, p := range c.periodsOf(slotsOf(agent), agent, allAgents{}, deploy{}) {
				if p.touches(from, from+span) {
					slots = min(slots, p.slots) // only a concurrency has any
				}
			}
			onHosts := where(fellows, func(other *run) bool { return other.mayHaveHost(from, from+span) })
			if len(onHosts) < slots && c.isCalm(from, from+span) {
				c.objects("", "%s waits from %v for %v, although only %v use the %d places", r.id, from, span, idsOf(onHosts), slots)
				break
			}
		}
	}
}
