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
	grown := math.Ldexp(float64(first), failures-1) * (1 + rand.Float64()/4)
	return max(time.Duration(min(grown, float64(maxRetryDelay))), first)
}

// attempts runs the function of a step until the step has an outcome. An error means that it has none.
func (t stepCall) attempts(ctx context.Context, begin record, fn work) (record, error) {
	if t.callID != "" {
		defer t.outer.execution.toolBegan(t.callID)()
	}
	if t.outer.execution.probe != nil {
		fn = t.probedWork(fn)
	}
	cancelledAfter, stop := t.outer.watchCancel(ctx)
	defer stop()
	t.cancelledAfter = cancelledAfter
	for {
		if t.history.failures > 0 && !t.history.cutOff() {
			w := &wait{until: t.outer.execution.clock.stored(t.history.until, t.history.stamp), retries: true}
			err := t.park(ctx, w)
			w.settle()
			if err != nil && ctx.Err() != nil { // if the work has stopped, this stores nothing
				r := *cmp.Or(t.history.lastError, &record{})
				r.Step, r.Error = t.name(), cmp.Or(r.Error, new(context.Cause(ctx).Error()))
				return t.storeFailure(r, nil)
			}
			if err == nil {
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
		t.history.add(&begin)
		t.history.add(&r)
	}
}

// nextAttempt reports whether the step gets another attempt after an error, and how long it waits for it.
func (a *attempt) nextAttempt(ctx context.Context, r Retry, why error) (delay time.Duration, again bool) {
	failures := a.history.counted() + 1
	interrupted := slices.ContainsFunc(a.inner.allNotes(), func(n note) bool { return n.Interrupt != nil })
	var notStored bool
	_ = isolated(func() error { notStored = errors.Is(why, ErrResultNotStored); return nil }) // the methods of an error can panic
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

// retryWith records that the function of [WithRetry] runs or has failed, or else that it has succeeded.
func (s *Step) retryWith(r Retry, succeeded bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retry, s.retrySucceeded = r, succeeded
}

// retries returns how the step tries again after this attempt has failed or timed out.
func (s *Step) retries(timedOut bool) Retry {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.retrySucceeded && !timedOut { // the error is not that of the function
		return Retry{}
	}
	return s.retry
}
