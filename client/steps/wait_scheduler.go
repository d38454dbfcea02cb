package steps

import (
	"context"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// This file has the scheduler: one goroutine for each run, which looks after the steps that wait. Such a step blocks on a [wait],
// which is then "parked". The scheduler gives each wait its result when its timer is over, or when a long poll
// (wait_polling.go) has found its message or the end of its child. If the run does nothing but wait, the scheduler gives up its
// concurrency slots, or releases the run (wait_release.go).
//
// The "competitors" of a timer are the messages and children that the run's other waits wait for. For example, an agent races a
// sleep against a child. If the child has ended first, the sleep must not win only because this host has not heard of that yet.

const (
	// settleFor is the time in which other goroutines of the agent can call their steps, or cancel them.
	settleFor = 20 * time.Millisecond
	// clockCheck is how often a long wait checks the clock, because timers do not follow its jumps.
	clockCheck = 10 * time.Second
)

// waitScheduler is the goroutine that ends the waits of one execution, one after another. While the run only waits, the scheduler
// releases it or gives its slots to other runs.
type waitScheduler struct {
	x         *execution
	poller    waitPoller
	checkedAt event.Time // when it last asked for the competitors of a wait
}

// startWaitScheduler starts the scheduler at the first wait of a run.
func (x *execution) startWaitScheduler() {
	x.schedulerOnce.Do(func() {
		s := &waitScheduler{x: x, poller: waitPoller{x: x, cancel: func() {}}}
		x.goroutines.Go(s.run)
	})
}

func (s *waitScheduler) run() {
	x := s.x
	defer s.poller.requests.Wait()
	timer := time.NewTimer(clockCheck)
	defer timer.Stop()
	drain := x.config.Drain
	for x.writer.stopped() == nil {
		action := x.review()
		if s.perform(action) {
			continue
		}
		// Nothing is due. cover keeps a long poll open for all that is awaited, and returns when it must be called again. Sleep
		// until then, until the next review, or until something changes.
		timer.Reset(min(action.reviewAfter, s.poller.cover(action.awaited)))
		select {
		case <-x.openSteps.changed:
		case <-timer.C:
		case <-s.poller.responded:
			// The long poll has ended. Once it is forgotten, cover can begin the next one.
			s.poller.forgetRequest()
		case <-drain:
			drain = nil // a closed channel is always ready, so react only once
		case <-x.writer.ctx.Done():
		}
	}
}

// perform does what is due, and reports whether anything was.
func (s *waitScheduler) perform(action schedulerAction) bool {
	hasCompetitors := action.awaited.Message || len(action.awaited.Calls) > 0
	switch {
	case action.over != nil && hasCompetitors && s.checkedAt < action.over.until:
		// A timer is over, but a message or a child may have come before it.
		s.checkCompetitors(action.awaited, action.over.until)
	case action.over != nil:
		s.handOver(action.over)
	case action.yields && !s.x.slotYielder.yielded.Load():
		// The run waits for children, which may need its slots.
		s.x.slotYielder.yield()
	default:
		return false
	}
	return true
}

// schedulerAction is what the scheduler must do next.
type schedulerAction struct {
	over        *wait          // end this wait. Its field until is the time of its timer
	yields      bool           // give up the slots: the run only waits, and at least for one child
	awaited     client.Awaited // the messages and children to ask for. If over is set, only those of the other waits
	reviewAfter time.Duration  // review again after this time
}

func (a *schedulerAction) reviewWithin(d time.Duration) { a.reviewAfter = min(a.reviewAfter, d) }

// review checks the waits, and returns what to do next. If the run should leave this host, review also stops the work on it.
func (x *execution) review() schedulerAction {
	steps, now := x.openSteps, x.clock.now()
	steps.mu.Lock()
	defer steps.mu.Unlock()
	if w := steps.parked.firstOver(now); w != nil {
		return schedulerAction{over: w, awaited: steps.parked.competitors(w)}
	}
	awaited, until := steps.parked.awaited()
	action := schedulerAction{awaited: awaited, reviewAfter: clockCheck}
	hasTimer, untilTimer := until != 0, time.UnixMilli(int64(until)).Sub(now)
	// The next timer can be due already. Then firstOver has held it back, because a wait that an earlier host began in the same
	// scope is not parked again yet. Parking that wait will wake the scheduler, so no review is scheduled.
	if hasTimer && untilTimer > 0 {
		action.reviewWithin(untilTimer)
	}
	if len(steps.parked) == 0 || !steps.onlyWaits() {
		return action
	}
	// The run only waits, so decide whether it stays on this host. keepFor is the longest wait for which a host keeps a run.
	// run.quiet is the time since the last activity of the steps.
	run := describeWaitingRun(x, awaited, hasTimer && untilTimer <= keepFor)
	if run.quiet < settleFor { // other goroutines may be about to call their steps
		action.reviewWithin(settleFor - run.quiet)
		return action
	}
	switch run.decide() {
	case keepRun:
	case keepUntilQuiet:
		action.reviewWithin(run.neededQuiet - run.quiet)
	case releaseForDrain:
		x.writer.stop(ErrDrained)
	case releaseUntilOver:
		x.writer.stop(&waitingError{awaited, until}) // the cause of the stop says what the released run waits for
	}
	action.yields = len(awaited.Calls) > 0
	return action
}

// checkCompetitors asks the cluster for the messages and children of other waits, before a timer that was due at until wins.
// Otherwise the timer could win a race only because the long poll is at a node that hangs.
func (s *waitScheduler) checkCompetitors(competitors client.Awaited, until event.Time) {
	x := s.x
	s.checkedAt = max(until, event.Time(x.clock.now().UnixMilli()))
	err := x.writer.retry(func(ctx context.Context) error {
		arrived, err := x.handle.Await(ctx, competitors, 0)
		// The response does not say when a message came. So it gets the earliest time, 1, and wins, as it does on a new host.
		x.openSteps.recordArrivals(arrived, 1)
		return err
	})
	if err != nil {
		x.writer.stop(err)
	}
}

// handOver lets the step of a wait store its result, and waits for that. So the results have the order of their times.
func (s *waitScheduler) handOver(w *wait) {
	x := s.x
	// Waits of different kinds may be in a race. Give the agent a moment to cancel the loser.
	if previous := x.openSteps.lastEndedWait.Swap(w); previous != nil && !isSameKind(previous, w) {
		_ = sleep.For(x.writer.ctx, settleFor)
	}
	// The run takes back the slots that it has given up, before it continues. unpark fails if the step no longer waits.
	if x.slotYielder.reacquire() != nil || !x.openSteps.unpark(w) {
		return
	}
	// Closing over unblocks the step. It signals settled when it has stored its result, or has given up.
	close(w.over)
	<-w.settled
}

// isSameKind reports whether two waits are both for a timer, both for an inbox, or both for a child. Only a wait for a child
// has a key.
func isSameKind(a, b *wait) bool {
	return a.message == b.message && (a.key == "") == (b.key == "")
}
