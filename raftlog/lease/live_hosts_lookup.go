package lease

import (
	"iter"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file finds the hosts that could claim a run. Hosts that claim the same runs form a group, and each of their processes is an
// instance of it (live_hosts.go). For a run in the thread "acme:7", the groups are those that claim exactly this thread, and those
// that claim one of its prefixes: "", "a", "ac", and so on.
//
// A [presence] is a group or an instance. It is alive until the time in its field until, and a group's reach selects the runs
// that it claims. The groups belong to [windowPauses], because a live host pauses the takeover windows of these runs.

// covering returns the groups that claim the run, also if they are dead.
func (ps *windowPauses) covering(o *offer) iter.Seq[*presence] {
	return func(yield func(*presence) bool) {
		yieldHosts := func(target claimTarget) bool {
			for _, p := range ps.groups[target] {
				if p.reach.Covers(o.thread(), o.item.id) && !yield(p) {
					return false
				}
			}
			return true
		}
		agent := o.agent()
		thread := string(o.thread())
		if !yieldHosts(claimTarget{agent: agent, threads: thread, oneThread: true}) {
			return
		}
		for n := range len(thread) + 1 {
			if !yieldHosts(claimTarget{agent: agent, threads: thread[:n]}) {
				return
			}
		}
	}
}

// ofHosts returns the group that is alive longest among those that claim the run, or nil.
func (ps *windowPauses) ofHosts(o *offer) (latest *presence) {
	for p := range ps.covering(o) {
		if latest == nil || p.until > latest.until {
			latest = p
		}
	}
	return latest
}

// unserved returns a test of whether no live host claims a run. The test remembers the last live group that it has found, and
// tries that one first. So use it for only one search among the runs of one agent.
//
// A host that has left (it takes no more runs) normally does not count as live. The exception is a run that was just given
// back, because its host could not follow its step records. That run fails in a moment. If it were reported as unserved, new
// hosts would be started for it, and each would give it back again.
func (ps *windowPauses) unserved() func(*offer) bool {
	var last *presence
	return func(o *offer) bool {
		if last != nil && last.reach.Covers(o.thread(), o.item.id) {
			return false
		}
		for p := range ps.covering(o) {
			if p.stays(ps.now()) {
				last = p
				return false
			}
			if p.until > ps.now() && o.justGivenBack() {
				return false
			}
		}
		return true
	}
}

// coverAll reports whether a single group claims all of these runs, and has an instance that is alive and has not left.
func (ps *windowPauses) coverAll(runs command.ReadyRuns, now time.Duration) bool {
	for n := range len(runs.Prefix) + 1 {
		for _, p := range ps.groups[claimTarget{agent: runs.Agent, threads: runs.Prefix[:n]}] {
			// A reach can also demand a prefix of the runs' ids (Reach.Runs). That must be no narrower than the tenant of the
			// threads: for the prefix "acme:chat-", "" and "acme:" are enough, but "acme:r" is not.
			if p.stays(now) && strings.HasPrefix(event.Tenant(runs.Prefix), p.reach.Runs) {
				return true
			}
		}
	}
	return false
}

// stays reports whether the group p has an instance that is alive, and has not left.
func (p *presence) stays(now time.Duration) bool {
	if p.until > now {
		for _, instance := range p.instances {
			if instance.until > now && !instance.left {
				return true
			}
		}
	}
	return false
}
