package steps

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// A new host must repeat all step calls of the earlier hosts before it starts new work. This file waits for these calls,
// and reports a divergence if one does not come. It also has [Changed], with which new code keeps old runs on their old path.
//
// Each scope waits for its own calls. A scope is the agent's function, or one attempt of a step that has steps inside it.

// ErrDiverged matches the error of a run whose agent does not call a step that an earlier host has called. The text of the
// error names the step. [Host.Serve] gives such a run back, so that a host with other code can continue it. If there is none,
// or if the run came from [Run], it fails with the code steps_diverged. See [Changed] and [Check].
var ErrDiverged = errors.New("the agent has left the path of an earlier host")

// divergence is the name of the step that this host does not call.
type divergence string

func (d divergence) Error() string {
	return "An earlier host has called the step " + string(d) + ", and this host does not. If the code has changed, use steps.Changed."
}

func (divergence) Is(target error) bool { return target == ErrDiverged }

const (
	// grace is how much longer than the earlier hosts the agent may need for a call that they have made.
	grace = 10 * time.Second
	// testGrace replaces it in [Check] and in a crash test.
	testGrace = 2 * time.Second

	// [Changed] waits callRounds times callRound for each recorded call of other goroutines. It counts rounds instead of
	// using one timer, so that a pause of the whole process uses up only one round.
	callRounds = 20
	callRound  = 5 * time.Millisecond
)

// maxWaitFor returns how long the host waits for a call: as long as the earlier hosts have needed, plus a grace period. In
// tests, the time of the earlier hosts is capped, because it can include a jump of the test clock.
func (x *execution) maxWaitFor(c expectedCall) time.Duration {
	switch {
	case x.isCheck || x.probe != nil: // only a crash test has a probe
		return testGrace + min(c.after, grace)
	case x.clock.skipped != nil: // the node has a test clock
		return grace + min(c.after, grace)
	}
	return grace + c.after
}

// expectedCall is a step that an earlier host has called.
type expectedCall struct {
	name  string        // inside its scope, such as "model#2"
	after time.Duration // the longest time that a host has needed for this call
}

// replayOrder holds new work back until the code of a scope has repeated the calls of the earlier hosts. It does not order
// stored results, because nothing tells when a goroutine has acted on one.
type replayOrder struct {
	mu       sync.Mutex
	expected []expectedCall           // in the order of their records. It can still list calls that this host has made
	missing  map[string]chan struct{} // by name. The call closes the channel

	caughtUp func() // if it is set, the last missing call runs it
}

func newReplayOrder(expected []expectedCall) *replayOrder {
	o := &replayOrder{expected: expected, missing: map[string]chan struct{}{}}
	for _, c := range expected {
		o.missing[c.name] = make(chan struct{})
	}
	return o
}

// call records that this host has called a step.
func (o *replayOrder) call(name string) {
	o.mu.Lock()
	made, wasMissing := o.missing[name]
	if wasMissing {
		close(made)
		delete(o.missing, name)
	}
	wasLast := wasMissing && len(o.missing) == 0
	o.mu.Unlock()
	if wasLast && o.caughtUp != nil {
		o.caughtUp()
	}
}

// next returns the first call that this host has not made yet, and a channel that is closed when it makes that call. The
// channel is nil if no call is missing.
func (o *replayOrder) next() (c expectedCall, made <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := slices.IndexFunc(o.expected, func(c expectedCall) bool { return o.missing[c.name] != nil })
	if at < 0 {
		o.expected = nil
		return c, nil
	}
	o.expected = o.expected[at:]
	return o.expected[0], o.missing[o.expected[0].name]
}

// await returns when this host has made all calls, or when ctx ends.
func (o *replayOrder) await(ctx context.Context) {
	for _, made := o.next(); made != nil && ctx.Err() == nil; _, made = o.next() {
		select {
		case <-made:
		case <-ctx.Done():
		}
	}
}

// othersCatchUp waits briefly, and reports whether other goroutines make all missing calls meanwhile. [Changed] needs this: if
// calls are still missing afterwards, they must come later in the caller's own code, so an earlier host has been past this
// point. Nothing tells whether such goroutines exist, so the wait for each call is short.
func (o *replayOrder) othersCatchUp() bool {
	for rounds := 0; ; {
		_, made := o.next()
		if made == nil || rounds == callRounds {
			return made == nil
		}
		select {
		case <-made:
			rounds = 0
		case <-time.After(callRound):
			rounds++
		}
	}
}

// catchUp waits until the scope has made all calls of the earlier hosts. If one does not come in time, it stops this host's
// work on the run with a [divergence]. It returns the error of [scope.stopped], which is nil if the scope may go on.
func (s *scope) catchUp() error { return s.catchUpUnless(nil) }

// catchUpUnless is like catchUp, but also returns when ended is closed.
func (s *scope) catchUpUnless(ended <-chan struct{}) error {
	w := s.execution.writer
	for c, made := s.order.next(); made != nil && s.stopped() == nil; c, made = s.order.next() {
		select {
		case <-made:
		case <-w.ctx.Done():
		case <-s.expiry(): // the timeout of the step that this scope belongs to, or of one around it
		case <-ended:
			return s.stopped()
		case <-time.After(s.execution.maxWaitFor(c)):
			w.stop(divergence(s.prefix + c.name))
		}
	}
	return s.stopped()
}

// Changed lets new code add, remove or rename steps while runs of the old code are open. It returns false if an earlier
// host has passed this point with the old code, and otherwise true. All hosts of a run get the same result:
//
//	check, err := steps.Changed(ctx, "fraud-check")
//	if err == nil && check {
//		_, err = steps.Do(ctx, "check", checkFraud)
//	}
//
// The name is local to the agent, or to the step whose context is ctx. The first call decides, and later calls get the
// same result. Before it returns false, it waits 100 ms, because the recorded steps can be those of other goroutines.
func Changed(ctx context.Context, name string) (bool, error) {
	if name == "" {
		return false, errors.New("steps: a change needs a name")
	}
	s, err := scopeOf(ctx)
	if err != nil {
		return false, err
	}
	// The change is stored as a step. Step names end with the number of their use, and a change is used only once: "#1".
	marker := stepCall{outer: s, local: changePrefix + escape(name) + "#1", mayRepeat: true}
	// s.decide calls the function only once for each name, and gives later callers the same result.
	return s.decide(marker.local, func() (bool, error) {
		// No host has stored this change, but a stored step is still missing. So an earlier host has passed this point
		// with the old code.
		if !s.history(marker.local).called() && !s.order.othersCatchUp() {
			return false, nil
		}
		// Store the change as a step, so that later hosts take the new path, too.
		return perform(ctx, marker, func(context.Context, *Step) (bool, error) { return true, nil })
	})
}

// changePrefix is the beginning of the name of the step that [Changed] stores. No escaped name begins like this.
const changePrefix = "%changed:"
