package stepstest

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

const (
	// pollEvery is how often a trial polls for changes of which its host tells nothing.
	pollEvery = 5 * time.Millisecond
	// stuckAfter is how long nothing must happen in runs that have not ended. A run that waits for its caller or for a limit
	// becomes ready a moment after its cause.
	stuckAfter = 500 * time.Millisecond
)

// trial is one run of the agent with its resuming runs and children, and with at most one crash. This file drives a trial to
// its end. It replaces a host that has died, decides on interrupts, and lets the test clock skip when all runs only wait.
//
// A point is a moment at which a host can die, such as just before a step. A skip is a jump of the cluster's clock. Several
// trials share that clock, so the test's scheduler skips only when all of them are idle.
type trial struct {
	test   *crashTest
	client *client.Client
	prefix string           // of the ids of all its runs and threads
	diesAt func(point) bool // says whether the host dies at this point. It is called while mu is held

	// Only the goroutine that executes [trial.run] uses the following.
	host    *host
	resumed map[event.RunID]bool // the runs whose interrupts the trial has resumed

	changed chan struct{} // gets a token with each change

	mu       sync.Mutex
	changes  int                   // counts what has happened, so that a poll can tell whether its view is still current
	serveErr error                 // of Serve
	failures map[event.RunID]error // the errors of agents, which readers do not get
	parallel map[event.RunID]bool  // the runs that call steps from goroutines, so that the order can vary
	keys     []string              // of all steps
	history
}

// history is what the hosts of a trial have done, apart from the events in the log.
type history struct {
	points  []point // up to the crash
	crash   *point  // nil if there was none
	cutOff  []*call // the steps that were open at the crash
	effects effects
}

func newTrial(c *crashTest, diesAt func(point) bool) *trial {
	return &trial{
		test: c, client: c.cluster.Client, prefix: rand.Text()[:10] + ":", diesAt: diesAt, changed: make(chan struct{}, 1),
		resumed: map[event.RunID]bool{}, failures: map[event.RunID]error{}, parallel: map[event.RunID]bool{},
	}
}

func (t *trial) thread() event.ThreadID { return event.ThreadID(t.prefix + "thread") }

