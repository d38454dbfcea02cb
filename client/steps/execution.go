package steps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

var errReturned = errors.New("steps: the agent has returned, so no step can begin")

// execution is the work of one host on one run.
type execution struct {
	config  Config
	host    context.Context // the one that the program has passed
	handle  *client.Handle
	claimed *client.ClaimedRun // nil if the program has acquired the run itself
	writer  *writer
	journal *journal // nil until it is read. Then it does not change
	earlier *earlierRuns

	mu       sync.Mutex
	idle     sync.Cond // signalled when running becomes 0
	running  int       // steps that were called and have not returned
	heldBack int       // those of them that a drain does not let start
	closed   bool      // no step can begin
	attempts int
	calls    []string // the ids of the calls whose tools run, or ran when the work was stopped
}

func newExecution(host context.Context, c Config, w *writer, claimed *client.ClaimedRun) *execution {
	x := &execution{config: c, host: host, handle: w.handle, claimed: claimed, writer: w}
	x.idle.L = &x.mu
	return x
}

// prepare reads what earlier hosts have stored, and withdraws what they have left open. It gives calls the results that
// they have got in earlier runs beside this branch.
func (x *execution) prepare() error {
	run := x.handle.Run()
	if run.Tail == 0 {
		if err := x.writer.append(encode(members{"type": "RUN_STARTED", "threadId": run.ThreadID, "runId": run.RunID})); err != nil {
			return err
		}
	}
	var earlier []event.EarlierStep
	err := x.writer.retry(func(ctx context.Context) (err error) {
		x.journal, earlier, err = readJournal(ctx, x.handle.Client(), run)
		return err
	})
	if err != nil {
		return err
	}
	if x.earlier, err = newEarlierRuns(earlier); err != nil {
		return err
	}
	for _, e := range append(each(x.journal.open, span.withdrawal), x.earlier.results(x.journal.answered)...) {
		if err := x.writer.append(e); err != nil && !isRejected(err) { // rejected: it is not open, or has a result
			return err
		}
	}
	return nil
}

// enter counts a step as running. If it returns nil, the caller must call exit.
func (x *execution) enter() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return errReturned
	}
	if err := x.writer.stopped(); err != nil {
		return err
	}
	x.running++
	return nil
}

func (x *execution) exit() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.running--; x.running == 0 {
		x.idle.Broadcast()
	}
	x.stopIfDrained()
}

// wait waits until no step runs, and then allows no more.
func (x *execution) wait() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for x.running > 0 {
		x.idle.Wait()
	}
	x.closed = true
}

// nextMessageID returns an id that no other attempt of any host has.
func (x *execution) nextMessageID() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.attempts++
	return fmt.Sprintf("%s-%d-%d", x.handle.Run().RunID, x.handle.Epoch(), x.attempts)
}

// toolBegan notes that the tool of a call runs. The caller must call the result when the step has ended.
func (x *execution) toolBegan(callID string) (ended func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.calls = append(x.calls, callID)
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		if x.writer.stopped() == nil {
			x.calls = slices.DeleteFunc(x.calls, func(id string) bool { return id == callID })
		}
	}
}

// answerCalls gives a result to the calls whose tools a cancel has stopped. The cluster answers only the calls that this
// run has made, and an approved call is from an earlier run. No step may be running.
func (x *execution) answerCalls(ctx context.Context) {
	for _, callID := range x.calls {
		_, err := x.handle.Append(ctx, resultEvent(callID, cancelledResult, "interrupted"))
		if err != nil && !isRejected(err) { // rejected: it has a result
			return // the next run finds the call in its History
		}
	}
}

// fail ends the run with RUN_ERROR and returns why. If the work was stopped before, it leaves the run.
func (x *execution) fail(e event.RunError, why error) error {
	if err := x.writer.append(errorEvent(e)); err != nil {
		return x.leave(err)
	}
	return why
}

// stoppedByHost reports whether the program or a drain has stopped the work, and not an error.
func (x *execution) stoppedByHost() bool { return x.host.Err() != nil || x.config.draining() }

// leave ends the work on a run after it was stopped. It returns the result of Run.
func (x *execution) leave(why error) error {
	h := x.handle
	if isLost(why) || errors.Is(why, client.ErrReleased) {
		return why
	}
	ctx := context.WithoutCancel(x.writer.ctx) // the client limits the time of each call
	if errors.Is(why, ErrDiverged) {
		// If this fails, the next host finds the same.
		if _, err := h.Append(ctx, errorEvent(event.RunError{Message: why.Error(), Code: "steps_diverged"})); err == nil {
			return why
		}
	}
	if errors.Is(why, client.ErrCancelRequested) {
		x.answerCalls(ctx)
		// Without a lease, the cluster ends the run at once and gives each open call a result. If the release fails, it
		// does so when the time of the cancel is over.
		_ = h.Release(ctx, new(int64(0)))
		return why
	}
	if x.claimed != nil && !x.stoppedByHost() {
		// After a release, the next claim would get the run at once, and fail in the same way. An expired lease makes a
		// pause, and the cluster ends the run if that happens too often.
		return why
	}
	if x.journal != nil { // otherwise the cluster may be too old for step records
		// If this fails, the next takeover counts as one after a death.
		_, _ = h.Append(ctx, record{Released: true}.event())
	}
	if err := h.Release(ctx, nil); err != nil {
		return fmt.Errorf("%w, after the work was stopped: %w", err, why)
	}
	return fmt.Errorf("%w: %w", client.ErrReleased, why)
}
