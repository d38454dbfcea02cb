package steps

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// heldRun is the run as an execution uses it. [client.Handle] implements it, and so does [readOnlyRun].
type heldRun interface {
	Run() event.Run
	Epoch() event.Epoch
	Client() *client.Client
	Context() context.Context
	LeaseConfirmed() bool

	Append(context.Context, ...event.Event) (client.Appended, error)
	Settle(context.Context) error
	Call(context.Context, []client.NewCall) ([]event.Call, error)
	Inbox(context.Context) (client.Inbox, error)
	Await(context.Context, client.Awaited, time.Duration) (client.Arrived, error)
	LeaveLimit(context.Context) error
	RejoinLimit(context.Context) error
	Release(ctx context.Context, takeoverMs *int64) error
	ReleaseUntil(context.Context, event.Time, client.Awaited) error
	GiveBack(ctx context.Context, instance, message string) error
}

// readOnlyRun is the heldRun of [Check]. It has no lease, and drops its appends.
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
