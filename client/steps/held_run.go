package steps

import (
	"context"
	"errors"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// hold is what an execution does with its run. [client.Handle] implements it, and so does [reading].
type hold interface {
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

// reading is the hold of [Check]. It has no lease, and drops its appends.
type reading struct {
	ctx    context.Context
	client *client.Client
	run    event.Run
}

var errNoLease = errors.New("steps: a check has no lease")

func (r reading) Run() event.Run           { return r.run }
func (r reading) Epoch() event.Epoch       { return r.run.Epoch }
func (r reading) Client() *client.Client   { return r.client }
func (r reading) Context() context.Context { return r.ctx }
func (reading) LeaseConfirmed() bool       { return false }

func (reading) Append(context.Context, ...event.Event) (client.Appended, error) {
	return client.Appended{}, nil
}

func (reading) Call(context.Context, []client.NewCall) ([]event.Call, error) { return nil, errNoLease }
func (reading) Inbox(context.Context) (client.Inbox, error)                  { return client.Inbox{}, errNoLease }

func (reading) Await(context.Context, client.Awaited, time.Duration) (client.Arrived, error) {
	return client.Arrived{}, errNoLease
}

func (reading) Settle(context.Context) error                                   { return nil }
func (reading) LeaveLimit(context.Context) error                               { return errNoLease }
func (reading) RejoinLimit(context.Context) error                              { return errNoLease }
func (reading) Release(context.Context, *int64) error                          { return errNoLease }
func (reading) ReleaseUntil(context.Context, event.Time, client.Awaited) error { return errNoLease }
func (reading) GiveBack(context.Context, string, string) error                 { return errNoLease }
