package steps

import (
	"cmp"
	"context"
)

// This file runs the attempts of a step that has a function. For example, a step that fails once and then succeeds stores:
//
//	{"begin":"model#1"}
//	{"retry":"model#1","until":T,"error":"…"}   a retry record: the next attempt is due at T
//	{"begin":"model#1"}
//	{"step":"model#1","value":42}               the outcome
//
// t.history has the records so far, so a new host can enter the loop after any of them.

// attempts returns the outcome of the step. An error means that the step has none. begin is the record with which each attempt begins.
func (t stepCall) attempts(ctx context.Context, begin record, fn work) (record, error) {
	if t.callID != "" { // the step is a tool
		toolEnded := t.outer.execution.toolBegan(t.callID)
		defer toolEnded()
	}
	// A crash test has a probe, which can stop the host before, in and after the function.
	if t.outer.execution.probe != nil {
		fn = t.probedWork(fn)
	}
	cancelledAfter, stop := t.outer.watchCancel(ctx)
	defer stop()
	t.cancelledAfter = cancelledAfter
	for {
		// Wait after a failed attempt, unless the next one has begun already and was cut off, as by a crash.
		if t.history.failures > 0 && !t.history.cutOff() {
			err := t.awaitNextAttempt(ctx)
			if err != nil && ctx.Err() != nil {
				return t.storeLastError(ctx)
			}
			if err == nil {
				// A drain holds the next attempt back like a new step.
				err = t.outer.admit(begin)
			}
			if err != nil {
				return record{}, err
			}
		}
		r, err := t.try(ctx, begin, fn)
		if err != nil || r.Retry == "" {
			return r, err
		}
		// r is a retry record. Let the next turn of the loop see what a new host would read from the log.
		t.history.add(&begin)
		t.history.add(&r)
	}
}

// awaitNextAttempt blocks until the time in the last retry record, which can be from the clock of another host.
func (t stepCall) awaitNextAttempt(ctx context.Context) error {
	w := &wait{until: t.outer.execution.clock.fromRecord(t.history.until, t.history.stamp), isBackoff: true}
	// park blocks until the wait is over.
	err := t.park(ctx, w)
	w.settle() // lets the run's next wait end
	return err
}

// storeLastError ends a step whose context has ended between two attempts. Its outcome is the error of the last attempt, or the
// context's cause if there is none.
func (t stepCall) storeLastError(ctx context.Context) (record, error) {
	var r record
	if t.history.lastError != nil {
		r = *t.history.lastError
	}
	r.Step = t.name()
	r.Error = cmp.Or(r.Error, new(context.Cause(ctx).Error()))
	return t.storeFailure(r, nil)
}
