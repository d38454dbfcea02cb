package steps

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// This file has the entry point for one run: [Config.Run] reads what earlier hosts have stored, calls the agent, and ends
// the run.

// ErrTooManyTakeovers means that too many hosts in a row have died without finishing a step; see [Config].
var ErrTooManyTakeovers = errors.New("too many takeovers without a finished step")

// Config has the options of a run. The zero value has the defaults.
type Config struct {
	// MaxTakeovers is how often in a row a run may be taken over without a finished step. At the next takeover the run
	// fails with the code too_many_takeovers, and the agent is not called. So an agent that crashes its host cannot
	// crash all hosts. A takeover after a release does not count. 0 means 5, and a negative number allows none.
	MaxTakeovers int
	// Drain starts a planned stop when it is closed, for example by SIGTERM. Running steps finish, and their results are
	// stored. No new step starts, except inside a running one. When no step works any more, the agent's context
	// ends with [ErrDrained] or [ErrWaiting], and the run is released. An agent that returns before that ends its run as usual.
	Drain <-chan struct{}
	// DrainWithin limits a drain. After this time, the agent is stopped wherever it is. 0 means 25 s. If the cluster
	// does not respond, the host gives up 2.5 s later.
	DrainWithin time.Duration
	// Result puts the value of [Return] into RUN_FINISHED. All readers of the run can then see it, and
	// [client.Client.Result] returns it.
	Result bool
	// Summarize keeps a long conversation within the context of the model. It can be nil.
	Summarize *Summarize
}

// Run is [Config.Run] with the defaults.
func Run(ctx context.Context, h *client.Handle, agent func(context.Context) error) error {
	return Config{}.Run(ctx, h, agent)
}

// Run calls the agent, waits for its steps, and ends the run. It does not wait for steps that themselves only wait: for a time
// (sleeps), a message (inboxes) or a child run (calls). h comes from [client.Client.Start] or [client.Client.Takeover]. Nothing
// else may write with h, and Run closes it. To continue a run from [client.Client.Retry], set Retries in those calls.
//
// While the cluster cannot be reached, steps wait. The agent's context ends when its work must stop. Steps that end
// after this moment store nothing. Run then waits up to 5 s for the agent to return. It waits only half a second if the run
// is cancelled, has timed out or is lost to this host, or if a drain has used up its time. But a run with
// [event.Run.CancelWaits] ends only when the functions of its steps have returned, or the cancel's grace period is over.
//
// The result says what became of the run:
//
//   - nil: it has finished, or it waits for the decision on an [Interrupt].
//   - the agent's error: it has failed with the code agent_failed. Only writers get the text of the error; see
//     [client.Client.Steps]. A panic or a runtime.Goexit in the agent's goroutine counts as an error.
//     A [PublicError] gives readers its own text and code.
//   - [ErrTooManyTakeovers], [ErrInterruptOutdated], [client.ErrCallInDoubt], [ErrUnordered] or [ErrDiverged], without
//     ErrReleased: it has failed.
//   - [client.ErrCancelRequested]: somebody has requested its cancel. The cluster ends it, at the latest after the grace period.
//   - [client.ErrRunTimeout]: it has failed, because its time was over. The agent's context ends as after a cancel.
//   - [event.ErrFenced]: another host has it.
//   - [event.ErrRunEnded] or [event.ErrRunDeleted]: the cluster has ended it.
//   - [client.ErrReleased]: ctx or the context of h has ended, the host has drained, or the cluster has rejected this
//     host. Another host can continue at once. The error also wraps the cause. In [Host.Serve], the cause can be
//     [ErrWaiting], or [ErrDiverged] if the host has given the run back.
//
// After any other error, the run could not be released. Another host can continue when the lease has expired.
func (c Config) Run(ctx context.Context, h *client.Handle, agent func(context.Context) error) error {
	return c.run(ctx, h, nil, agent)
}

// run implements Run. If [Host.Serve] has claimed the run, claimSlot is the run's entry in that host's pool of concurrent runs.
// Otherwise it is nil.
func (c Config) run(hostCtx context.Context, h *client.Handle, claimSlot *slot, agent func(context.Context) error) error {
	defer h.Close()
	ctx, stop := context.WithCancelCause(hostCtx)
	x := newExecution(hostCtx, c, newRunWriter(ctx, h, stop), claimSlot)
	defer x.close()
	endDrainLimit := x.limitDrain() // stops the work after DrainWithin
	defer endDrainLimit()
	unfollowTestClock := x.followSkips(h, claimSlot)
	defer unfollowTestClock()
	detachCrashTest := x.attachProbe()
	defer detachCrashTest()
	// The context of h ends when the run is cancelled or lost to this host. The work then stops, too.
	unwatchHandle := context.AfterFunc(h.Context(), func() { stop(context.Cause(h.Context())) })
	defer unwatchHandle()

	began := time.Now()
	if err := x.prepare(); err != nil {
		return x.leave(err)
	}
	// For a claimed run, the cluster counts the takeovers.
	if n := x.journal.takeovers(h.Epoch()); claimSlot == nil && n > c.maxTakeovers() {
		text := fmt.Sprintf("The run was taken over %d times in a row, and no step finished.", n)
		return x.fail(event.RunError{Message: text, Code: "too_many_takeovers"}, ErrTooManyTakeovers, nil)
	}
	return runAgent(x, agent, began)
}

func (c Config) maxTakeovers() int {
	if c.MaxTakeovers == 0 {
		return 5
	}
	return max(c.MaxTakeovers, 0)
}
