package steps

import (
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/event"
)

// ErrTimeout matches the [Error] of a step that has exceeded the time of [WithTimeout], and of a [Call] whose child has
// exceeded Child.Timeout. It is also the cause of the ended context of such a step.
var ErrTimeout = errors.New("the step has timed out")

// errExpired ends the work in a scope (the function of one step) whose time is over. The steps inside it get no outcome.
var errExpired = errors.New("steps: the step around this one has timed out")

// The range of a timeout. It is the same in all languages and in the cluster.
const (
	minTimeout = time.Millisecond
	maxTimeout = event.MaxTimeoutMs * time.Millisecond
)

// WithTimeout limits each attempt of a step to d, which must be from 1 ms to 400 days. After this time, the function's
// context ends, and the attempt fails with [ErrTimeout]. [WithRetry] applies. The context also ends when the function
// has returned.
//
// The step does not wait for a function that ignores its context. That function keeps running in its goroutine, so it
// must not share variables with the agent. Its later text and result are dropped. Steps that run inside it are cut off,
// as if their host had died.
//
// With [NoRepeat], the step gets no further attempt, because the function can still have its effect. Its error then also
// matches [ErrInterrupted].
func WithTimeout(d time.Duration) Option {
	if d < minTimeout {
		return tooShort
	}
	return Option(d)
}

// An [Option] is a number. NoRepeat is 1, and the option of a timeout is its duration in nanoseconds. tooShort stands for
// each timeout below minTimeout, so that none is mistaken for NoRepeat or for no timeout. checkTimeout rejects it later.
const tooShort = Option(minTimeout - 1)

// timeoutOf returns the last timeout among options, or 0.
func timeoutOf(options []Option) (d time.Duration) {
	for _, o := range options {
		if o >= tooShort {
			d = time.Duration(o)
		}
	}
	return d
}

// checkTimeout rejects a timeout outside the range, unless an earlier host has begun the step. If the agent computes the
// timeout with time.Until, it can be negative on a later host, which must still continue the step.
func (t stepCall) checkTimeout() error {
	if t.timeout != 0 && !t.history.called() && (t.timeout < minTimeout || t.timeout > maxTimeout) {
		return fmt.Errorf("steps: the timeout of %s must be from 1 ms to 400 days", t.name())
	}
	return nil
}

// timeoutMs returns the timeout, limited to the range and rounded up to milliseconds, or 0 if there is none.
func (t stepCall) timeoutMs() int64 {
	if t.timeout == 0 {
		return 0
	}
	return (min(max(t.timeout, minTimeout), maxTimeout) + time.Millisecond - 1).Milliseconds()
}

// timedOut returns r with the failure of an attempt whose time is over.
func (t stepCall) timedOut(r record) record {
	text := fmt.Sprintf("the step %s has timed out after %d ms", t.name(), t.timeoutMs())
	r.Error, r.Code, r.Cause = &text, event.CodeStepTimeout, cause{Name: "TimeoutError", Message: text, Code: event.CodeStepTimeout}.encode()
	return r
}

// expired reports whether the time of the scope, or of one around it, is over.
func (s *scope) expired() bool { return !s.deadline.IsZero() && !time.Now().Before(s.deadline) }

// expiry returns a channel that gets a value when the scope has expired. It is nil if there is no timeout.
func (s *scope) expiry() <-chan time.Time {
	if s.deadline.IsZero() {
		return nil
	}
	return time.After(time.Until(s.deadline))
}
