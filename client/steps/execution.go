package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/internal/urgent"
	"github.com/runlog/runlog/client/steps/internal/probe"
	"github.com/runlog/runlog/event"
)

// execution is the work of one host on one run. This file has its shared state, and three phases of that work: it prepares
// a run that it has taken over, it stores step records, and it ends or leaves the run.
//
// "The work has stopped" means that the writer's context has ended, for example after a cancel, a takeover or a drain. No
// step can store anything after that. leave then decides what becomes of the run.
type execution struct {
	config     Config
	hostCtx    context.Context // the context that the program has passed to Run or Serve
	logger     *slog.Logger
	handle     heldRun
	claimed    *client.ClaimedRun // nil if the program has acquired the run itself
	clock      clock
	writer     *runWriter
	traceSpans *traceSpans  // for tracing
	journal    *journal     // the step records of earlier hosts. nil until prepare has read them
	earlier    *earlierRuns // steps to reuse, from failed runs that resumed the same interrupt
	probe      probe.Probe  // nil outside a crash test
	isCheck    bool         // it belongs to [Check], so no step may begin

	// prepare sets these two fields.
	createdBy        event.Creator
	resumesInterrupt bool // the input has a resume

	summarized *client.Transcript // the conversation with [Summarize], set before the agent starts

	openSteps  *openSteps
	yielding   slotYielder // frees the run's concurrency slots while it only waits for its children
	children   children
	inboxLock  fifoLock
	waiterOnce sync.Once                       // starts the goroutine that ends waits
	goroutines sync.WaitGroup                  // they end with the context of the writer
	overdue    <-chan struct{}                 // closed when a drain has used up its time
	returned   atomic.Pointer[json.RawMessage] // the value of [Return]
	hostNamed  atomic.Bool                     // this host has put its name into the record of a step's start

	// functions counts the user code that is still running. The agent itself counts until it calls its first step, or
	// returns. uncountAgent ends that, and may be called again.
	functions    runningFunctions
	uncountAgent func()

	mu       sync.Mutex
	attempts int           // how many attempts this host has begun in the run
	unstored map[*Step]int // the attempts that have no record yet, with their numbers
	calls    []string      // the ids of the calls whose tools run, or ran when the work was stopped
}

// newExecution returns the work on a run. hostSlot is the run's entry in the host's pool of concurrent runs. It is nil,
// unless the run comes from a claim.
func newExecution(host context.Context, c Config, w *runWriter, hostSlot *slot) *execution {
	x := &execution{config: c, hostCtx: host, handle: w.handle, writer: w, openSteps: newOpenSteps(w), inboxLock: newFIFOLock()}
	x.logger, x.unstored = slog.Default(), map[*Step]int{}
	x.yielding.x, x.yielding.hostSlot, x.yielding.lock, x.children.lock = x, hostSlot, newFIFOLock(), newFIFOLock()
	if hostSlot != nil {
		x.claimed, x.logger = &hostSlot.claimed, hostSlot.logger
	}
	x.clock, x.traceSpans = newClock(x.claimed), newTraceSpans(w.handle)
	x.uncountAgent = func() {}
	return x
}

// prepare reads what earlier hosts have stored, and brings the log into a clean state for the agent.
func (x *execution) prepare() error {
	run := x.handle.Run()
	if run.Tail == 0 {
		// The run was created without RUN_STARTED, so its first host writes that.
		if err := x.writer.append(encode(fields{"type": "RUN_STARTED", "threadId": run.ThreadID, "runId": run.RunID})); err != nil {
			return err
		}
	}
	var earlier []event.EarlierStep
	err := x.writer.retry(func(ctx context.Context) (err error) {
		if x.claimed != nil && x.claimed.WithoutSteps {
			x.journal = newJournal()
		} else if x.journal, earlier, err = readJournal(ctx, x.handle.Client(), run); err != nil {
			return err
		}
		return x.readRequest(ctx)
	})
	if err != nil {
		return err
	}
	if x.earlier, err = newEarlierRuns(earlier); err != nil {
		return err
	}
	// Two lists of events are appended. The first withdraws the messages and tool calls that a dead host has left open.
	// The second is for this case: a user approves a tool, a run finishes the tool and then fails, and this run resumes the same
	// interrupt again. If this run's conversation lacks the tool's result, the list has it.
	for _, e := range append(eventsOfSpans(x.journal.open, span.withdrawal), x.earlier.results(x.journal.hasResult)...) {
		if err := x.writer.append(e); err != nil && !isRejected(err) { // rejected: it is not open, or has a result
			return err
		}
	}
	return nil
}

// firstRun returns the run from which a run has its input, its history and its keys. That is another one for a retry.
func firstRun(run event.Run) event.RunID { return cmp.Or(run.FirstRunID, run.RunID) }

