package steps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// This file has the waiter: one goroutine for each run, which looks after the steps that wait (the parked waits of wait.go).
// It polls the cluster for messages and for the ends of children, and gives each wait its result. If the run does nothing but
// wait, the waiter gives up its concurrency slots, or releases the run until the wait is over.

// ErrWaiting is the cause of the agent's ended context when the run leaves its host because it only waits. This is no
// failure. A host calls the agent again when the wait is over.
var ErrWaiting = errors.New("the run waits without a host")

// departure is the cause with which the waiter stops the work, so that the run leaves its host. It has what the run waits for.
type departure struct {
	awaited client.Awaited
	until   event.Time // on the clock of the execution
}

func (*departure) Error() string        { return ErrWaiting.Error() }
func (*departure) Is(target error) bool { return target == ErrWaiting }

const (
	// keepFor is the longest wait for which a host keeps a run.
	keepFor = 5 * time.Second
	// settleFor is the time in which other goroutines of the agent can call their steps, or cancel them.
	settleFor = 20 * time.Millisecond
	// lingerFor replaces settleFor if a goroutine has got a result and has called no step since.
	lingerFor = time.Second
	// fewSteps is the longest replay that is cheap enough to repeat after each child. A run that has replayed more steps
	// stays on its host for a while (ClaimedRun.Stay) when it waits for children.
	fewSteps = 50
	// watchFor is how long a node may hold one request for messages and calls. A node that hangs delays them by this time.
	watchFor = 10 * time.Second
	// clockCheck is how often a long wait checks the clock, because timers do not follow its jumps.
	clockCheck = 10 * time.Second
)

// waiter is the goroutine that ends the waits of one execution, one after another. While the run only waits, the waiter
// releases it or gives its slots to other runs.
type waiter struct {
	x *execution

	// The following describe the long poll for messages and children.
	watches   sync.WaitGroup
	watched   []string // the keys in the open request, in the order of their waits. "" stands for a message
	unwatch   context.CancelFunc
	responded chan struct{} // closed when that request has ended
	unwatched time.Time     // since when a wait is not covered by that request. Zero if all are

	checkedAt event.Time // when it last asked for the competitors of a wait
}

// startWaiter starts the waiter at the first wait of a run.
func (x *execution) startWaiter() {
	x.waiterOnce.Do(func() { x.goroutines.Go((&waiter{x: x, unwatch: func() {}}).run) })
}

func (wr *waiter) run() {
	x := wr.x
	defer wr.watches.Wait()
	timer := time.NewTimer(clockCheck)
	defer timer.Stop()
	for drain := x.config.Drain; x.writer.stopped() == nil; {
		v := x.review()
		if v.over != nil && (v.awaited.Message || len(v.awaited.Calls) > 0) && wr.checkedAt < v.over.until {
			// A timer is over, but a message or a child may have come before it. Ask the cluster once, and review again.
			wr.checkCompetitors(v.awaited, v.over.until)
			continue
		}
		if v.over != nil {
			wr.handOver(v.over)
			continue
		}
		if v.yields && !x.yielding.yielded.Load() {
			// The run waits for children, which may need its slots.
			x.yielding.yield()
			continue
		}
		// Nothing is due. Keep the long poll open, and sleep until something changes.
		timer.Reset(min(v.reviewAfter, wr.watch(v.awaited)))
		select {
		case <-x.openSteps.changed:
		case <-timer.C:
		case <-wr.responded:
			wr.watched, wr.responded = nil, nil
		case <-drain:
			// A closed channel is always ready, so react to the drain only once.
			drain = nil
		case <-x.writer.ctx.Done():
		}
	}
}

// waiterAction is what the waiter must do next.
type waiterAction struct {
	over        *wait          // end this wait
	yields      bool           // give up the slots: the run only waits, and at least for one child
	awaited     client.Awaited // the messages and children to ask for. If over is set, only those of the other waits
	reviewAfter time.Duration  // review again after this time
}

// review checks the waits. If the run should leave this host, it stops the work.
func (x *execution) review() waiterAction {
	a, now := x.openSteps, x.clock.now()
	a.mu.Lock()
	defer a.mu.Unlock()
	if w := a.parked.firstOver(now); w != nil {
		return waiterAction{over: w, awaited: a.parked.competitors(w)}
	}
	awaited, until := a.parked.awaited()
	v, left := waiterAction{awaited: awaited, reviewAfter: clockCheck}, time.UnixMilli(int64(until)).Sub(now)
	// Review again when the next timer is due. If it is due already, firstOver has skipped its scope, and a change will wake
	// the waiter.
	if until != 0 && left > 0 {
		v.reviewAfter = min(v.reviewAfter, left)
	}
	if len(a.parked) == 0 || !a.onlyWaits() {
		return v
	}
	// The run only waits. But the host cannot see goroutines that work outside steps. So the run leaves only after maxQuiet
	// without a step that begins or ends.
	quiet, maxQuiet := time.Since(a.last), settleFor
	if a.unusedResults > 0 {
		maxQuiet = lingerFor
	}
	// Only a run from a claim can move, because a claim brings it back.
	movable, draining := x.claimed != nil && !a.parked.needHost(), x.config.draining()
	if movable && !draining && len(awaited.Calls) > 0 && x.journal.replayed > fewSteps {
		maxQuiet = max(maxQuiet, x.claimed.Stay)
	}
	switch {
	case quiet < settleFor:
		// Other goroutines may be about to call their steps.
		v.reviewAfter = min(v.reviewAfter, settleFor-quiet)
		return v
	case draining && a.parked.finishInDrain(): // keep the run until that wait is over
	case draining && (!movable || quiet < maxQuiet):
		// The host must stop, but the run cannot wait without a host, or a goroutine may still work. A plain release lets
		// another host continue at once.
		x.writer.stop(ErrDrained)
	case !draining && (!movable || until != 0 && left <= keepFor): // keep the run: it cannot move, or the wait is short
	case quiet < maxQuiet:
		// The run could leave, but has not been quiet for long enough.
		v.reviewAfter = min(v.reviewAfter, maxQuiet-quiet)
	default:
		// Release the run until its wait is over.
		x.writer.stop(&departure{awaited, until})
	}
	v.yields = len(awaited.Calls) > 0
	return v
}