// change calls f with the mutex, and records that something has happened.
func (t *trial) change(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changes++
	f()
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

// run runs the trial until nothing more can happen in it.
func (t *trial) run() (_ *report, err error) {
	// The trial joins the scheduler now, and leaves it at the return.
	defer t.test.scheduler.join()()
	ctx := t.test.cluster.life
	if err := t.createRun(ctx, client.NewRun{RunID: event.RunID(t.prefix + "run"), ThreadID: t.thread()}, t.test.Input); err != nil {
		return nil, err
	}
	if t.host, err = t.startHost(); err != nil {
		return nil, err
	}
	runs, err := t.drive(ctx)
	t.host.stop()
	if err != nil || slices.ContainsFunc(runs, isOpen) {
		err = errors.Join(err, t.cancelOpenRuns(ctx))
	}
	if err != nil {
		return nil, err
	}
	return t.report(ctx, runs)
}

func isOpen(run event.Run) bool { return !run.Ended }

func (t *trial) createRun(ctx context.Context, n client.NewRun, input any) (err error) {
	if n.Input, err = rawjson.Marshal(input); err != nil {
		return fmt.Errorf("stepstest: the input of a run: %w", err)
	}
	if input == nil {
		n.Input = json.RawMessage("{}")
	}
	if t.test.Metadata != nil && n.ThreadID == t.thread() {
		if n.Metadata, err = rawjson.Marshal(t.test.Metadata); err != nil {
			return fmt.Errorf("stepstest: the metadata of a run: %w", err)
		}
	}
	// A long takeover window keeps the cluster from ending the run while it has no host.
	n.TakeoverMs = new(int64(longLeaseMs))
	_, err = t.client.CreateRun(ctx, n)
	return err
}

// cancelOpenRuns ends the runs that are left. Otherwise each later skip of the shared clock would wait for their hosts.
func (t *trial) cancelOpenRuns(ctx context.Context) error {
	runs, err := t.runs(ctx)
	for _, run := range runs {
		if isOpen(run) {
			_, _ = t.client.Cancel(ctx, run.RunID, "", 0) // the cancel of its caller may have ended it
		}
	}
	return err
}

// drive replaces a dead host, resumes interrupts and lets time pass. It returns the runs when all that can end have ended.
func (t *trial) drive(ctx context.Context) ([]event.Run, error) {
	// stuckAtChanges is the value of t.changes when the trial was first seen idle with nothing due. -1: that has not happened.
	deadline, stuckAtChanges, stuckSince := time.Now().Add(t.test.Timeout), -1, time.Time{}
	for time.Now().Before(deadline) {
		r, err := t.poll(ctx)
		switch {
		case err != nil:
			return nil, err
		case r == nil:
			// A run works. Poll again.
		case r.due != 0:
			// All runs wait, and a timer is pending. Wait for the skip. The wait for other trials does not count against the timeout.
			waited, err := t.test.scheduler.await(t, *r)
			if deadline = deadline.Add(waited); err != nil {
				return nil, fmt.Errorf("stepstest: skip: %w", err)
			}
			continue
		case !slices.ContainsFunc(r.runs, isOpen) || r.changes == stuckAtChanges && time.Since(stuckSince) >= stuckAfter:
			// All runs have ended, or nothing has happened for stuckAfter.
			return r.runs, t.errorIfStuck(r.runs)
		case r.changes != stuckAtChanges:
			// Nothing is due, but a run is open. Start the time for stuckAfter.
			stuckAtChanges, stuckSince = r.changes, time.Now()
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
	due     event.Time // 0: nothing will happen
	runs    []event.Run
	host    *host
	changes int // of the trial at that time
}

// poll replaces a dead host and resumes interrupts. It returns the idle state, or nil while a run works or can begin to work.
func (t *trial) poll(ctx context.Context) (r *idleState, err error) {
	if t.host.isDead() {
		return nil, t.replaceHost(ctx)
	}
	// works has an entry for each run on which the host works now.
	t.mu.Lock()
	works, broken := maps.Clone(t.host.works), t.serveErr
	r = &idleState{host: t.host, changes: t.changes}
	t.mu.Unlock()
	if broken != nil {
		return nil, broken
	}
	if !t.isStillIdle(*r) {
		return nil, nil
	}
	if r.runs, err = t.runs(ctx); err != nil {
		return nil, err
	}
	if moved, err := t.advanceRuns(ctx, r.runs, works); moved || err != nil {
		return nil, err
	}
	// The trial is idle if each run on the host only waits, and no message or child has ended its wait. Find the earliest
	// timer among these waits and the timeouts of the runs. Rests reports whether a run only waits, and when its first timer is due.
	for _, w := range works {
		due, onlyWaits := w.state.Rests()
		if !onlyWaits || w.state.HasNews(ctx) {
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

// replaceHost starts a new host, and frees the runs of the dead one.
func (t *trial) replaceHost(ctx context.Context) error {
	t.host.stop()
	next, err := t.startHost()
	if err != nil {
		return err
	}
	dead := t.host.holder
	t.host = next
	_, err = t.client.ReleaseAll(ctx, dead, nil)
	return err
}

// expect records a time at which something is due, if it is the earliest so far. 0 means no time.
func (r *idleState) expect(due event.Time) {
	if due != 0 && (r.due == 0 || due < r.due) {
		r.due = due
	}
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

// runs returns the runs of the trial, the oldest first.
func (t *trial) runs(ctx context.Context) (all []event.Run, _ error) {
	for run, err := range t.client.Runs(ctx, event.RunQuery{Prefix: t.prefix, Ascending: true}) {
		if err != nil {
			return nil, err
		}
		all = append(all, run)
	}
	return all, nil
}

// advanceRuns does what the runs need from outside, and reports whether one of them is about to change. works has the runs on which
// the host works. In the loop, "continue" means that a run will not change by itself. Every other run sets moved, such as one
// that matches no case, because the host is about to claim it.
func (t *trial) advanceRuns(ctx context.Context, runs []event.Run, works map[event.RunID]*work) (moved bool, err error) {
	for _, run := range runs {
		switch {
		case run.Ended:
			// The test resumes the interrupts of an ended run, if it has decisions for them.
			if !t.hasPendingInterrupts(run) || t.test.Answer == nil {
				continue
			}
			err = t.resumeInterrupts(ctx, run)
		case run.Lease != nil && run.Lease.State == event.LeaseStateHeld && run.Lease.Holder != t.host.holder:
			// A late claim has given the run to the dead host.
			err = t.releaseDeadHostLease(ctx, run)
		case works[run.RunID] != nil:
			// The host has the run. If it was cancelled, the host is about to end it.
			if !run.CancelRequested {
				continue
			}
		case !t.getsHost(run):
			// The host lacks the run's agent, or another run holds the run back.
			continue
		}
		if moved = true; err != nil {
			break
		}
	}
	return moved, err
}

// releaseDeadHostLease ends the lease of the dead host, as its expiry would.
func (t *trial) releaseDeadHostLease(ctx context.Context, run event.Run) error {
	err := t.client.Release(ctx, run.RunID, run.Epoch, nil)
	if errors.Is(err, event.ErrRunEnded) || errors.Is(err, event.ErrFenced) {
		return nil
	}
	return err
}

// getsHost reports whether the host will claim a run: it has its agent, and no other run holds it back.
func (t *trial) getsHost(run event.Run) bool {
	heldBack := run.Wait != nil && slices.Contains([]event.WaitReason{event.WaitThread, event.WaitCaller, event.WaitLimit}, run.Wait.For)
	return t.host.agents[run.Agent] != nil && !heldBack
}

// hasPendingInterrupts reports whether a run has interrupts that the test has not resumed.
func (t *trial) hasPendingInterrupts(run event.Run) bool {
	return run.PendingInterrupts != nil && *run.PendingInterrupts > 0 && !t.resumed[run.RunID]
}

// resumeInterrupts creates the run that resumes the interrupts of another.
func (t *trial) resumeInterrupts(ctx context.Context, run event.Run) error {
	t.resumed[run.RunID] = true
	var resume []map[string]any
	for q, err := range t.client.Interrupts(ctx, event.InterruptQuery{ThreadID: run.ThreadID}) {
		if err != nil {
			return err
		}
		if q.RunID == run.RunID {
			resume = append(resume, map[string]any{"interruptId": q.InterruptID, "status": event.InterruptResolved, "payload": t.test.Answer(q)})
		}
	}
	if resume == nil {
		return nil
	}
	id := event.RunID(fmt.Sprint(t.prefix, "answer-", len(t.resumed)))
	return t.createRun(ctx, client.NewRun{RunID: id, ThreadID: run.ThreadID, Agent: run.Agent}, map[string]any{"resume": resume})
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

// describeOpenSteps names the open steps of the living host, each with its place in the user's code: "charge (agent.go:12)".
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
