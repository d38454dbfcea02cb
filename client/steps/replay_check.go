package steps

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// This file has [Check], a dry run before a deploy. It replays the open runs with new code, and reports each run in which
// that code does not call a stored step.

// CheckOptions selects the runs of [Check].
type CheckOptions struct {
	// Agent selects the runs that were created with this name. Empty selects those without a name.
	Agent event.AgentName
	// Prefix selects the runs whose id, or the id of whose thread, begins with it.
	Prefix string
	// Max selects only this many runs, the oldest first. 0 means all.
	Max int
	// Summarize is that of the host. Its function is not called.
	Summarize *Summarize
}

// CheckResult is what [Check] has found.
type CheckResult struct {
	Checked  int           // the number of runs whose records were compared with the code
	Diverged []DivergedRun // the oldest first
	// LeftOut is the number of open runs that the options do not select. If Checked is 0, the name of the agent may be wrong.
	LeftOut int
	// Skipped is the number of selected runs with nothing to compare, such as those without a step.
	Skipped int
}

// DivergedRun is a run that the checked code cannot continue.
type DivergedRun struct {
	RunID event.RunID
	// Step is the first recorded step that the code does not call, such as "charge#1".
	Step    string
	Message string
}

// checkOutcome is the result for one run.
type checkOutcome struct {
	compared bool
	diverged DivergedRun // empty if the agent makes all recorded calls
}

const (
	// checkWorkers is how many runs a check reads and replays at once.
	checkWorkers = 16
	// workerFor is how long a replay counts among the checkWorkers. An agent that needs longer has probably diverged, and the
	// check then waits seconds for the missing call. That replay goes on, but the next one may start, so such waits overlap.
	workerFor = 100 * time.Millisecond
	// checkWithin limits the reads of one run, and then its agent.
	checkWithin = 30 * time.Second
)

var (
	errChecked = errors.New("steps: the check has reached the end of the run's records")
	errTooSlow = fmt.Errorf("steps: the check of a run needs more than %v", checkWithin)
)

// Check finds the open runs that new code cannot continue. Call it before a deploy. It calls the agent for many runs at once,
// each up to the end of its records. Then the agent's context ends.
//
// Check takes no lease, writes nothing, and calls no function of a step. So it does not see the steps inside other steps.
// The credential needs the verbs read and write. An error means that the check is incomplete.
func Check(ctx context.Context, c *client.Client, agent Agent, o CheckOptions) (CheckResult, error) {
	if o.Max < 0 {
		return CheckResult{}, errors.New("steps: Max must not be negative")
	}
	if err := o.Summarize.check(); err != nil {
		return CheckResult{}, err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var result CheckResult
	var outcomes []*checkOutcome
	var replays sync.WaitGroup
	workers := make(chan struct{}, checkWorkers)
	for run, err := range c.Runs(ctx, event.RunQuery{Status: event.StatusRunning, Ascending: true}) {
		if err != nil || ctx.Err() != nil {
			fail(err)
			break
		}
		if !o.selects(run) || o.Max > 0 && len(outcomes) == o.Max {
			result.LeftOut++
			continue
		}
		workers <- struct{}{}
		outcome, free := new(checkOutcome), sync.OnceFunc(func() { <-workers })
		replays.Go(func() {
			defer free()
			var err error
			*outcome, err = replay(ctx, c, Config{Summarize: o.Summarize}, agent, run, free)
			if err != nil && !isRunGone(err) {
				fail(fmt.Errorf("check run %s: %w", run.RunID, err))
			}
		})
		outcomes = append(outcomes, outcome)
	}
	replays.Wait()
	if ctx.Err() != nil {
		return CheckResult{}, context.Cause(ctx)
	}
	for _, outcome := range outcomes {
		result.count(outcome)
	}
	return result, nil
}

func isRunGone(err error) bool {
	return errors.Is(err, event.ErrRunDeleted) || errors.Is(err, event.ErrRunNotFound)
}

// count adds the outcome of one run.
func (r *CheckResult) count(outcome *checkOutcome) {
	if !outcome.compared {
		r.Skipped++
		return
	}
	r.Checked++
	if outcome.diverged.Step != "" {
		r.Diverged = append(r.Diverged, outcome.diverged)
	}
}

func (o CheckOptions) selects(run event.Run) bool {
	return run.Agent == o.Agent && (strings.HasPrefix(string(run.RunID), o.Prefix) || strings.HasPrefix(string(run.ThreadID), o.Prefix))
}

// replay calls the agent as the next host of a run would, but without a lease. It stops when the agent has called all
// stored steps, or has failed to call one.
func replay(hostCtx context.Context, c *client.Client, config Config, agent Agent, run event.Run, freeWorker func()) (checkOutcome, error) {
	if run.Tail == 0 {
		return checkOutcome{}, nil
	}
	// Describe the run as the next host would get it, with a new epoch and a lease:
	//   - The tail is at least 2. With a tail of 1, a host reads no events, but the run can have grown since it was listed.
	//   - Open is empty, as if the last host had left no unfinished message or call, because a check must not withdraw them.
	run.Epoch, run.Tail, run.Lease, run.Open, run.Wait = run.Epoch+1, max(run.Tail, 2), &event.Lease{}, &event.Open{}, nil
	ctx, stop := context.WithCancelCause(hostCtx)
	x := newExecution(hostCtx, config, newRunWriter(ctx, readOnlyRun{ctx, c, run}, stop), nil)
	x.isCheck = true // no step may begin
	defer x.close()
	limit := time.AfterFunc(checkWithin, func() { stop(errTooSlow) })
	defer limit.Stop()
	// prepare reads what earlier hosts have stored.
	if err := x.prepare(); err != nil {
		return checkOutcome{}, err
	}
	// root is the scope of the agent's function. root.order has the stored steps that the agent must call again.
	root := newScope(x, nil, "", origin{runID: firstRun(run)})
	if !root.continued {
		// The run has no stored steps to compare with.
		return checkOutcome{}, nil
	}
	limit.Reset(checkWithin)
	defer time.AfterFunc(workerFor, freeWorker).Stop()
	// Stop the agent as soon as it has called all stored steps.
	x.goroutines.Go(func() {
		root.order.await(ctx)
		stop(errChecked)
	})
	err := x.awaitAgent(isolate(func() error {
		return x.callAgent(root, func(ctx context.Context) error { return agent(ctx, run) })
	}))
	// missing is the first stored step that the agent has not called. made would signal that call, and is nil if none is missing.
	missing, made := root.order.next()
	if made == nil {
		return checkOutcome{compared: true}, nil
	}
	message, err := x.explain(missing.name, err)
	if err != nil {
		return checkOutcome{}, err
	}
	return checkOutcome{compared: true, diverged: DivergedRun{run.RunID, missing.name, message}}, nil
}

// explain says why a checked agent has ended without calling a stored step. It returns an error instead if the conversation
// cannot be read, because the agent may then have failed for that reason, and not because of its code.
func (x *execution) explain(step string, ofAgent error) (string, error) {
	why := x.writer.stopped()
	if errors.Is(why, ErrDiverged) || errors.Is(why, ErrUnordered) {
		return why.Error(), nil
	}
	if _, err := readConversation(x.hostCtx, x.handle.Client(), x.handle.Run(), nil, nil); err != nil && !errors.Is(err, ErrInterruptOutdated) {
		return "", err // the agent may have failed in History
	}
	if why == errTooSlow {
		return fmt.Sprintf("The agent has not called the step %s within %v.", step, checkWithin), nil
	}
	return fmt.Sprintf("The agent fails before it calls the step %s: %v", step, ofAgent), nil
}