// readRequest finds out who has created the run, and whether it resumes an interrupt. A claim usually has both.
func (x *execution) readRequest(ctx context.Context) (err error) {
	c, run := x.handle.Client(), x.handle.Run()
	if run.RetryOf != "" && x.claimed == nil {
		// A retry has the creator and the input of its first run. A claim would have brought those.
		if run, err = c.Run(ctx, firstRun(run), client.View{Read: client.Read{Linearizable: true}}); err != nil {
			return err
		}
	}
	if run.CreatedBy != nil {
		x.createdBy = *run.CreatedBy
	}
	var input json.RawMessage
	if x.claimed != nil && x.claimed.Input != nil {
		input = x.claimed.Input
	} else if input, err = readInput(ctx, c, run.RunID); err != nil {
		return err
	}
	x.resumesInterrupt = hasResume(input)
	return nil
}

// store appends events and then records, in one append. Its errors are those of [runWriter.append].
func (x *execution) store(events []event.Event, records ...record) error {
	return x.storeIf(x.writer.stopped, events, records...)
}

// storeIf is like store with the check of [runWriter.appendIf].
func (x *execution) storeIf(check func() error, events []event.Event, records ...record) error {
	events = slices.Clip(events)
	for _, r := range records {
		if r.Until != 0 {
			// Until is the time at which a wait ends or a retry begins, by this host's clock. With the stamp of that clock, the
			// next host can convert the time to its own.
			r.Clock = x.clock.stamp
		}
		events = append(events, x.withHost(r).event())
	}
	if err := x.writer.appendIf(check, events); err != nil {
		return err
	}
	for _, r := range records {
		x.journal.add(r)
	}
	return nil
}

// newStep begins an attempt. The id of its message differs from those of all other attempts of all hosts.
func (x *execution) newStep(key string, attempt int) *Step {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.attempts++
	s := &Step{Key: key, Attempt: attempt, live: newLiveText(x.writer)}
	s.ids.first = fmt.Sprintf("%s-%d-%d", x.handle.Run().RunID, x.handle.Epoch(), x.attempts)
	x.unstored[s] = x.attempts
	return s
}

// markStored notes that a step record now contains the model tokens that an attempt has used.
func (x *execution) markStored(s *Step) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.unstored, s)
}

// unstoredUsage returns the model tokens of the attempts that have no record, or nil.
func (x *execution) unstoredUsage() json.RawMessage {
	x.mu.Lock()
	defer x.mu.Unlock()
	var sum tokens
	for _, s := range slices.SortedFunc(maps.Keys(x.unstored), func(a, b *Step) int { return x.unstored[a] - x.unstored[b] }) {
		sum.addList(s.tokens.list())
	}
	return sum.list()
}

// requireLevel returns [client.ErrUpgradePending] if the cluster is too old for a feature.
func (x *execution) requireLevel(level event.Level, feature string) (tooOld error) {
	err := x.writer.retry(func(ctx context.Context) error {
		err := x.handle.Client().RequireLevel(ctx, level, feature)
		if errors.Is(err, client.ErrUpgradePending) {
			tooOld, err = err, nil
		}
		return err
	})
	return cmp.Or(err, tooOld)
}

// toolBegan adds a tool call to x.calls, because its tool runs now. Invoke the returned function when the tool's step has ended.
func (x *execution) toolBegan(callID string) (ended func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.calls = append(x.calls, callID)
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		// After the work has stopped, the call stays in the list, so that closeToolCalls gives it a result.
		if x.writer.stopped() == nil {
			x.calls = slices.DeleteFunc(x.calls, func(id string) bool { return id == callID })
		}
	}
}

// closeToolCalls gives a result to the calls whose tools a cancel or a timeout has stopped. The cluster does that only
// for the calls that this run has made, and an approved call is from an earlier run.
func (x *execution) closeToolCalls(ctx context.Context) {
	x.mu.Lock()
	calls := slices.Clone(x.calls)
	x.mu.Unlock()
	result := cancelledResult
	if len(calls) > 0 && x.timedOut(ctx) {
		result = timeoutResult
	}
	for _, callID := range calls {
		_, err := x.handle.Append(ctx, resultEvent(callID, result, "interrupted"))
		if err != nil && !isRejected(err) { // rejected: it has a result
			return // the next run finds the call in its History
		}
	}
}

// finish ends the run with RUN_FINISHED, and passes on the value that the agent has returned. A [note] is something that a step
// adds to the run's final event: an interrupt, metadata, or a count of model tokens. With an interrupt, the run ends as waiting.
func (x *execution) finish(notes []note) error {
	end := event.StatusCompleted
	if slices.ContainsFunc(notes, func(n note) bool { return n.Interrupt != nil }) {
		end = event.StatusWaiting
	}
	x.awaitFunctionsBefore(x.writer.ctx, end)
	var events []event.Event
	var result json.RawMessage
	if value := x.returned.Load(); value != nil {
		if x.config.Result && string(*value) != "null" {
			// The value is published in RUN_FINISHED, where a calling run finds it, too. It gets no step record in addition,
			// because two copies of a large value would not fit into the append.
			result = *value
		} else if x.handle.Run().CallerRunID != "" {
			// The value is not published, so only the calling run gets it, through a step record.
			events = append(events, record{Returned: *value}.event())
		}
	}
	return x.writer.append(append(events, finishedEvent(x.handle.Run(), notes, x.journal.tokens.total(notes), result))...)
}

