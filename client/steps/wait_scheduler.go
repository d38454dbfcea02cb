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

// ErrWaiting is the cause of the agent's ended context when the run leaves its host because it only waits. This is no
// failure. A host calls the agent again when the wait is over.
var ErrWaiting = errors.New("the run waits without a host")

// departure is what a run waits for when it leaves its host.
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
	// fewSteps is the largest replay that each child may cost. After a larger one, a caller stays on its host.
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

	watches   sync.WaitGroup
	watched   []string // the keys in the open request, in the order of their waits. "" stands for a message
	unwatch   context.CancelFunc
	responded chan struct{} // closed when that request has ended
	unwatched time.Time     // since when the request lacks something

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
			wr.checkCompetitors(v.awaited, v.over.until)
			continue
		}
		if v.over != nil {
			wr.handOver(v.over)
			continue
		}
		if v.yields && !x.yielding.yielded.Load() {
			x.yielding.yield()
			continue
		}
		timer.Reset(min(v.again, wr.watch(v.awaited)))
		select {
		case <-x.openSteps.changed:
		case <-timer.C:
		case <-wr.responded:
			wr.watched, wr.responded = nil, nil
		case <-drain:
			drain = nil
		case <-x.writer.ctx.Done():
		}
	}
}

// waiterAction is what the waiter must do next.
type waiterAction struct {
	over    *wait          // end this wait
	yields  bool           // the run only waits, and at least for one call
	awaited client.Awaited // with over, only its competitors
	again   time.Duration  // review again after this time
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
	v, left := waiterAction{awaited: awaited, again: clockCheck}, time.UnixMilli(int64(until)).Sub(now)
	if until != 0 && left > 0 { // otherwise a change follows when its scope has resumed
		v.again = min(v.again, left)
	}
	if len(a.parked) == 0 || !a.onlyWaits() {
		return v
	}
	quiet, maxQuiet := time.Since(a.last), settleFor
	if a.unusedResults > 0 {
		maxQuiet = lingerFor
	}
	movable, draining := x.claimed != nil && !a.parked.needHost(), x.config.draining()
	if movable && !draining && len(awaited.Calls) > 0 && x.journal.replayed > fewSteps {
		maxQuiet = max(maxQuiet, x.claimed.Stay)
	}
	switch {
	case quiet < settleFor:
		v.again = min(v.again, settleFor-quiet)
		return v
	case draining && a.parked.finishInDrain(): // keep the run until that wait is over
	case draining && (!movable || quiet < maxQuiet):
		x.writer.stop(ErrDrained) // the run is ready at once, so a goroutine that still works loses no time
	case !draining && (!movable || until != 0 && left <= keepFor): // keep the run: it cannot move, or the wait is short
	case quiet < maxQuiet:
		v.again = min(v.again, maxQuiet-quiet)
	default:
		x.writer.stop(&departure{awaited, until})
	}
	v.yields = len(awaited.Calls) > 0
	return v
}

// checkCompetitors asks the cluster about the competitors of a wait that has ended at until. So a time does not win a race only because
// the open request is at a silent node. Nobody knows when a message has come, so it wins, as it does on a new host.
func (wr *waiter) checkCompetitors(competitors client.Awaited, until event.Time) {
	x := wr.x
	wr.checkedAt = max(until, event.Time(x.clock.now().UnixMilli()))
	err := x.writer.retry(func(ctx context.Context) error {
		arrived, err := x.handle.Await(ctx, competitors, 0)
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
	if p := x.openSteps.ended.Swap(w); p != nil && (p.message != w.message || (p.key == "") != (w.key == "")) {
		_ = sleep.For(x.writer.ctx, settleFor) // the winner of a race can cancel this wait
	}
	if x.yielding.reacquire() != nil || !x.openSteps.unpark(w) {
		return
	}
	close(w.over)
	<-w.settled
}

// watch keeps one request open that covers all awaited things. It returns when it wants to be called again. It waits a
// moment before a new request, because more calls or the release often follow.
func (wr *waiter) watch(a client.Awaited) time.Duration {
	keys := a.Calls
	if a.Message {
		keys = append(slices.Clip(keys), "")
	}
	if len(keys) == 0 {
		wr.unwatch()
	}
	if isSubsequence(keys, wr.watched) {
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

// isSubsequence reports whether all has each of some, in the same order.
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
		until = x.clock.toLog(min(until, x.clock.after(-time.Hour)+event.MaxStartMs)) // the next host sleeps again
	}
	for unknown := false; ; {
		err := x.handle.ReleaseUntil(ctx, until, d.awaited)
		unknown = unknown || errors.Is(err, client.ErrOutcomeUnknown)
		woken := unknown && (isLost(err) || isLost(context.Cause(x.host))) // before the response came
		if err == nil || woken {
			return fmt.Errorf("%w: %w", client.ErrReleased, d)
		}
		if !isTransient(err) || x.config.draining() || sleep.For(x.host, retryPause) != nil {
			return err
		}
	}
}
