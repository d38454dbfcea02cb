//go:build e2e

package sim

import (
	"slices"
	"time"

	"github.com/runlog/runlog/event"
)

// punctual is how long after its time the run of a schedule exists, if nothing is in the way.
const punctual = 300 * time.Millisecond

// firedBy returns the runs that a schedule has created itself, oldest first.
func (h *history) firedBy(sc *schedule) []*run {
	return where(h.created, func(r *run) bool {
		return h.scheduleOf(r.thread) == sc && !r.isChild() && r == h.inThread(r.thread)[0]
	})
}

// delayOf returns how long after its time a run was seen.
func (h *history) delayOf(sc *schedule, r *run) time.Duration {
	return r.changes[0].seen.at - sc.timeOf(r).Sub(h.began)
}

func timesHaveOneRun(c court) {
	for _, sc := range c.schedules {
		var last *run
		for _, r := range c.firedBy(sc) {
			switch at := sc.timeOf(r); {
			case r.count(event.ChangeCreated) != 1 || r.id != sc.id.RunAt(event.Time(at.UnixMilli())):
				c.objects(r.thread, "%s was created %d times in %s", r.id, r.count(event.ChangeCreated), r.thread)
			case last != nil && (last.end() == nil || last.end().Offset > r.offset()):
				c.objects(r.thread, "%s is created while %s is open", r.id, last.id)
			case c.clocks:
			case at.Sub(sc.first)%sc.every != 0:
				c.objects(r.thread, "the time of %s does not fit %v", r.id, sc.first)
			case last != nil && !at.After(sc.timeOf(last)):
				c.objects(r.thread, "%s comes after %s", r.id, last.id)
			case c.delayOf(sc, r) < -rounding:
				c.objects(r.thread, "%s comes %v early", r.id, -c.delayOf(sc, r))
			}
			last = r
		}
	}
}

// noTimeIsMissed: after each time, a run of the schedule is open. That is the last one, or a new one. A pause or an outage only
// delays this, and the new run is then for the latest time.
func noTimeIsMissed(c court) {
	for _, sc := range c.schedules {
		if c.clocks || sc.first.IsZero() {
			continue
		}
		own := where(c.created, func(r *run) bool { return c.scheduleOf(r.thread) == sc && !r.isChild() })
		for at := sc.first.Sub(c.began); c.mustFire(sc, at) != never; at += sc.every {
			if by := c.mustFire(sc, at); !slices.ContainsFunc(own, func(r *run) bool { return r.isOpenDuring(at-rounding, by) }) {
				c.objects(event.ThreadID(sc.id), "%s has no open run from its time at %v until %v", sc.id, at, by)
			}
		}
		for _, r := range c.firedBy(sc) {
			if seen := r.changes[0].seen.at; c.delayOf(sc, r) > sc.every+punctual && !c.disturbed(nil, seen, seen) {
				c.objects(r.thread, "%s comes %v after its time, so it is not for the latest", r.id, c.delayOf(sc, r))
			}
		}
	}
}

// mustFire returns when the cluster has certainly acted on a time. The result is never if the schedule was removed first.
func (h *history) mustFire(sc *schedule, at time.Duration) time.Duration {
	pauses := h.periodsOf(sc.id, allAgents{})
	for ; ; at += punctual {
		touching := where(pauses, func(p *period) bool { return p.touches(at, at+punctual) })
		if at > stormTime+patience || slices.ContainsFunc(touching, func(p *period) bool { return p.ended == never }) {
			return never
		}
		if len(touching) == 0 && !h.disturbed(nil, at, at+punctual) {
			return at + punctual
		}
	}
}

// isOpenDuring reports whether a run was seen open at some moment between two times.
func (r *run) isOpenDuring(from, to time.Duration) bool {
	return r.changes[0].seen.at <= to && (r.end() == nil || r.end().seen.at >= from)
}
