//go:build e2e

package sim

import (
	"fmt"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/sim/program"
)

type law struct {
	name  string
	check func(court)
}

// laws check a whole history. Hosts and users check a few more while they run: see the calls of [history.breaks].
var laws = []law{
	{"every run ends", everyRunEnds},
	{"a run ends only for a reason", runsEndForReasons},
	{"a step fails only for a reason", stepsFailForReasons},
	{"a call fails only for a reason", callsFailForReasons},
	{"a retry does not fail with a stored error", retriesTryAgain},
	{"a retry is refused only for a reason", retriesAreRefusedForReasons},
	{"a retry from a step is refused only for a reason", cutsAreRefusedForReasons},
	{"a retry after a compensation needs force", compensationsNeedForce},
	{"a retry passes only idle runs", passedRunsAreIdle},
	{"a retry names the runs that it passes", passedRunsAreNamed},
	{"no effect begins below a cancelled run", cancelsStopEverything},
	{"a cancel waits for running functions", cancelsWaitForFunctions},
	{"a deferred child runs after the right end", deferredChildrenRun},

	{"each effect has one key", effectsHaveOneKey},
	{"an effect that must not be repeated happens once", onceMeansOnce},
	{"no finished step runs again", finishedStepsStay},
	{"all hosts get the same outcome", outcomesAgree},
	{"a step tries again as its retry says", attemptsFollowTheRetry},
	{"limits hold", limitsHold},

	{"no wait ends early", noWaitEndsEarly},
	{"timeouts come in time", timeoutsComeInTime},

	{"each message is received once", messagesAreReceivedOnce},
	{"a thread has one run at a time", runsTakeTurns},
	{"readers see no fault", readersSeeNoFault},

	{"runs inherit their terms", termsAreInherited},
	{"a pause holds", pausesHold},
	{"the concurrency of an agent holds", concurrencyHolds},
	{"claims keep their order", claimsKeepTheirOrder},
	{"tenants take turns", tenantsTakeTurns},
	{"no place stays empty while a run is ready", noSlotStaysEmpty},
	{"each time of a schedule has at most one run", timesHaveOneRun},
	{"no time of a schedule is missed", noTimeIsMissed},
}

// lawsOfDrills check a cluster from an old backup. Its history lacks what hosts have done before.
var lawsOfDrills = []law{
	{"every run ends after a restore", everyRunEnds},
	{"no job is lost after a restore", noJobIsLost},
	{"runs keep their terms after a restore", termsAreInherited},
	{"a restore with a pause starts nothing", pausesHold},
	{"each time of a schedule has at most one run after a restore", timesHaveOneRun},
	{"an effect keeps its key after a restore", keysSurviveRestores},
	{"no step from before the backup runs again", backedUpStepsStay},
}

type violation struct {
	law    string
	thread event.ThreadID // empty: unknown
	text   string
}

// breaks notes a violation. The caller holds the lock.
func (h *history) breaks(law string, thread event.ThreadID, format string, args ...any) {
	h.violations = append(h.violations, violation{law, thread, fmt.Sprintf(format, args...)})
}

// court is a history before one law.
type court struct {
	*history
	law string
}

func (c court) objects(thread event.ThreadID, format string, args ...any) {
	c.breaks(c.law, thread, format, args...)
}

// judge returns all violations. The simulation has stopped.
func (h *history) judge() []violation {
	h.mu.Lock()
	defer h.mu.Unlock()
	binding := laws
	if h.original != nil {
		binding = lawsOfDrills
	}
	for _, law := range binding {
		law.check(court{h, law.name})
	}
	return h.violations
}

// The following say when two calls of an instruction are the same step.

// lineage returns p and the instructions around it, also those in the jobs of its callers.
func lineage(p *program.Site) (all []*program.Site) {
	for ; p != nil; p = p.Caller {
		all = slices.AppendSeq(all, p.Outwards())
	}
	return all
}

func isApproved(p *program.Site) bool { return p.AfterDecision && p.Instruction == p.Job.Answered[0] }

// identity names a step in all runs that share its key.
type identity struct {
	label  string
	origin event.RunID
}

// keyed returns the identity of a step for its key. Each end of a caller gets a deferred child of its own, and a call that the
// run with a decision makes itself is new after each decision.
func keyed(p *program.Site, in *stay) identity {
	if slices.ContainsFunc(lineage(p), func(around *program.Site) bool {
		return around.Op == program.OpDefer && around != p || around.Op == program.OpTool && around.AfterDecision && !isApproved(around)
	}) {
		return identity{p.Label, in.origin()}
	}
	return identity{label: p.Label}
}

// stored returns the identity of a step for its result. After the same decision again, steps outside the approved tool
// run again, unless they must not be repeated.
func stored(p *program.Site, in *stay) identity {
	if p.AfterDecision && !p.Once && !p.Within(isApproved) {
		return identity{p.Label, in.origin()}
	}
	return keyed(p, in)
}

func (h *history) attemptsOf(label string) []*attempt {
	return where(h.attempts, func(a *attempt) bool { return a.Label == label })
}

func (h *history) staysOf(r *run) []*stay {
	return where(h.stays, func(s *stay) bool { return s.RunID == r.id })
}

// lastStay returns the stay with the highest epoch, or nil.
func (h *history) lastStay(r *run) (last *stay) {
	for _, s := range h.staysOf(r) {
		if last == nil || s.Epoch > last.Epoch {
			last = s
		}
	}
	return last
}

// caller returns the call or the defer that creates a job, or nil.
func (h *history) caller(job *program.Job) *program.Site {
	if len(job.Program) == 0 { // a webhook
		return nil
	}
	return h.sites[job.Program[0].Label].Caller
}

func (h *history) isDeferred(job *program.Job) bool {
	return slices.ContainsFunc(lineage(h.caller(job)), func(p *program.Site) bool { return p.Op == program.OpDefer })
}

// jobOf returns the job of a run. It is nil if no host has had a run of that child.
func (h *history) jobOf(r *run) *program.Job {
	for _, s := range h.stays {
		if r.job == nil && s.ThreadID == r.thread {
			return s.job
		}
	}
	return r.job
}

// inThread returns the runs of a thread, oldest first.
func (h *history) inThread(thread event.ThreadID) []*run {
	return where(h.created, func(r *run) bool { return r.thread == thread })
}

// chain returns r and the runs that it retries, newest first.
func (h *history) chain(r *run) (all []*run) {
	for ; r != nil; r = h.runs[r.last.RetryOf] {
		all = append(all, r)
	}
	return all
}

// offset returns the position of a run's creation among all changes.
func (r *run) offset() event.Offset { return r.changes[0].Offset }
