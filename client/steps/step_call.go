package steps

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/event"
)

// Words of this file:
//
//   - A scope is the function that calls a step: the agent, or the function of an outer step.
//   - A record is an event that stores what has happened to a step, such as its begin or its outcome (a result or a failure).
//   - A wait is a step that only waits: for a time, a message or a child run. It is parked while it blocks.
//   - A step is cut off if it has begun and never ended, for example because its host has died.
//   - A drain is the shutdown of a host, in which running steps can finish and the agent can start no further one.

// stepCall is one call of a step by the agent. It returns the stored outcome if there is one, and otherwise runs the step.
type stepCall struct {
	outer     *scope
	local     string        // the numbered name inside the outer scope, such as "model#2"
	callID    string        // the id of the model's tool call, if the step is a tool
	mayRepeat bool          // it may run again after a crash. It is false with NoRepeat
	waits     bool          // it is a wait
	timeout   time.Duration // of each attempt, or of a child. 0: none

	resumed        func()         // lets the scope's other waits return again: see resumes in [stepCall.finish]
	cancelledAfter func() *string // for the record of a failure; see [scope.watchCancel]. It is nil before the first attempt

	// The following are set by inherit. An "earlier run" has resumed the same interrupt as this run, and has then failed.
	history        stepHistory // what is stored about the step
	source         source      // the run and the name under which it first began
	key            string      // the idempotency key
	earlierOutcome *record     // of this step in an earlier run
	hasResult      bool        // an earlier run has given the tool call a result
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
	// The end of a run is delayed while user code still runs. The agent's own function counts as such only until its first step.
	x.uncountAgent()
	begin := t.startRecord()
	t.inherit()
	t.resumed = func() {}
	// resumes is true for a wait that an earlier host has begun, and that has neither ended nor been cancelled. It may be over
	// already, and must then return first. So the scope's other waits get no result until this one is parked or has returned.
	resumes := t.waits && t.history.cutOff() && t.history.outcome == nil && !t.history.cancelled
	if resumes {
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

// beginWork calls do for a step that has no outcome yet. It first waits until the agent has repeated the calls of earlier hosts.
func (t stepCall) beginWork(ctx context.Context, do body, begin record, resumes bool) (record, error) {
	x := t.outer.execution
	err := t.checkTimeout()
	if err == nil {
		err = t.catchUp(ctx)
	}
	if err == nil && !t.mayRepeat && (t.history.cutOff() || t.history.cutOffEarlier) {
		// An attempt of a step with NoRepeat has begun and never ended. It may have had its effect.
		return t.storeCutOff(begin)
	}
	if err == nil && !resumes {
		// During a drain, admit holds a new step back. Otherwise, if the run has given up its concurrency slots during a wait, admit
		// takes them back.
		err = t.outer.admit()
	}
	switch {
	case err != nil:
		return record{}, err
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

// store appends events, and then a record of the step.
func (t stepCall) store(r record, before ...event.Event) error {
	if err := t.outer.stopped(); err != nil {
		return err
	}
	return t.outer.execution.store(before, r)
}

// adopt stores the outcome that the step has had in an earlier run. The call of a tool has its result already.
func (t stepCall) adopt(begin, r record) (record, error) {
	// The copy has the value itself, and no reference to a result event (Result). It has no duration and no usage of a model's
	// tokens, because these belong to the earlier run.
	r.Step, r.Result, r.TookMs, r.Usage = t.name(), "", nil, nil
	t.outer.addNotes(r.Notes...)
	err := t.outer.execution.store(nil, begin, r)
	if isRejected(err) {
		return r, nil // a tool's result can be too large for a record. The next host finds it in the earlier run, too
	}
	return r, err
}

// storeCutOff stores that a step was cut off and must not run again. This is not an interrupt of AG-UI, which asks a user.
func (t stepCall) storeCutOff(begin record) (record, error) {
	x := t.outer.execution
	r := record{Step: t.name(), Interrupted: true}
	var before []event.Event
	// If only an earlier run has begun the step, this run still needs a start record for it.
	if !x.journal.history(t.name()).called() {
		before = append(before, begin.event())
	}
	if t.hasResult {
		return r, t.store(r, before...)
	}
	return t.storeFailure(r, before)
}

// storeFailure stores a failure in one append: the events in before, such as withdrawals, then the result event if the step
// is a tool, and then the record.
func (t stepCall) storeFailure(r record, before []event.Event) (record, error) {
	if r.Error != nil && t.cancelledAfter != nil {
		r.CancelledAfter = t.cancelledAfter()
	}
	if t.callID != "" {
		mark := "failed"
		if r.Interrupted {
			mark = "interrupted"
		}
		// failed(true) words the error as the result of a tool, which the model reads.
		err := t.store(r, append(before, resultEvent(t.callID, r.failed(true).Text, mark))...)
		if !isRejected(err) { // it is rejected if the call has a result already, or was never made
			return r, err
		}
	}
	return r, t.store(r, before...)
}

// storeOutcome stores the outcome of a step that has no function. If the cluster rejects it, that is the step's failure.
func (t stepCall) storeOutcome(r record) (record, error) {
	r.Step = t.name()
	err := t.store(r)
	if isRejected(err) {
		// withCode puts the code of the cluster's refusal before its text.
		r = failureOf(withCode(err)).ofStep(record{Step: t.name()})
		err = t.store(r)
	}
	return r, err
}
