package steps

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// heldRun is what this package needs from the run for which it executes an agent. Normally that is a run whose lease this host
// holds, and [client.Handle] implements it. The methods are documented there. The other implementation is [readOnlyRun].
type heldRun interface {
	Run() event.Run
	Epoch() event.Epoch
	Client() *client.Client
	Context() context.Context
	LeaseConfirmed() bool // whether the cluster has confirmed the lease recently

	Append(context.Context, ...event.Event) (client.Appended, error)
	AppendWithChildren(context.Context, []client.NewCall, ...event.Event) (client.Appended, error)
	// Settle completes a write whose outcome is unknown.
	Settle(context.Context) error
	// Call creates child runs.
	Call(context.Context, []client.NewCall) ([]event.Call, error)
	// Inbox reads the input of the runs that are queued behind this one in its thread.
	Inbox(context.Context) (client.Inbox, error)
	Await(context.Context, client.Awaited, time.Duration) (client.Arrived, error)
	// LeaveLimit gives the run's slot in its concurrency limit to another run, and RejoinLimit takes it back.
	LeaveLimit(context.Context) error
	RejoinLimit(context.Context) error
	Release(ctx context.Context, takeoverMs *int64) error
	ReleaseUntil(context.Context, event.Time, client.Awaited) error
	// GiveBack leaves the run to other hosts, because this host's code does not fit its step records.
	GiveBack(ctx context.Context, instance, message string) error
}

// readOnlyRun is the heldRun of [Check], which replays open runs before a deploy, to find those that the new code cannot
// continue. A check must not change a run. So a readOnlyRun has no lease, and drops its appends.
type readOnlyRun struct {
	ctx    context.Context
	client *client.Client
	run    event.Run
}

var errNoLease = errors.New("steps: a check has no lease")

func (r readOnlyRun) Run() event.Run           { return r.run }
func (r readOnlyRun) Epoch() event.Epoch       { return r.run.Epoch }
func (r readOnlyRun) Client() *client.Client   { return r.client }
func (r readOnlyRun) Context() context.Context { return r.ctx }
func (readOnlyRun) LeaseConfirmed() bool       { return false }

func (readOnlyRun) Append(context.Context, ...event.Event) (client.Appended, error) {
	return client.Appended{}, nil
}

func (readOnlyRun) AppendWithChildren(context.Context, []client.NewCall, ...event.Event) (client.Appended, error) {
	return client.Appended{}, errNoLease
}

func (readOnlyRun) Call(context.Context, []client.NewCall) ([]event.Call, error) {
	return nil, errNoLease
}
func (readOnlyRun) Inbox(context.Context) (client.Inbox, error) { return client.Inbox{}, errNoLease }

func (readOnlyRun) Await(context.Context, client.Awaited, time.Duration) (client.Arrived, error) {
	return client.Arrived{}, errNoLease
}

func (readOnlyRun) Settle(context.Context) error                                   { return nil }
func (readOnlyRun) LeaveLimit(context.Context) error                               { return errNoLease }
func (readOnlyRun) RejoinLimit(context.Context) error                              { return errNoLease }
func (readOnlyRun) Release(context.Context, *int64) error                          { return errNoLease }
func (readOnlyRun) ReleaseUntil(context.Context, event.Time, client.Awaited) error { return errNoLease }
func (readOnlyRun) GiveBack(context.Context, string, string) error                 { return errNoLease }
