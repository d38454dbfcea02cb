//go:build e2e

package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/sim/program"
)

// situation is something that must occur in some seeds. Otherwise a law about it holds without having been tested.
type situation struct {
	name   string
	occurs func(*history) bool
}

func inRun(is func(*history, *run) bool) func(*history) bool {
	return func(h *history) bool { return slices.ContainsFunc(h.created, func(r *run) bool { return is(h, r) }) }
}

func inAttempt(is func(*attempt) bool) func(*history) bool {
	return func(h *history) bool { return slices.ContainsFunc(h.attempts, is) }
}

func inOutcome(is func(*outcome) bool) func(*history) bool {
	return func(h *history) bool { return slices.ContainsFunc(h.outcomes, is) }
}

func failure(op program.Op, code string) func(*history) bool {
	return inOutcome(func(o *outcome) bool { return o.Op == op && o.failure != nil && o.failure.Code == code })
}

func refusedRetry(reason event.RetryObstacle) func(*history) bool {
	return func(h *history) bool {
		return slices.ContainsFunc(h.retries, func(r *retry) bool {
			refusal, ok := errors.AsType[*event.NotRetryable](r.err)
			return ok && refusal.Reason == reason
		})
	}
}

func fault(name string) situation {
	return situation{"a fault: it " + name, func(h *history) bool {
		return slices.ContainsFunc(h.disturbances, func(d *disturbance) bool { return d.fault == name })
	}}
}

func situations() []situation {
	all := []situation{
		consumed(client.SyncListed), consumed(client.SyncProgress), consumed(event.ChangeDeleted), consumed(event.ChangePurged),
		consumed(event.ChangeUpdated), consumed(event.ChangeThreadUpdated),
		{"a step is cut off and runs again", inAttempt(func(a *attempt) bool { return a.number > 1 && a.Retry == nil && a.stay.RetryOf == "" })},
		{"a second host gets a summary", inRun(func(h *history, r *run) bool { return len(where(h.staysOf(r), (*stay).hasSummary)) > 1 })},
		{"a branch has several pages", inRun(func(_ *history, r *run) bool { return r.result != nil && len(r.result.pages) > 1 })},
		{"a step is interrupted", inOutcome(func(o *outcome) bool { return o.failure != nil && errors.Is(o.failure, steps.ErrInterrupted) })},
		{"a step tries again", inAttempt(func(a *attempt) bool { return a.Flaky > 0 && a.end == returned })},
		{"a step is declined and does not try again", inOutcome(func(o *outcome) bool { return o.declined && o.Retry != nil && o.Retry.Unless != "" })},
		{"a step panics", inAttempt(func(a *attempt) bool { return a.end == panicked })},
		{"a step hangs until its timeout", inOutcome(func(o *outcome) bool { return o.Hangs && o.failure != nil })},
		{"a step hangs until its run times out", inAttempt(func(a *attempt) bool { return a.end == hung && a.TimeoutMs == 0 })},
		{"a stop waits for a function", func(h *history) bool { return slices.ContainsFunc(h.attempts, h.holdsUpAStop) }},
		{"an inbox hears a message", inOutcome(func(o *outcome) bool { return o.Op == program.OpInbox && o.value != "" })},
		{"a nap wins a race", inOutcome(func(o *outcome) bool { return o.Op == program.OpNap && o.Outer != nil && o.Outer.Op == program.OpRace })},
		{"a call times out", failure(program.OpCall, event.CodeStepTimeout)},
		{"the question of a child expires", failure(program.OpCall, event.CodeInterruptExpired)},
		{"a grandchild works", inAttempt(func(a *attempt) bool { return strings.Count(string(a.stay.ThreadID), "/") == 2 })},
		{"a run sleeps without a host", inRun(func(_ *history, r *run) bool { return r.count(event.ChangeSleeping) > 0 })},
		{"a run times out", inRun(func(_ *history, r *run) bool { return r.code() == event.CodeRunTimeout && !r.isChild() })},
		{"a crash loop is stopped", inRun(func(_ *history, r *run) bool { return r.code() == event.CodeTooManyTakeovers })},
		{"a child is cancelled", inRun(func(_ *history, r *run) bool {
			return r.isChild() && r.status() == event.StatusCancelled && !r.last.Skipped
		})},
		{"a retry completes", inRun(func(_ *history, r *run) bool { return r.last.RetryOf != "" && r.finished() })},
		{"a retry continues a child", inRun(func(_ *history, r *run) bool { return r.last.RetryOf != "" && r.finished() && r.isChild() })},
		{"a retry from a step completes", inRun(func(h *history, r *run) bool { return h.wasCut(h.runs[r.last.RetryOf]) && r.finished() })},
		{"a retry passes a webhook", inRun(func(h *history, r *run) bool { return isWebhook(r.id) && slices.Contains(h.passed, r.id) })},
		{"a forced retry completes", inRun(func(_ *history, r *run) bool { return r.last.Forced && r.finished() })},
		{"a retry is refused after a later step", refusedRetry(event.RetryLaterStep)},
		{"a retry is refused after a cleanup", refusedRetry(event.RetryCleanedUp)},
		{"a deferred child runs after a cancel", inAttempt(func(a *attempt) bool { return a.stay.CallerStatus == event.StatusCancelled })},
		{"a deferred child is skipped", inRun(func(_ *history, r *run) bool { return r.last.Skipped && r.last.DeferOn != 0 })},
		{"the question of a child is approved", inAttempt(func(a *attempt) bool { return a.AfterDecision && a.Caller != nil })},
		{"a host gets a run after an id was forgotten", func(h *history) bool {
			return slices.ContainsFunc(h.created, func(r *run) bool { return r.last.Epoch > event.EpochsPerCycle && !r.last.Epoch.Restored() })
		}},
		{"a question is approved again under retention", func(h *history) bool {
			return h.retention && slices.ContainsFunc(h.decisions, func(a *decision) bool { return a.again && a.err == nil })
		}},
		fault(killed), fault(paused), fault(drained), fault(stopped), repeatedInterrupt,
	}
	for _, f := range nodeFaults {
		if f.name != moved {
			all = append(all, fault(f.name))
		}
	}
	return all
}

