package steps

import (
	"context"
	"errors"
	"time"
)

// stepCall is one use of a step, such as one call of [Do]. This file decides what it does. For example, a host has died, and the new
// host's agent comes to these steps:
//
//	"model#1"   has a stored outcome          it returns that outcome
//	"charge#1"  has begun and never ended     it was "cut off", and runs again. With [NoRepeat], it fails instead
//	"mail#1"    has no record                 it runs, once the agent has come to all steps that the dead host has begun
type stepCall struct {
	outer     *scope        // the agent, or the function of the step around this one
	local     string        // the numbered name inside the outer scope, such as "model#2"
	callID    string        // the id of the model's tool call, if the step is a tool
	mayRepeat bool          // it may run again after a crash. It is false with NoRepeat
	waits     bool          // it has no function, and waits for a time, a message or a child run
	timeout   time.Duration // of each attempt, or of a child. 0: none

	resumed        func()         // a wait calls it when it blocks: see [stepCall.finish]
	cancelledAfter func() *string // for the record of a failure; see [scope.watchCancel]. It is nil before the first attempt

	// The following are set by inherit. An "earlier run" has resumed the same interrupt as this run, and has then failed.
	history        stepHistory // what is stored about the step
	origin         origin
	key            string  // the idempotency key
	earlierOutcome *record // of this step in an earlier run
	hasResult      bool    // an earlier run has given the tool call a result
}

// nextStepCall returns the next step with a user's name in the scope of ctx.
func nextStepCall(ctx context.Context, name string) (stepCall, error) {
	if name == "" {
		return stepCall{}, errors.New("steps: a step needs a name")
	}
	s, err := scopeOf(ctx)
	if err != nil {
		return stepCall{}, err
	}
	return stepCall{outer: s, local: s.number(name), mayRepeat: true}, nil
}

func (t stepCall) name() string { return t.outer.prefix + t.local }

// body is what a step does if it has no outcome yet. It returns the stored record with the outcome, or an error.
type body func(ctx context.Context, t stepCall, begin record) (record, error)

// finish returns the record with the outcome of the step. It takes a stored outcome if there is one, and otherwise calls do.
// After an error, the step has no outcome.
func (t stepCall) finish(ctx context.Context, do body) (record, error) {
	x := t.outer.execution
	if err := x.openSteps.enter(t.outer, t.name()); err != nil {
		return record{}, err
	}
	x.uncountAgent() // the end of the run waits for the agent's own code only until its first step
	begin := t.startRecord()
	t.inherit()
	unordered, ended, err := t.checkOrder(ctx)
	defer ended()
	if err != nil {
		x.openSteps.exit(t.outer, t.name())
		return record{}, err
	}
	begin.Unordered = unordered
	t.resumed = func() {}
	resumes := t.resumesWait()
	if resumes {
		// The wait may be over already, and must then return first. So the scope's other waits get no result until it blocks or returns.
		t.resumed = x.openSteps.resume(t.outer)
		defer t.resumed()
	}
	// Tick the step off among the calls of earlier hosts that this host must repeat.
	t.outer.order.call(t.local)
	if t.history.cancelled {
		// An earlier host has cancelled this wait, so it must not return a result now.
		x.openSteps.exit(t.outer, t.name()) // the end of the run does not wait for this step
		return record{}, t.awaitCancel(ctx)
	}
	defer x.openSteps.exit(t.outer, t.name())
	switch {
	case t.history.outcome != nil:
		// The step has finished before, so its function does not run. Restore its notes, which are what the function has added to
		// RUN_FINISHED, such as interrupts. Then return its outcome.
		t.outer.addNotes(t.history.outcome.Notes...)
		return *t.history.outcome, nil
	case t.earlierOutcome != nil:
		// The step has finished in an earlier run. A copy of its outcome has no effect, so it need not wait for anything.
		return t.adopt(begin, *t.earlierOutcome)
	}
	return t.beginWork(ctx, do, begin, resumes)
}

// resumesWait reports whether the step is a wait that an earlier host has begun, and that has neither ended nor been cancelled.
func (t stepCall) resumesWait() bool {
	return t.waits && t.history.cutOff() && t.history.outcome == nil && !t.history.cancelled
}

// startRecord returns the record that says that the step has begun.
func (t stepCall) startRecord() record {
	// Late says that the scope has failed before this call. Once marks a step with NoRepeat.
	begin := record{Begin: t.name(), Late: t.outer.failed.Load(), Once: !t.mayRepeat}
	// In a scope that earlier hosts have begun (continued), Ms is how long the replay took to reach this call. It tells later
	// hosts how long to wait for the call before they report a divergence.
	if waited := time.Since(t.outer.began); t.outer.continued && waited >= time.Second {
		begin.Ms = waited.Milliseconds()
	}
	return begin
}

// beginWork calls do for a step that has no outcome yet, when nothing holds the step back any more.
func (t stepCall) beginWork(ctx context.Context, do body, begin record, resumes bool) (record, error) {
	x := t.outer.execution
	// This checks only that the timeout is in the allowed range.
	if err := t.checkTimeout(); err != nil {
		return record{}, err
	}
	if err := t.catchUp(ctx); err != nil {
		return record{}, err
	}
	if !t.mayRepeat && (t.history.cutOff() || t.history.cutOffEarlier) {
		// The attempt that was cut off may have had its effect.
		// cutOffEarlier says that this was before the step around this one tried again.
		return t.storeCutOff(begin)
	}
	if !resumes {
		// admit blocks while the host drains. If the run has given up its concurrency slots during a wait, admit takes them back.
		if err := t.outer.admit(begin); err != nil {
			return record{}, err
		}
	}
	switch {
	case x.isCheck:
		// [Check] only replays a run, and starts no new work. But the agent can cancel this step, as the loser of a race, and go on.
		return record{}, t.awaitCancel(ctx)
	case x.probe != nil:
		// This is a crash test. Its probe learns of the call and of the return, and can let the host die there.
		return t.probed(ctx, begin, do)
	}
	return do(ctx, t, begin)
}

// catchUp holds the step back until its scope has repeated the calls of earlier hosts. A wait whose context has ended only
// gives up, so it has no effect. It must not be held back, because the agent can wait for it before its next call.
func (t stepCall) catchUp(ctx context.Context) error {
	if t.waits {
		return t.outer.catchUpUnless(ctx.Done())
	}
	return t.outer.catchUp()
}

// awaitCancel blocks instead of running the step. It returns when the agent cancels ctx, when the work stops, or when the
// step around this one times out.
func (t stepCall) awaitCancel(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-t.outer.execution.writer.ctx.Done():
	case <-t.outer.expiry():
	}
	return t.outer.stopped()
}