// fail ends the run with RUN_ERROR, and returns why. e is the error that readers get by default. The details of why go into
// a step record, which only writers can read. If the work has stopped already, the append fails, and fail calls leave.
func (x *execution) fail(e event.RunError, why error, notes []note) error {
	x.awaitFunctionsBefore(x.writer.ctx, event.StatusFailed)
	f := failureOf(why)
	// Some errors have a text that readers may see: a limit or rejection of runlog (f.refusal), a PublicError, or an
	// outdated approval.
	e.Message = cmp.Or(f.refusal(), e.Message)
	if public := f.own.Public; public != nil {
		e.Code, e.Message = public.Code, public.Message
	}
	if f.outdated != "" {
		e.Code, e.Message = "interrupt_outdated", f.outdated.Error()
	}
	err := x.writer.append(f.ofAgent().event(), errorEvent(e, x.journal.tokens.total(notes)))
	if isRejected(err) {
		// The cluster has rejected these events. End the run without the details and the tokens.
		err = x.writer.append(errorEvent(e, nil))
	}
	if err != nil {
		return x.leave(err)
	}
	return f.err
}

// storeRest stores what the stopped work has left: the buffered start records, and the tokens of attempts without a record.
func (x *execution) storeRest(ctx context.Context) {
	defer x.writer.lock.acquire()()
	events := x.writer.startRecords.take()
	if usage := x.unstoredUsage(); usage != nil {
		events = append(events, record{Usage: usage}.event())
	}
	if len(events) > 0 {
		_, _ = x.handle.Append(ctx, events...) // after an error, the run is as after a crash
	}
}

// timedOut reports whether the cluster has stopped the run because of its timeout. A host sees a timeout as a cancel. It
// is false if the run cannot be read.
func (x *execution) timedOut(ctx context.Context) bool {
	run, err := x.handle.Client().Run(urgent.With(ctx), x.handle.Run().RunID, client.View{Read: client.Read{Linearizable: true}})
	return err == nil && (run.StoppedBy == event.StopTimeout || run.Error != nil && run.Error.Code == event.CodeRunTimeout)
}

// stoppedByHost reports whether the program or a drain has stopped the work, and not an error.
func (x *execution) stoppedByHost() bool { return x.hostCtx.Err() != nil || x.config.draining() }

// leave ends or releases a run whose work has stopped for the reason why. It returns the result of Run.
func (x *execution) leave(why error) error {
	h := x.handle
	ctx := x.writer.cleanupCtx // the client limits the time of each call
	if errors.Is(context.Cause(x.hostCtx), probe.ErrCrash) {
		// A crash test has killed this host, so it must write nothing more.
		return probe.ErrCrash
	}
	if errors.Is(why, event.ErrRunEnded) && x.timedOut(ctx) {
		return fmt.Errorf("%w: %w", client.ErrRunTimeout, why)
	}
	if isLost(why) || errors.Is(why, client.ErrReleased) {
		// This host has no lease any more, so there is nothing to clean up.
		return why
	}
	x.storeRest(ctx)
	if d, ok := errors.AsType[*departure](why); ok {
		// The run only waits. Release it until its wait is over.
		return x.depart(ctx, d)
	}
	if errors.Is(why, ErrDiverged) {
		return x.leaveDiverged(ctx, why)
	}
	if errors.Is(why, client.ErrCallInDoubt) {
		// A proxy rejects the request for a child, but an earlier attempt may still create it. Only the end of the run
		// prevents that.
		return x.failStopped(ctx, event.CodeTooLarge, why)
	}
	if errors.Is(why, client.ErrCancelRequested) {
		x.closeToolCalls(ctx)
		x.awaitFunctions()
		// Release the run with a takeover window of 0. The cluster then ends it at once, and gives each open call a result.
		// If the release fails, the cluster does so when the cancel's grace period is over.
		_ = h.Release(ctx, new(int64(0)))
		if x.timedOut(ctx) {
			return client.ErrRunTimeout
		}
		return why
	}
	return x.release(ctx, why)
}

// release lets another host continue the run. It returns the result of Run.
func (x *execution) release(ctx context.Context, why error) error {
	h := x.handle
	if x.claimed != nil && !x.stoppedByHost() {
		// An error has stopped the work. After a release, the next claim would get the run at once, and fail in the same way.
		// So let the lease expire instead. That makes a pause, and the cluster ends the run if it happens too often.
		return why
	}
	if x.journal != nil { // otherwise the cluster may be too old for step records
		// This record tells the next host that this one has not died. Without it, the takeover counts against MaxTakeovers.
		_, _ = h.Append(ctx, record{Released: true}.event())
	}
	if err := h.Release(ctx, nil); err != nil {
		return fmt.Errorf("%w, after the work was stopped: %w", err, why)
	}
	return fmt.Errorf("%w: %w", client.ErrReleased, why)
}
