// Package probe connects the crash test of package stepstest with the inside of package steps. Through a [Probe], a host reports
// each point at which it could die. Through a [Run], the test asks whether a run only waits, so that it can skip the time.
package probe

import (
	"context"
	"errors"

	"github.com/runlog/runlog/event"
)

// ErrCrash is the cause with which a test ends the context of a host. The host then stores nothing, and releases no run.
var ErrCrash = errors.New("the crash test has ended this host")

// Point is a kind of moment at which a host can die.
type Point int

// The points of a step, and that of a run.
const (
	Before Point = iota // the begin of an attempt is stored, and its function comes next
	InText              // the first text of an attempt is stored
	After               // the function has ended, and its outcome is not stored
	Stored              // the outcome is stored, and the caller has not got it
	Waits               // the step waits for a time, a message or a child
	End                 // the agent has returned, and the end of the run is not stored
)

// Step is a step that has no outcome from an earlier host.
type Step struct {
	Name string // as in its records
	Key  string // its idempotency key
	Once bool   // it must not run again
}

// Probe follows the work of one host on one run. Its methods are called from many goroutines.
type Probe interface {
	// Called runs in the goroutine that has called the step. Returned follows it.
	Called(Step)
	Returned(Step)
	// Reached can end the context of the host. At End, the step is the zero value.
	Reached(Point, Step)
	// Left says that the work on the run has ended.
	Left()
}

// Run is the work of one host on one run.
type Run interface {
	// Rests reports whether the run only waits. due is the time at which the first of its waits ends, or 0 if no wait has a time.
	// It is on the run's clock, which is ahead of this machine's by all the time that the test has skipped.
	Rests() (due event.Time, ok bool)
	// HasNews asks the cluster whether a message or a child has ended one of the waits.
	HasNews(context.Context) bool
}

// Attach returns the probe for a run that a host begins to work on.
type Attach func(event.Run, Run) Probe

type key struct{}

// With returns the context for a host whose runs get probes.
func With(ctx context.Context, attach Attach) context.Context {
	return context.WithValue(ctx, key{}, attach)
}

// From returns what [With] has put into a context, or nil.
func From(ctx context.Context) Attach {
	attach, _ := ctx.Value(key{}).(Attach)
	return attach
}