func situationsOfJobs() []situation {
	outlasts := func(by keeper) situation {
		return situation{"a run outlasts its window in a deploy, by " + string(by), inRun(func(h *history, r *run) bool {
			return h.keptBy == by && slices.ContainsFunc(h.periodsOf(deploy{}), func(p *period) bool {
				return p.ending-p.began > h.window()+h.lease && r.isOpenDuring(p.began, p.began) && r.isOpenDuring(p.ending, p.ending)
			})
		})}
	}
	return []situation{
		outlasts(byOption), outlasts(bySetting), outlasts(byPause),
		{"a run is created in a pause", inRun(func(h *history, r *run) bool {
			agent, _ := h.agentOf(r)
			return slices.ContainsFunc(h.periodsOf(agent), func(p *period) bool { return p.covers(r.changes[0]) })
		})},
		{"a child uses the place of its caller", inRun(func(h *history, r *run) bool {
			got := r.first(event.ChangeAcquired)
			return got != nil && h.concurrencyAt(r, *got) == 1 && h.borrows(r, got.Offset)
		})},
		{"a run passes an older one by its priority", inPair(func(h *history, first, second *run) bool {
			return first.offset() > second.offset() && event.Tenant(first.thread) == event.Tenant(second.thread)
		})},
		{"a run passes an older one of a busy tenant", inPair(func(h *history, first, second *run) bool {
			return first.offset() > second.offset() && event.Tenant(first.thread) != event.Tenant(second.thread)
		})},
		{"a schedule skips a time", func(h *history) bool {
			return slices.ContainsFunc(h.schedules, func(sc *schedule) bool {
				runs := h.firedBy(sc)
				return len(runs) > 1 && sc.timeOf(runs[len(runs)-1]).Sub(sc.timeOf(runs[0])) >= sc.every*time.Duration(len(runs))
			})
		}},
		{"a schedule makes up for a time", inRun(func(h *history, r *run) bool {
			sc := h.scheduleOf(r.thread)
			return sc != nil && !h.clocks && slices.Contains(h.firedBy(sc), r) && h.delayOf(sc, r) > punctual
		})},
		{"a scheduled run has a child", inRun(func(h *history, r *run) bool { return r.isChild() && h.scheduleOf(r.thread) != nil })},
		{"a drill repeats an effect", func(h *history) bool {
			return h.drill != nil && slices.ContainsFunc(h.drill.attempts, func(a *attempt) bool { return len(h.attemptsOf(a.Label)) > 0 })
		}},
		{"a host with a lost lease writes in a drill", func(h *history) bool {
			return h.drill != nil && slices.ContainsFunc(h.drill.stays, func(s *stay) bool { return len(h.drill.rivalsOf(s)) > 0 })
		}},
		fault(moved), fault("restarts"), fault("hands over"),
	}
}

func inPair(is func(h *history, first, second *run) bool) func(*history) bool {
	return func(h *history) bool {
		for first, second := range h.choices() {
			if is(h, first, second) {
				return true
			}
		}
		return false
	}
}

// tally counts what has occurred in some seeds.
type tally struct {
	wanted []situation

	mu                            sync.Mutex
	seeds, runs, attempts, faults int
	situations                    map[string]int // the seeds that have it
}

func (t *tally) add(h *history) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.situations == nil {
		t.situations = map[string]int{}
	}
	t.seeds, t.runs, t.attempts, t.faults = t.seeds+1, t.runs+len(h.created), t.attempts+len(h.attempts), t.faults+len(h.disturbances)
	for _, s := range t.wanted {
		if s.occurs(h) {
			t.situations[s.name]++
		}
	}
}

func (t *tally) String() string {
	text := fmt.Sprintf("%d seeds with %d runs, %d effects and %d faults. The seeds in which", t.seeds, t.runs, t.attempts, t.faults)
	for _, s := range t.wanted {
		text += fmt.Sprintf("\n%6d  %s", t.situations[s.name], s.name)
	}
	return text
}
