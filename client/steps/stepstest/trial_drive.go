package stepstest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
)

// This file drives a trial, which is one execution of the agent in a crash test, to its end. The trial is idle while all its runs
// only wait. If a timer is pending then, the test's scheduler skips the cluster's clock ahead. Several trials share that clock, so
// it does this only when all of them are idle. If no timer is pending, the trial has ended or is stuck.

const (
	// pollEvery is how often a trial polls for changes of which its host tells nothing.
	pollEvery = 5 * time.Millisecond
	// stuckAfter is how long nothing must happen in runs that have not ended. A run that waits for its caller or for a limit
	// becomes ready a moment after its cause.
	stuckAfter = 500 * time.Millisecond
)

// drive returns the runs when all that can end have ended.
func (t *trial) drive(ctx context.Context) ([]event.Run, error) {
	deadline := time.Now().Add(t.test.Timeout)
	var stalled *idleState // the trial was seen in this state with an open run and no timer
	var stalledSince time.Time
	for time.Now().Before(deadline) {
		idle, err := t.poll(ctx)
		switch {
		case err != nil:
			return nil, err
		case idle == nil:
			// A run works. Poll again.
		case idle.due != 0:
			// Wait for the skip. The wait for other trials does not count against the timeout.
			waited, err := t.test.scheduler.await(t, *idle)
			if err != nil {
				return nil, fmt.Errorf("stepstest: skip: %w", err)
			}
			deadline = deadline.Add(waited)
			continue
		case !slices.ContainsFunc(idle.runs, isOpen):
			return idle.runs, nil
		case stalled == nil || idle.changes != stalled.changes:
			stalled, stalledSince = idle, time.Now()
		case time.Since(stalledSince) >= stuckAfter:
			return idle.runs, t.errorIfStuck(idle.runs)
		}
		select {
		case <-t.changed:
		case <-time.After(pollEvery):
		}
	}
	return nil, t.neverEndsError("It still works after %v, %s.", t.test.Timeout, t.describeOpenSteps())
}

// idleState is a state in which nothing happens before some time has passed.
type idleState struct {
	due     event.Time // the earliest timer. 0: nothing will happen
	runs    []event.Run
	host    *host
	changes int // of the trial at that time
}

// expect records a time at which something is due, if it is the earliest so far. 0 means no time.
func (r *idleState) expect(due event.Time) {
	if due != 0 && (r.due == 0 || due < r.due) {
		r.due = due
	}
}

// poll gives the runs what they need from outside. It returns the idle state, or nil while a run works or can begin to work.
func (t *trial) poll(ctx context.Context) (r *idleState, err error) {
	if t.host.isDead() {
		return nil, t.replaceHost(ctx)
	}
	t.mu.Lock()
	onHost, serveErr := maps.Clone(t.host.works), t.serveErr
	r = &idleState{host: t.host, changes: t.changes}
	t.mu.Unlock()
	if serveErr != nil {
		return nil, serveErr
	}
	if !t.isStillIdle(*r) {
		return nil, nil
	}
	if r.runs, err = t.runs(ctx); err != nil {
		return nil, err
	}
	// For example, this gives the test's decisions to pending interrupts, and releases a lease of the dead host.
	if moved, err := t.advanceRuns(ctx, r.runs, onHost); moved || err != nil {
		return nil, err
	}
	for _, w := range onHost {
		// Rests reports whether the agent only waits, and when its earliest timer is due.
		due, onlyWaits := w.state.Rests()
		if !onlyWaits || w.state.HasNews(ctx) { // news: a message or a child has ended a wait
			return nil, nil
		}
		r.expect(due)
	}
	for _, run := range r.runs {
		if isOpen(run) {
			r.expect(run.TimeoutAt)
		}
	}
	if !t.isStillIdle(*r) {
		return nil, nil
	}
	return r, nil
}

// isStillIdle reports whether nothing has happened since a poll, and the host's runs only wait.
func (t *trial) isStillIdle(r idleState) bool {
	t.mu.Lock()
	works, changes := slices.Collect(maps.Values(r.host.works)), t.changes
	t.mu.Unlock()
	return changes == r.changes && !r.host.isDead() && !slices.ContainsFunc(works, func(w *work) bool {
		_, onlyWaits := w.state.Rests()
		return !onlyWaits
	})
}

// errorIfStuck is for a trial in which nothing more will happen. It returns nil if the runs of the tested thread have ended.
// Otherwise the error says what they wait for. A deferred child (DeferOn) may lack an agent, because nobody waits for it.
func (t *trial) errorIfStuck(runs []event.Run) error {
	if !slices.ContainsFunc(runs, func(run event.Run) bool { return isOpen(run) && run.ThreadID == t.thread() }) {
		return nil
	}
	for _, run := range runs {
		if isOpen(run) && t.host.agents[run.Agent] == nil && run.DeferOn == 0 {
			return t.neverEndsError("It waits for a child of the agent %q. Add that to Agents.", run.Agent)
		}
	}
	if slices.ContainsFunc(runs, t.hasPendingInterrupts) {
		return t.neverEndsError("It waits for a decision on an interrupt. Set Answer.")
	}
	return t.neverEndsError("It waits for a child that cannot begin.")
}

// neverEndsError makes the error for a trial that does not end.
func (t *trial) neverEndsError(format string, args ...any) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	// after is " after a crash …", or empty in a trial without a crash.
	return finding("The run does not end%s.\n%s", t.crash.after(), fmt.Sprintf(format, args...))
}

// describeOpenSteps names the open steps of the living host, each with the line that has called it: "charge (agent.go:12)".
func (t *trial) describeOpenSteps() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var names []string
	for _, c := range t.host.calls(func(*call) bool { return true }) {
		names = append(names, c.Name+string(c.line))
	}
	if names == nil {
		return "outside steps"
	}
	return "in the step " + strings.Join(names, ", ")
}
