package steps

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"time"
)

// This file has the options for the retries of a step, and decides whether and when a failed attempt gets another.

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
	r.when = nil
	if worthIt != nil {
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
		s.recordRetry(r, false)
		result, err := fn(ctx, s)
		s.recordRetry(r, err == nil) // again, so that the outermost wrapper wins
		return result, err
	}
}

// recordRetry records the options of [WithRetry], and whether its function has succeeded.
func (s *Step) recordRetry(r Retry, succeeded bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retry, s.retrySucceeded = r, succeeded
}

// retryAfterTimeout returns how the step tries again after this attempt has timed out.
func (s *Step) retryAfterTimeout() Retry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.retry
}

// retryAfterError returns how the step tries again after this attempt has failed.
func (s *Step) retryAfterError() Retry {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The wrapped function has succeeded, so the error is from code around it. That is no reason to run it again.
	if s.retrySucceeded {
		return Retry{}
	}
	return s.retry
}

// nextAttempt reports whether the step gets another attempt after an error, and how long it waits for it.
func (a *attempt) nextAttempt(ctx context.Context, r Retry, why error) (delay time.Duration, again bool) {
	failures := a.history.counted() + 1 // with this one. A retry of the whole run counts from 0 again
	interrupted := hasInterrupt(a.inner.allNotes())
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
