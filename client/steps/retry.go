package steps

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// This file has the options for retries of a step, and the loop that runs the attempts of each step with a function.

// Retry says how a step tries again after an error; see [WithRetry].
type Retry struct {
	// Attempts is the largest number of attempts, with the first one. Only errors count, and lost hosts do not.
	Attempts int
	// Delay is the time before the second attempt. 0 means one second. It doubles with each further error up to one
	// hour, and gets up to 25% of jitter. If the error, or one that it wraps, has the method RetryAfter() time.Duration,
	// a positive result of this method replaces the delay.
	Delay time.Duration

	when *func(error) bool // a pointer keeps the type comparable
}

// When returns r with a condition: the step tries again only if worthIt is true for the error of the function.
//
//	retry := steps.Retry{Attempts: 5}.When(func(err error) bool { return !errors.Is(err, ErrDeclined) })
//
// After a timeout, the error matches [ErrTimeout]. If worthIt panics, the step does not try again.
func (r Retry) When(worthIt func(error) bool) Retry {
	if r.when = nil; worthIt != nil {
		r.when = &worthIt
	}
	return r
}

// WithRetry returns a function for [Do] or [Tool] whose step tries again if fn fails, panics or times out:
//
//	reply, err := steps.Do(ctx, "model", steps.WithRetry(steps.Retry{Attempts: 5}, askModel))
//
// All attempts have the same [Step.Key]. The messages of a failed attempt are withdrawn, and only the last error is the
// step's result. Steps inside it that have succeeded do not run again. Between two attempts the step waits like [Sleep].
//
// There is no further attempt after the end of the step's context, after an [Interrupt] in the step, or after
// [ErrResultNotStored].
func WithRetry[T any](r Retry, fn func(context.Context, *Step) (T, error)) func(context.Context, *Step) (T, error) {
	return func(ctx context.Context, s *Step) (T, error) {
		if r.Attempts < 0 || r.Delay < 0 {
			return *new(T), errors.New("steps: Attempts and Delay of a retry must not be negative")
		}
		// Do gets only a function. So the wrapper stores r in the Step, where the attempt finds it after a failure.
		s.retryWith(r, false)
		result, err := fn(ctx, s)
		s.retryWith(r, err == nil)
		return result, err
	}
}

// maxRetryDelay limits the doubling of a delay.
const maxRetryDelay = time.Hour

// delay returns the time between a step's error and its next attempt. failures counts this error, too.
func (r Retry) delay(failures int, err error) time.Duration {
	var withDelay interface{ RetryAfter() time.Duration }
	if errors.As(err, &withDelay) && withDelay.RetryAfter() > 0 {
		return withDelay.RetryAfter()
	}
	first := cmp.Or(r.Delay, time.Second)
	// first × 2^(failures-1), plus up to 25% of jitter.
	grown := math.Ldexp(float64(first), failures-1) * (1 + rand.Float64()/4)
	return max(time.Duration(min(grown, float64(maxRetryDelay))), first)
}

// attempts runs the function of a step until the step has an outcome: a stored result or failure. It returns the record of that
// outcome. An error means that the step has none. begin is the record with which each attempt begins.
//
// t.outer is the scope that has called the step, and t.history has what is stored about the earlier attempts.
func (t stepCall) attempts(ctx context.Context, begin record, fn work) (record, error) {
	// The step is a tool. It counts as running from now until attempts returns.
	if t.callID != "" {
		defer t.outer.execution.toolBegan(t.callID)()
	}
	// A crash test has a probe, which can stop the host before, in and after the function.
	if t.outer.execution.probe != nil {
		fn = t.probedWork(fn)
	}
	cancelledAfter, stop := t.outer.watchCancel(ctx)
	defer stop()
	t.cancelledAfter = cancelledAfter
	for {
		// The last attempt has failed, on this host or an earlier one, so wait until the next one is due. There is no wait if
		// the next one has already begun and was cut off, for example by a crash.
		if t.history.failures > 0 && !t.history.cutOff() {
			// fromRecord converts the due time from the clock of the host that has stored it. park blocks until then.
			w := &wait{until: t.outer.execution.clock.fromRecord(t.history.until, t.history.stamp), isBackoff: true}
			err := t.park(ctx, w)
			w.settle() // tells the goroutine that has ended the wait that this step has moved on
			// The step's context has ended during the wait. The error of the last attempt becomes the step's outcome, or the
			// context's cause if there is none. If the host has stopped its work on the run, storeFailure stores nothing.
			if err != nil && ctx.Err() != nil {
				r := *cmp.Or(t.history.lastError, &record{})
				r.Step, r.Error = t.name(), cmp.Or(r.Error, new(context.Cause(ctx).Error()))
				return t.storeFailure(r, nil)
			}
			if err == nil {
				// A drain holds the next attempt back like a new step.
				err = t.outer.admit()
			}
			if err != nil {
				return record{}, err
			}
		}
		r, err := t.try(ctx, begin, fn)
		if err != nil || r.Retry == "" {
			return r, err
		}
		// r is a retry record: the attempt has failed, and r has the time of the next one. Add the attempt's two records to the
		// history, so that the next turn of the loop sees what a new host would read from the log.
		t.history.add(&begin)
		t.history.add(&r)
	}
}

// nextAttempt reports whether the step gets another attempt after an error, and how long it waits for it.
func (a *attempt) nextAttempt(ctx context.Context, r Retry, why error) (delay time.Duration, again bool) {
	// counted leaves out the failures from before a retry of the whole run, so that such a retry gets all attempts again.
	failures := a.history.counted() + 1
	// A note is something that the attempt has added to the end of the run, such as an interrupt.
	interrupted := slices.ContainsFunc(a.inner.allNotes(), func(n note) bool { return n.Interrupt != nil })
	var notStored bool
	// isolated turns a panic into an error. User code runs here and below: the methods of why, and the condition of When.
	_ = isolated(func() error { notStored = errors.Is(why, ErrResultNotStored); return nil })
	if failures >= r.Attempts || interrupted || notStored || ctx.Err() != nil || a.outer.stopped() != nil {
		return 0, false
	}
	broken := isolated(func() error {
		delay, again = r.delay(failures, why), r.when == nil || (*r.when)(why)
		return nil
	})
	if broken != nil {
		x := a.outer.execution
		x.logger.Warn("runlog: a step does not try again, because When or RetryAfter has not returned", "run", x.handle.Run().RunID, "step", a.name(), "error", broken)
	}
	return delay, again
}

// retryWith records the options of [WithRetry] for this attempt, and whether the wrapped function has succeeded.
func (s *Step) retryWith(r Retry, succeeded bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retry, s.retrySucceeded = r, succeeded
}

// retries returns how the step tries again after this attempt has failed or timed out.
func (s *Step) retries(timedOut bool) Retry {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The wrapped function has succeeded, so the error is from code around it. That is no reason to run it again.
	if s.retrySucceeded && !timedOut {
		return Retry{}
	}
	return s.retry
}
