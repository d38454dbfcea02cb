package steps

import (
	"context"
	"encoding/json"

	"github.com/runlog/runlog/client/steps/internal/probe"
	"github.com/runlog/runlog/event"
)

// This file reports to a crash test (package stepstest) each point at which a host could die. The test sees the run
// through a probe. Outside such a test, an execution has none.

// attachProbe gives a run from a claim its probe, if a crash test serves it. The test has put the function that makes
// probes into the host's context. The caller must call the result.
func (x *execution) attachProbe() (detach func()) {
	attach := probe.From(x.hostCtx)
	if attach == nil || x.claimed == nil {
		return func() {}
	}
	x.probe = attach(x.handle.Run(), probedRun{x})
	return x.probe.Left
}

// reach reports a point to the probe. The test may kill the host there, so the work can have stopped when reach returns.
func (x *execution) reach(p probe.Point, s probe.Step) {
	if x.probe != nil && x.writer.stopped() == nil {
		x.probe.Reached(p, s)
	}
}

func (t stepCall) reach(p probe.Point) {
	if x := t.outer.execution; x.probe != nil {
		x.reach(p, t.asProbed())
	}
}

func (t stepCall) asProbed() probe.Step {
	return probe.Step{Name: t.name(), Key: t.key, Once: !t.mayRepeat}
}

// probed performs the body of a step, and reports its call and its return to the probe. The body is all that a step without an
// outcome does, including the storing of its outcome. [stepCall.probedWork] wraps only the user's function.
func (t stepCall) probed(ctx context.Context, begin record, do body) (record, error) {
	x := t.outer.execution
	x.probe.Called(t.asProbed())
	r, err := do(ctx, t, begin)
	x.probe.Returned(t.asProbed())
	if err != nil {
		return record{}, err
	}
	t.reach(probe.Stored)
	return r, x.writer.stopped()
}

// probedWork wraps the function of a step, so that it reports three points: before the function, after its first stored
// text, and after the function.
func (t stepCall) probedWork(fn work) work {
	return func(ctx context.Context, s *Step) (json.RawMessage, error) {
		s.live.afterFirst(func() { t.reach(probe.InText) })
		t.reach(probe.Before)
		if err := t.outer.execution.writer.stopped(); err != nil {
			return nil, err
		}
		defer t.reach(probe.After)
		return fn(ctx, s)
	}
}

// probedRun implements [probe.Run].
type probedRun struct{ x *execution }

// Rests reports whether the run only waits, and when its first timer is due.
func (r probedRun) Rests() (due event.Time, ok bool) {
	_, until, ok := r.x.idleState()
	if until != 0 {
		// A test skips waits by moving the cluster's time ahead. The run's clock has only the skips since its claim, but the test
		// counts all skips.
		until += event.Time(r.x.clock.skippedBefore)
	}
	return until, ok
}

// HasNews reports whether the run is about to go on: it is not idle, or an awaited message or child's result has arrived.
func (r probedRun) HasNews(ctx context.Context) bool {
	awaited, _, ok := r.x.idleState()
	// A run that is not idle goes on. An idle run that waits only for timers has no news.
	if !ok || !awaited.Message && len(awaited.Calls) == 0 {
		return !ok
	}
	arrived, err := r.x.handle.Await(ctx, awaited, 0)
	return err != nil || arrived.Message || len(arrived.Calls) > 0 // the run's own long poll gets the same news
}
