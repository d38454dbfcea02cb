package steps

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps/internal/probe"
	"github.com/runlog/runlog/event"
)

// execution is the work of one host on one run. It has what all steps of the run share. [Config.Run] takes it through these phases:
//
//  1. It reads what earlier hosts have stored (execution_prepare.go).
//  2. It calls the agent, whose steps store their records with [execution.store].
//  3. It ends the run with the agent's result (execution_end.go). But if a cancel, a takeover or a drain has stopped the work, no
//     step can store anything more, and the host leaves the run (execution_leave.go).
type execution struct {
	config     Config
	hostCtx    context.Context // the context that the program has passed to Run or Serve
	logger     *slog.Logger
	handle     heldRun
	claimed    *client.ClaimedRun // nil if the program has acquired the run itself
	clock      clock
	writer     *runWriter
	traceSpans *traceSpans
	journal    *journal     // the step records of earlier hosts. nil until prepare has read them
	earlier    *earlierRuns // steps to reuse, from failed runs that resumed the same interrupt
	probe      probe.Probe  // nil outside a crash test
	isCheck    bool         // it belongs to [Check], so no step may begin

	// prepare sets these two fields.
	createdBy        event.Creator
	resumesInterrupt bool // the input has a resume

	summarized *client.Transcript // the conversation with [Summarize], set before the agent starts

	openSteps     *openSteps
	slotYielder   slotYielder
	childBatcher  childBatcher
	deferBatcher  childBatcher // for deferred children
	inboxLock     fifoLock
	schedulerOnce sync.Once
	goroutines    sync.WaitGroup // they end with the context of the writer
	drainTimedOut <-chan struct{}
	returned      atomic.Pointer[json.RawMessage] // the value of [Return]
	dropsResult   atomic.Bool                     // Return has got a value that RUN_FINISHED will lack
	hostNamed     atomic.Bool                     // a step record has the name of this host already
	modelCalls    atomic.Int64                    // how many this host has recorded

	// functions counts the user code that is still running. The agent itself counts until it calls its first step, or
	// returns. uncountAgent ends that, and may be called again.
	functions    runningFunctions
	uncountAgent func()

	// These fields track the attempts that a stop can cut off: see unfinished_attempts.go.
	mu           sync.Mutex
	attempts     int      // how many attempts this host has begun in the run
	runningCalls []string // the ids of the tool calls whose tools run, or ran when the work was stopped
}

// newExecution returns the work on a run. hostSlot is the run's entry in the host's pool of concurrent runs. It is nil,
// unless the run comes from a claim.
func newExecution(host context.Context, c Config, w *runWriter, hostSlot *slot) *execution {
	x := &execution{
		config: c, hostCtx: host, logger: slog.Default(), handle: w.handle, writer: w,
		openSteps: newOpenSteps(w), inboxLock: newFIFOLock(), uncountAgent: func() {},
	}
	x.slotYielder.x, x.slotYielder.hostSlot, x.slotYielder.lock = x, hostSlot, newFIFOLock()
	x.childBatcher.lock = newFIFOLock()
	x.deferBatcher.lock = newFIFOLock()
	if hostSlot != nil {
		x.claimed, x.logger = &hostSlot.claimed, hostSlot.logger
	}
	x.clock, x.traceSpans = newClock(x.claimed), newTraceSpans(w.handle)
	return x
}

// store appends events and then records, in one append. Its errors are those of [runWriter.append].
func (x *execution) store(events []event.Event, records ...record) error {
	return x.storeIf(x.writer.stopped, events, records...)
}

// storeIf is like store, but stores nothing if check returns an error: see [runWriter.appendIf].
func (x *execution) storeIf(check func() error, events []event.Event, records ...record) error {
	events = slices.Clip(events)
	for _, r := range records {
		if r.Until != 0 {
			// The record has a time by this host's clock, such as the end of a sleep. The stamp lets the next host convert it.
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

// close stops the work, and waits for the goroutines of this package.
func (x *execution) close() {
	x.writer.close()
	// Use up the Once, so that an agent that is still running cannot start a goroutine after the Wait.
	x.schedulerOnce.Do(func() {})
	x.goroutines.Wait()
}
