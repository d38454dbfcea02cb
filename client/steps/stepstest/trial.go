package stepstest

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// trial is one run of the agent with its resuming runs and children, and with at most one crash. This file has its state, and begins
// and ends it. trial_drive.go has the loop in between.
type trial struct {
	test   *crashTest
	client *client.Client
	prefix string           // of the ids of all its runs and threads
	diesAt func(point) bool // says whether the host dies at a point, such as just before a step. It is called while mu is held
	slow   slowStep         // the zero value delays no step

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