// checkCompetitors asks the cluster for the messages and children of other waits, before a timer that was due at until wins.
// Otherwise the timer could win a race only because the long poll is at a node that hangs.
func (wr *waiter) checkCompetitors(competitors client.Awaited, until event.Time) {
	x := wr.x
	wr.checkedAt = max(until, event.Time(x.clock.now().UnixMilli()))
	err := x.writer.retry(func(ctx context.Context) error {
		arrived, err := x.handle.Await(ctx, competitors, 0)
		// Nobody knows when a message has come. It gets the earliest time, 1, so it wins, as it does on a new host.
		x.openSteps.recordArrivals(arrived, 1)
		return err
	})
	if err != nil {
		x.writer.stop(err)
	}
}

// handOver lets the step of a wait store its result, and waits for that. So the results have the order of their times.
func (wr *waiter) handOver(w *wait) {
	x := wr.x
	// If the previous wait was of another kind (a timer, an inbox or a child), the two may be in a race. Give the agent a moment
	// to cancel the loser.
	if p := x.openSteps.ended.Swap(w); p != nil && (p.message != w.message || (p.key == "") != (w.key == "")) {
		_ = sleep.For(x.writer.ctx, settleFor)
	}
	if x.yielding.reacquire() != nil || !x.openSteps.unpark(w) {
		return
	}
	close(w.over)
	<-w.settled
}

// watch keeps one long poll open that covers all awaited messages and children. It returns the time after which it must be
// called again. It waits a moment before a new request, because more calls or the release often follow.
func (wr *waiter) watch(a client.Awaited) time.Duration {
	keys := a.Calls
	if a.Message {
		keys = append(slices.Clip(keys), "")
	}
	if len(keys) == 0 {
		wr.unwatch()
	}
	if isSubsequence(keys, wr.watched) {
		// The open request covers everything that is awaited.
		wr.unwatched = time.Time{}
		return clockCheck
	}
	if wr.unwatched.IsZero() {
		wr.unwatched = time.Now()
	}
	if left := settleFor - time.Since(wr.unwatched); left > 0 {
		return left
	}
	wr.unwatch()
	ctx, unwatch := context.WithCancel(wr.x.writer.ctx)
	responded := make(chan struct{})
	wr.unwatch, wr.responded, wr.watched, wr.unwatched = unwatch, responded, keys, time.Time{}
	wr.watches.Go(func() {
		defer close(responded)
		defer unwatch()
		wr.x.await(ctx, a)
	})
	return clockCheck
}

// isSubsequence reports whether all contains each element of some, in the same order.
func isSubsequence(some, all []string) bool {
	for _, one := range all {
		if len(some) > 0 && some[0] == one {
			some = some[1:]
		}
	}
	return len(some) == 0
}

// await makes one request for messages and calls, and gives its response to the waits.
func (x *execution) await(ctx context.Context, a client.Awaited) {
	arrived, err := x.handle.Await(ctx, a, watchFor)
	switch {
	case err == nil:
		x.openSteps.recordArrivals(arrived, x.clock.after(0))
	case ctx.Err() != nil:
	case isTransient(err):
		_ = sleep.For(ctx, retryPause)
	default:
		x.writer.stop(err)
	}
}

// depart releases a run that waits. It returns the result of Run.
func (x *execution) depart(ctx context.Context, d *departure) error {
	until := d.until
	if until != 0 {
		// The cluster accepts a time of at most 400 days ahead, here with an hour of margin. After that, the next host sleeps again.
		until = x.clock.toLog(min(until, x.clock.after(-time.Hour)+event.MaxStartMs))
	}
	for unknown := false; ; {
		err := x.handle.ReleaseUntil(ctx, until, d.awaited)
		unknown = unknown || errors.Is(err, client.ErrOutcomeUnknown)
		// An attempt without a response may have released the run, and a claim may have got it since. The retry then finds the
		// run lost. If this host has claimed it again, it has ended the context of this work with the same error.
		woken := unknown && (isLost(err) || isLost(context.Cause(x.hostCtx)))
		if err == nil || woken {
			return fmt.Errorf("%w: %w", client.ErrReleased, d)
		}
		if !isTransient(err) || x.config.draining() || sleep.For(x.hostCtx, retryPause) != nil {
			return err
		}
	}
}
